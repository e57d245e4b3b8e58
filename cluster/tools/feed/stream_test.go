package feed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// journalOf encodes commands and metadata records that are separated by semicolons.
func journalOf(text string) (b []byte) {
	for line := range strings.SplitSeq(text, ";") {
		if line[0] == '{' {
			line = "REPLCONF GETACK * sextant-migration " + line
		}
		b = resp.AppendCommandStrings(b, strings.Fields(line)...)
	}
	return b
}

func serveJournal(conn net.Conn, journal []byte) {
	defer func() { _ = conn.Close() }()
	for in := resp.NewReader(conn, resp.ReadLimits{}); ; {
		request, err := in.ReadValue()
		if err != nil {
			return
		}
		from, _ := strconv.Atoi(request.Elems[5].Text())
		limit, _ := strconv.Atoi(request.Elems[6].Text())
		data := journal[from:min(from+limit, len(journal))]
		_, _ = fmt.Fprintf(conn, "*4\r\n$1\r\nh\r\n:%d\r\n:100\r\n$%d\r\n%s\r\n", len(journal), len(data), data)
	}
}

// listenWithJournal returns the address of a node that has this journal.
func listenWithJournal(t *testing.T, journal []byte) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serveJournal(conn, journal)
		}
	}()
	return l.Addr().String()
}

func serveShards(t *testing.T, logs map[string][]byte, chunkBytes int64) (*journals, Position) {
	s := &source{lifetime: t.Context(), cluster: Cluster{Opts: new(session.Options)}}
	t.Cleanup(s.workers.Wait)
	s.chunkBytes.Store(chunkBytes)
	s.lookup.Store(&lookup{members: &members{primaries: map[string]string{"a": listenWithJournal(t, logs["a"]), "b": listenWithJournal(t, logs["b"])}}})
	j, all := &journals{source: s, ctx: t.Context(), streams: map[string]*stream{}}, &cut.Layout{Owned: cut.Slots{Set: slot.SetOf(slot.Range{Last: slot.Count - 1})}}
	return j, Position{Shards: []*cut.Shard{{ID: "a", Layout: all}, {ID: "b", Layout: all}}}
}

func TestALargeValueIsFreedBeforeTheNext(t *testing.T) {
	large := journalOf("SET k " + strings.Repeat("v", 3*maxChunk))
	j, pos := serveShards(t, map[string][]byte{"a": large, "b": large}, maxChunk)
	var previous weak.Pointer[byte]
	values := 0
	_, err := cut.Next(pos, j, func(e *Effect) error {
		runtime.GC()
		require.Nil(t, previous.Value())
		previous, values = weak.Make(&e.Raw[0]), values+1
		return nil
	}, 0)
	require.NoError(t, err)
	require.Equal(t, 2, values)
}

func TestALatePartIsFoundWithoutBufferingTheWritesBeforeIt(t *testing.T) {
	logs := map[string][]byte{
		"a": journalOf(`MULTI;incr home;{"units":{"decisions":[{"id":"x","others":[1]}]}};EXEC`),
		"b": journalOf(`{"units":{"intents":[{"id":"x"}]}};{"archive":{"tick":2}};SELECT 3;` + strings.Repeat("INCR k;", 1000) +
			`MULTI;INCR part;SELECT 4;{"units":{"ended":["x"]}};EXEC;INCR last`),
	}
	j, pos := serveShards(t, logs, 100)
	got := map[string]int{}
	for pos.Tick < 2 {
		var err error
		pos, err = cut.Next(pos, j, func(e *Effect) error {
			got[fmt.Sprintf("tick %d db %d %s", e.Tick, e.DB, e.Argv[1])]++
			require.Less(t, len(j.streams["b"].buf), 400)
			return nil
		}, 0)
		require.NoError(t, err)
		j.prune(pos)
	}
	require.Equal(t, map[string]int{"tick 1 db 0 home": 1, "tick 1 db 3 part": 1, "tick 2 db 3 k": 1000, "tick 2 db 4 last": 1}, got)
}

func TestAClockThatWasSetBackIsAGap(t *testing.T) {
	j, pos := serveShards(t, nil, 100)
	pos.Tick = 36000
	_, err := cut.Next(pos, j, nil, 0)
	require.ErrorContains(t, err, "behind the archive")
}

func TestAReplicasJournalNeedsThePrimarysConfirmation(t *testing.T) {
	j, _ := serveShards(t, nil, 100)
	j.source.lookup.Store(&lookup{members: &members{replicas: map[string][]string{"a": {listenWithJournal(t, journalOf("INCR k"))}}}})
	s, l, gap := &stream{source: j.source, shard: "a"}, j.source.cluster.remote(), new(GapError)
	defer l.Disconnect()
	for refusal, final := range map[resp.Error]bool{cut.GapCode + " forked": true, "TRYAGAIN uncommitted": false} {
		_, err := s.readFromReplicas(t.Context(), func(_ context.Context, argv ...string) (resp.Value, error) {
			require.Equal(t, []string{"h", "21"}, argv[4:6])
			return resp.Value{}, refusal
		}, l, cut.Cursor{}, gap)
		require.Error(t, err)
		require.Equal(t, final, errors.Is(err, gap))
	}
}

func TestSkewExcludesNetworkDelay(t *testing.T) {
	require.Zero(t, skew(nil))
	require.Zero(t, skew([]*clockRange{{0, 100}, {90, 300}}))
	require.EqualValues(t, 800, skew([]*clockRange{{-300, -200}, nil, {600, 700}}))
}

func FuzzUnits(f *testing.F) {
	f.Add(journalOf(`MULTI;SET k v;SELECT 1;flushdb;{"archive":{"tick":2,"layout":{"owned":"1-5"}}};EXEC`), uint(20))
	f.Fuzz(func(t *testing.T, data []byte, split uint) {
		var p parser
		p.init(nil)
		done, err := p.scan(data[:split%uint(len(data)+1)])
		if !done && err == nil {
			done, _ = p.scan(data)
		}
		if done && p.unit.Effects != nil {
			require.NoError(t, p.unit.Effects(nil, func(e *Effect) error {
				require.True(t, bytes.Contains(data[:p.unit.End.Offset], e.Raw))
				return nil
			}))
		}
	})
}
