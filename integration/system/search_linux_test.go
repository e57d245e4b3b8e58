//go:build integration

package system

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// A client sends random queries throughout a round, in which some documents expire. The others change and are evicted between rounds.
// Faults may lose documents, so the model is read back from the keys, and an answer is judged by the model before and after its round.

const itemsPerLane = 12

var (
	searchWords = strings.Fields("oak elm ash fir")
	// documentLane has no other keys, so it can move key by key without delaying transactions. It starts on the first shard.
	documentLane = &lane{tag: "{j}"}
)

type searchItem struct {
	words, tag string
	number     int
}

type searchModel struct {
	r         *rand.Rand
	lanes     []*lane
	documents map[string]searchItem
	expiry    map[string]int64 // of the short-lived documents, in Unix milliseconds; their keys are never reused
	since     time.Time        // the last edit

	mu      sync.Mutex
	answers []*searchAnswer // guarded by mu
}

type searchAnswer struct {
	argv    []string
	matches func(searchItem) bool
	via     *node
	sent    time.Time
	reply   resp.Value
}

func itemKey(l *lane, i int) string { return fmt.Sprint(l.tag, "item", i) }

func vectorOf(number int) string {
	return string(binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(number))))
}

func (w *world) startSearch(r *rand.Rand) {
	w.nodes[0].AwaitReply("OK", strings.Fields(`FT._CREATEIFNX model FILTER exists(@number)
		SCHEMA words TEXT tag TAG number NUMERIC v VECTOR FLAT 6 TYPE FLOAT32 DIM 1 DISTANCE_METRIC L2`))
	m := &searchModel{r: fork(r), lanes: append(slices.Clone(w.lanes), documentLane), expiry: map[string]int64{}}
	w.search = m
	m.edit(w)
	var client sync.WaitGroup
	client.Go(func() {
		for ; w.t.Context().Err() == nil; time.Sleep(time.Duration(r.IntN(150)) * time.Millisecond) {
			if n := oneOf(r, w.nodes...); !n.paused.Load() {
				a := askRandomQuery(r, n)
				m.mu.Lock()
				m.answers = append(m.answers, a)
				m.mu.Unlock()
			}
		}
	})
	w.t.Cleanup(client.Wait)
}

func (m *searchModel) put(key string) []string {
	word, number := func() string { return oneOf(m.r, searchWords...) }, m.r.IntN(100)
	return proc.Words("HSET", key, "words", word()+" "+word(), "tag", word(), "number", number, "v", vectorOf(number))
}

func (m *searchModel) edit(w *world) {
	for _, l := range m.lanes {
		brief := itemKey(l, itemsPerLane+len(m.expiry))
		m.expiry[brief] = time.Now().UnixMilli() + m.r.Int64N(1000)
		commands := [][]string{{"MULTI"}, m.put(brief), proc.Words("PEXPIREAT", brief, m.expiry[brief])}
		for i := range itemsPerLane {
			key := itemKey(l, i)
			put := m.put(key)
			commands = append(commands, [][]string{put, put, put, put, {"DEL", key}, {"PEXPIRE", key, "1"}, {"HDEL", key, "number"}, {"EXISTS", key}}[m.r.IntN(8)])
		}
		w.awaitPrimary(l).Send(append(commands, []string{"EXEC"})...)
	}
	m.read(w)
}

// evict makes a primary evict half of a lane's documents. If the lane leaves that node first, they expire instead.
func (m *searchModel) evict(w *world) {
	l := oneOf(m.r, m.lanes...)
	n := w.awaitPrimary(l)
	policy, before := n.MustReply("CONFIG", "GET", "maxmemory-policy", "maxmemory-cache-databases").Texts(), n.Number("evicted_keys")
	var commands [][]string
	for _, i := range m.r.Perm(itemsPerLane)[:itemsPerLane/2] {
		commands = append(commands, []string{"EXPIRE", itemKey(l, i), "5"})
	}
	evict := proc.Words("CONFIG", "SET", "maxmemory-policy", "volatile-random", "maxmemory", 1)
	if w.caches {
		evict = append(evict, "maxmemory-cache-databases", "")
	}
	n.Send(append(commands, evict, []string{"DEL", l.tag})...)
	n.MustRetry("CONFIG", "SET", "maxmemory", 0)
	n.MustRetry("CONFIG", "SET", policy)
	m.read(w)
	w.log(fmt.Sprint(n, " evicted ", n.Number("evicted_keys")-before, " documents"))
}

func (m *searchModel) read(w *world) {
	w.within(w.recoveryLimit(), "the documents are readable, and those with an expiry time are gone", func() bool {
		m.documents = map[string]searchItem{}
		for _, l := range m.lanes {
			var commands [][]string
			for i := range itemsPerLane {
				commands = append(commands, []string{"PTTL", itemKey(l, i)}, []string{"HMGET", itemKey(l, i), "words", "tag", "number"})
			}
			replies := w.awaitPrimary(l).Send(commands...)
			for i := range itemsPerLane {
				ttl, fields := replies[2*i].Int, replies[2*i+1].Texts()
				if ttl >= 0 || len(fields) != 3 {
					return false
				} else if number, err := strconv.Atoi(fields[2]); err == nil {
					m.documents[itemKey(l, i)] = searchItem{fields[0], fields[1], number}
				}
			}
		}
		return true
	})
	m.since = time.Now()
}

func askRandomQuery(r *rand.Rand, n *node) *searchAnswer {
	word, tag, middle, negate := oneOf(r, searchWords...), oneOf(r, searchWords...), r.IntN(100), oneOf(r, "", "-")
	near := oneOf(r, fmt.Sprintf("@number:[%d %d]", middle-30, middle+30), "@v:[VECTOR_RANGE 901 $q]")
	form := strings.Fields(oneOf(r, "FT.SEARCH NOCONTENT LIMIT 0 1000", "FT.SEARCH SORTBY number RETURN 1 tag LIMIT 0 1000",
		"FT.AGGREGATE LOAD 1 @__key GROUPBY 1 @tag REDUCE COUNT 0 AS n REDUCE TOLIST 1 @__key AS keys"))
	query := fmt.Sprintf("%s | (%s %s@tag:{%s})", oneOf(r, word, word[:2]+"*"), near, negate, tag)
	a := &searchAnswer{via: n, sent: time.Now(), argv: proc.Words(form[0], "model", query, form[1:], "PARAMS", 2, "q", vectorOf(middle), "DIALECT", 2)}
	a.matches = func(d searchItem) bool {
		return strings.Contains(d.words, word) || max(d.number-middle, middle-d.number) <= 30 && (d.tag == tag) == (negate == "")
	}
	opts := n.Client
	opts.Timeout, opts.IOTimeout = time.Second, 3*time.Second
	a.reply = proc.Send(n.entry, opts, a.argv)[0]
	return a
}

// found returns the keys in a reply, and the number of documents that it reports.
func (a *searchAnswer) found() (keys []string, total int) {
	for _, row := range a.reply.Elems[1:] {
		if a.argv[0] == "FT.AGGREGATE" {
			n, _ := strconv.Atoi(row.Elems[3].Text())
			keys, total = append(keys, row.Elems[5].Texts()...), total+n
		} else if len(row.Str) > 0 {
			keys = append(keys, row.Text())
		}
	}
	if a.argv[0] == "FT.SEARCH" {
		total = int(a.reply.Elems[0].Int)
	}
	return keys, total
}

// judge compares an answer with the documents that are known to have existed, and reports false if it is an error. complete says
// that there were no others, except short-lived ones.
func (m *searchModel) judge(w *world, a *searchAnswer, known map[string]searchItem, complete bool) bool {
	if a.reply.Err() != nil {
		return false
	}
	keys, total := a.found()
	var wrong []string
	for key, d := range known {
		if a.matches(d) != slices.Contains(keys, key) {
			wrong = append(wrong, key)
		}
	}
	for i, key := range keys {
		_, exists := known[key]
		if at, brief := m.expiry[key]; slices.Index(keys, key) != i || brief && at < a.sent.UnixMilli() || complete && !brief && !exists {
			wrong = append(wrong, key)
		}
	}
	if len(wrong) > 0 || total != len(keys) {
		w.fail(fmt.Sprintf("%s at %s: %q is wrong about %v or its count: %s", a.via, clock(a.sent), a.argv, wrong, proc.Text(a.reply)))
	}
	return true
}

// requireAnswers requires that each node answers as the model does.
func (m *searchModel) requireAnswers(w *world, nodes ...*node) {
	for _, n := range nodes {
		w.within(w.recoveryLimit(), n.name+" answers a query", func() bool { return m.judge(w, askRandomQuery(m.r, n), m.documents, true) })
	}
}

func judgeSearch(w *world, _ keySet) {
	m := w.search
	if m == nil {
		return
	}
	m.mu.Lock()
	answers := slices.DeleteFunc(m.answers, func(a *searchAnswer) bool { return a.sent.Before(m.since) })
	m.answers = nil
	m.mu.Unlock()
	stable, errs := m.documents, map[string]int{}
	m.read(w)
	complete := maps.Equal(stable, m.documents) && (len(w.faults) == 0 || w.strict && w.disk == aofAlways)
	maps.DeleteFunc(stable, func(key string, d searchItem) bool { return m.documents[key] != d })
	for _, a := range answers {
		if !m.judge(w, a, stable, complete) {
			errs[fmt.Sprintf("%.16s", a.reply.Str)]++
		}
	}
	w.log(fmt.Sprint(len(answers), " queries of ", len(stable), " documents had the errors ", errs))
	m.evict(w)
	m.requireAnswers(w, w.nodes...)
	m.edit(w)
	m.requireAnswers(w, oneOf(m.r, w.nodes...))
}

// searchThroughMoves replaces the primaries on both sides of a key-by-key move, and then moves the slot back atomically.
func searchThroughMoves(w *world, a, _, _ *node) {
	w.startSearch(rand.New(rand.NewPCG(rand.Uint64(), 0)))
	m, at := w.search, documentLane.slot()
	affect(w.lanes...)
	// step repeats commands between the current primaries of the first two shards until they succeed.
	step := func(what string, try func(from, to *node) bool) {
		w.log(what)
		w.within(w.recoveryLimit(), what, func() bool { return try(w.awaitPrimary(w.lanes[0]), w.awaitPrimary(w.lanes[1])) })
		m.requireAnswers(w, w.groups[2]...)
	}
	set := func(n *node, state string, peer *node) bool {
		return n.Do("CLUSTER", "SETSLOT", at, state, peer.ID) == "OK"
	}
	migrate := func(from, to *node, count int) bool {
		keys := from.Reply("CLUSTER", "GETKEYSINSLOT", at, count)
		return keys.Err() == nil && (len(keys.Elems) == 0 || from.Reply("MIGRATE", to.Host, to.Port, "", 0, 5000, "REPLACE", "KEYS", keys.Texts()).Err() == nil)
	}
	step("move some documents", func(from, to *node) bool {
		return set(to, "IMPORTING", from) && set(from, "MIGRATING", to) && migrate(from, to, 3)
	})
	w.promote(w.groups[1][1])
	w.crash(a)
	m.requireAnswers(w, w.groups[2]...)
	w.start(a)
	step("finish the move", func(from, to *node) bool {
		return migrate(from, to, 100) && set(to, "NODE", to) && set(from, "NODE", to)
	})
	step("move the slot back", func(from, to *node) bool {
		to.Do("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", at, at, "NODE", from.ID)
		m.requireAnswers(w, from, to)
		return w.primaryOf(documentLane) == from
	})
}
