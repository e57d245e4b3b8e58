// Package datatypes takes a small and a large value of every data type through everything that handles values of any type.
package datatypes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/maphash"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
	"github.com/sextantdb/sextant/store/value"
)

func TestMain(m *testing.M) { proc.Main(m) }

// tag puts all keys in one slot.
const tag = "{types}"

var directives = []string{"--save", "", "--enable-debug-command", "yes"}

// instance is a sample at one size.
type instance struct {
	sample
	key      string
	elements int
}

func instances() (all []instance) {
	for _, s := range samples {
		for _, elements := range []int{smallElements, largeElements} {
			all = append(all, instance{s, fmt.Sprintf("%s%s:%s:%d", tag, s.typ, s.variant, elements), elements})
		}
	}
	return all
}

func (in instance) split() bool { return in.elements == largeElements && !in.compact }

// run sends commands in the notation of sample, and requires that they succeed.
func run(n *proc.Node, key string, commands ...string) []resp.Value {
	n.T.Helper()
	requests := make([][]string, len(commands))
	for i, c := range commands {
		requests[i] = strings.Fields(strings.ReplaceAll(c, "$key", key))
		if !strings.Contains(c, "$key") {
			requests[i] = slices.Insert(requests[i], 1, key)
		}
	}
	return send(n, requests)
}

func send(n *proc.Node, requests [][]string) []resp.Value {
	n.T.Helper()
	replies := n.Send(requests...)
	for i, reply := range replies {
		require.NoError(n.T, reply.Err(), "%.60q", requests[i][:2])
	}
	return replies
}

// fill creates the keys with an expiry time.
func fill(n *proc.Node, all []instance) *proc.Node {
	for _, in := range all {
		var commands []string
		if in.create != nil {
			commands = append(commands, in.create(in.elements))
		}
		for i := range in.elements {
			commands = append(commands, in.element(i))
		}
		run(n, in.key, slices.Concat(commands, in.finish, []string{"PEXPIREAT " + future})...)
	}
	return n
}

// contents reads a key with its own commands, so that the comparison does not rely on a digest.
func (in instance) contents(n *proc.Node, key string) string {
	var parts []string
	for _, reply := range run(n, key, append([]string{"TYPE", "PEXPIRETIME"}, in.read...)...) {
		words := strings.Fields(strings.Trim(proc.Text(reply), "[]"))
		if in.unordered {
			slices.Sort(words)
		}
		parts = append(parts, strings.Join(words, " "))
	}
	return strings.Join(parts, "\n")
}

func parse(n *proc.Node, key string) *value.Value {
	v, err := rdb.ParsePayload(n.MustReply("DUMP", key).Str, rdb.ReaderOptions{})
	require.NoError(n.T, err, key)
	return (*value.Value)(&v)
}

var seed = maphash.MakeSeed()

func fingerprint(v *value.Value) uint64 {
	sum, _ := v.Fingerprint(seed)
	return sum
}

// state is what must be equal in every copy of a key.
type state struct {
	contents    uint64 // hashed, to keep failures readable
	digest      string
	fingerprint uint64
}

func (in instance) state(n *proc.Node, key string) state {
	return state{maphash.String(seed, in.contents(n, key)), n.Must("DEBUG", "DIGEST-VALUE", key), fingerprint(parse(n, key))}
}

func states(n *proc.Node, all []instance) map[string]state {
	byKey := map[string]state{}
	for _, in := range all {
		byKey[in.key] = in.state(n, in.key)
	}
	return byKey
}

func TestEveryTypeHasADescriptorAndASample(t *testing.T) {
	var described, sampled []string
	for _, typ := range value.Types() {
		described = append(described, typ.String())
		parsed, ok := value.ParseType([]byte(strings.ToUpper(typ.String())))
		require.True(t, ok && parsed == typ, "the name %s is not unique", typ)
	}
	for _, s := range samples {
		require.True(t, len(s.read) > 0 && len(s.changes) > 0, "the sample of %s is incomplete", s.typ)
		if s.variant == "" {
			sampled = append(sampled, s.typ)
		}
	}
	require.ElementsMatch(t, described, sampled, "A: the descriptors in store/value; B: samples")
}

func TestConformance(t *testing.T) {
	t.Parallel()
	httpPort := strconv.Itoa(proc.FreePort(t))
	n := fill(proc.NewNode(t, append(directives, "--http-port", httpPort)...).Start(), instances())
	console := openConsole(t, httpPort)
	for _, in := range instances() {
		t.Run(strings.TrimPrefix(in.key, tag), func(t *testing.T) {
			n := *n
			n.T = t
			require.Equal(t, in.typ, n.Must("TYPE", in.key))
			require.NotEqual(t, "unknown", n.Must("OBJECT", "ENCODING", in.key))
			want := in.state(&n, in.key)
			checkCopies(t, &n, in, want)
			checkChanges(t, &n, in, want)
			checkPieces(t, &n, in, want)
			checkMemory(t, &n, in)
			checkCompaction(t, &n, in)
			checkConsole(t, in, console)
		})
	}
}

const scratch = tag + "scratch"

func checkCopies(t *testing.T, n *proc.Node, in instance, want state) {
	n.Must("RESTORE", scratch, future, string(n.MustReply("DUMP", in.key).Str), "REPLACE", "ABSTTL")
	require.Equal(t, want, in.state(n, scratch), "DUMP and RESTORE")
	n.Must("COPY", in.key, scratch, "REPLACE")
	require.Equal(t, want, in.state(n, scratch), "COPY")
}

func checkChanges(t *testing.T, n *proc.Node, in instance, original state) {
	for i, change := range slices.Concat(in.changes, in.hiddenChanges) {
		n.Must("COPY", in.key, scratch, "REPLACE")
		run(n, scratch, change)
		require.NotEqual(t, original.fingerprint, fingerprint(parse(n, scratch)), "import verification misses %s", change)
		require.Equal(t, i < len(in.changes), original.digest != n.Must("DEBUG", "DIGEST-VALUE", scratch), "DEBUG DIGEST after %s", change)
	}
	require.Equal(t, original, in.state(n, in.key), "a change to a copy reached the original")
}

// pieces returns the commands of AOF rewrites and slot migration, and the sum of their parts.
func pieces(t *testing.T, key string, v *value.Value) (commands [][]string, parts int) {
	e := value.CommandEncoder{Dumper: rdb.Dumper{}, Emit: func(argv [][]byte, n int) error {
		words := make([]string, len(argv))
		for i, arg := range argv {
			words[i] = string(arg)
		}
		commands, parts = append(commands, words), parts+n
		return nil
	}}
	expireAt, _ := strconv.ParseInt(future, 10, 64)
	require.NoError(t, e.Encode([]byte(key), v, expireAt))
	return commands, parts
}

func checkPieces(t *testing.T, n *proc.Node, in instance, want state) {
	v := parse(n, in.key)
	commands, parts := pieces(t, scratch, v)
	if in.split() {
		require.Greater(t, v.MemBytes(), int64(value.PieceBytes), "the large sample is too small")
		require.Equal(t, v.Parts(), parts, "progress of a migration")
	}
	for _, c := range commands {
		require.LessOrEqual(t, len(c), value.PieceWords+8, c[0])
		require.LessOrEqual(t, len(strings.Join(c, "")), value.PieceBytes+1<<10, c[0])
	}
	n.Must("DEL", scratch)
	send(n, commands)
	require.Equal(t, want, in.state(n, scratch), "pieces")
}

func checkMemory(t *testing.T, n *proc.Node, in instance) {
	usage, serialized := n.MustReply("MEMORY", "USAGE", in.key).Int, (*rdb.Value)(parse(n, in.key)).SerializedLen()
	require.Greater(t, usage, serialized/2, "MEMORY USAGE")
	require.Less(t, usage, 16*serialized+8<<10, "MEMORY USAGE")
}

// checkCompaction deletes most of many copies of the value from a store, and lets defragmentation move the rest.
func checkCompaction(t *testing.T, n *proc.Node, in instance) {
	if !in.split() {
		return
	}
	s, err := store.New(store.Options{Databases: 1, Stripes: 1, PoolObjects: true})
	require.NoError(t, err)
	defer s.Close()
	var txn store.Txn
	txn.BeginAll(s, 1)
	defer txn.End()

	v := parse(n, in.key)
	require.Equal(t, in.inline, v.Object == nil)
	want, size := fingerprint(v), v.MemBytes()
	copies := int(16 << 20 / size)
	key := func(i int) []byte { return strconv.AppendInt(nil, int64(i), 10) }
	for i := range copies {
		c := *v
		if v.Object != nil {
			c.Object = v.Object.Clone()
		}
		txn.SetValue(key(i), &c, store.NoExpire)
	}
	require.Less(t, s.Stats().HeapBytes, int64(copies)*size/4, "the elements must move from the Go heap to the pool")

	const keepEvery = 2 // longer gaps would free whole slabs instead of leaving holes
	for i := range copies {
		if i%keepEvery != 0 {
			txn.Delete(key(i))
		}
	}
	txn.ReclaimNow()
	before := s.PoolStats().Slab
	for range 3 { // one pass leaves some sparse slabs
		for more := true; more; {
			_, more = txn.Defrag(1 << 10)
		}
	}
	if !in.inline && !in.fillsSlabs { // a large payload has pages of its own
		// Compaction stops at 2 MB of recoverable bytes, and each size class keeps a partly filled slab.
		const tolerated = 3 << 20
		after := s.PoolStats()
		require.Less(t, after.Slab, max(before*3/4, after.Block+tolerated), "compaction must empty sparse slabs")
	}
	for i := 0; i < copies; i += 3 * keepEvery {
		e, found := txn.Lookup(key(i), 0)
		require.True(t, found)
		moved := e.Value()
		require.Equal(t, want, fingerprint(&moved), "after compaction")
	}
}

// console is a session of the web console.
type console struct{ url, token string }

func (c console) call(t *testing.T, route, request string, reply any) {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, c.url+route, strings.NewReader(request))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Sextant-Session", c.token)
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer func() { _ = response.Body.Close() }()
	var body bytes.Buffer
	_, err = body.ReadFrom(response.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusOK, response.StatusCode, body.String())
	require.NoError(t, json.Unmarshal(body.Bytes(), reply))
}

func openConsole(t *testing.T, port string) console {
	c := console{url: "http://127.0.0.1:" + port + "/api/"}
	var login struct{ Token string }
	c.call(t, "login", "{}", &login)
	c.token = login.Token
	return c
}

// checkConsole requires that the pages of a key add up to its length.
func checkConsole(t *testing.T, in instance, c console) {
	var overview struct{ Types []string }
	c.call(t, "overview", "{}", &overview)
	require.Contains(t, overview.Types, in.typ)

	typ, _ := value.ParseType([]byte(in.typ))
	summary := typ.Info().View.Unit == "field" && typ.Info().View.Paging == value.Whole && typ != value.TimeSeries
	var shown, length int
	for cursor, pages := "", 0; pages == 0 || cursor != ""; pages++ {
		var page struct {
			Length     int
			Unit, Next string
			Text       bool
			Columns    []string
			Rows       [][]string
		}
		request, err := json.Marshal(struct {
			Key    []byte
			Cursor string
		}{[]byte(in.key), cursor})
		require.NoError(t, err)
		c.call(t, "value", string(request), &page)
		require.NotEmpty(t, page.Unit)
		require.Equal(t, in.split() && !summary, pages > 0 || page.Next != "", "only a large value has several pages")
		for _, row := range page.Rows {
			require.Len(t, row, len(page.Columns))
			shown++
			if page.Text {
				shown += len(row[0]) - 1
			}
		}
		cursor, length = page.Next, page.Length
	}
	require.Positive(t, length)
	require.Equal(t, length, shown)
}

func TestFilesKeepEveryType(t *testing.T) {
	t.Parallel()
	all := instances()
	n := fill(proc.NewNode(t, directives...).Start(), all)
	want := states(n, all)

	n.Must("SAVE")
	n.Restart()
	require.Equal(t, want, states(n, all), "RDB")

	n.Directives = append(n.Directives, "--appendonly", "yes")
	for _, preamble := range []string{"no", "yes"} {
		rewriteAOF(n, preamble)
		n.Restart()
		require.Equal(t, want, states(n, all), "AOF with aof-use-rdb-preamble %s", preamble)
	}
}

func rewriteAOF(n *proc.Node, preamble string) {
	n.Must("CONFIG", "SET", "aof-use-rdb-preamble", preamble, "appendonly", "yes")
	n.AwaitAOF()
	n.Must("BGREWRITEAOF")
	n.AwaitAOF()
	require.Equal(n.T, "ok", n.Info("aof_last_bgrewrite_status"))
}

func TestMigrationKeepsEveryType(t *testing.T) {
	t.Parallel()
	c := proc.NewCluster(t, directives...)
	c.StartNodes(3)
	c.Create(0)
	owner := slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return n.Do("EXISTS", tag) == "0" })
	source, target, all := c.Nodes[owner], c.Nodes[(owner+1)%len(c.Nodes)], instances()
	want := states(fill(source, all), all)

	moving := int(slot.OfString(tag))
	source.Must("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", moving, moving, "NODE", target.ID)
	target.AwaitReply("1", "EXISTS", all[0].key)
	require.Equal(t, want, states(target, all))
}
