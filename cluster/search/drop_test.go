package search

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
)

// preparedHost runs a command as the dispatcher does after its preparation.
type preparedHost struct {
	command.Host
	done *deletion
}

func (preparedHost) RunJob(command.Job, command.JobOptions) { panic("unexpected job") }
func (preparedHost) Prepare(command.Preparation) bool       { return false }
func (h preparedHost) Prepared() command.Preparation        { return h.done }

// resumeDrop returns the reply of an FT.DROPINDEX whose deletion has ended.
func (r *rig) resumeDrop(request string, done *deletion) string {
	commands := Commands(r.Service)
	for i := range commands {
		commands[i].Run = r.handler(func(c *call) error {
			host := c.host.Host
			defer func() { c.host.Host = host }()
			c.host.Host = preparedHost{host, done}
			return c.dropIndex()
		}, nil, nil)
	}
	table, err := command.New(nil, commands)
	require.NoError(r.t, err)
	client := dispatch.New(dispatch.Options{Table: table, Store: r.deps.Store, ACL: acl.NewList()}).NewLocal(2, 0)
	return string(client.Do(bytes.Fields([]byte(request)), 1))
}

func TestDropResolvesItsAliasOnce(t *testing.T) {
	for _, tc := range []struct {
		changes, reply string
		indexes        int
	}{
		{"FT.ALIASUPDATE live b", "+OK", 1},
		{"FT.ALIASDEL live", "+OK", 1},
		{"FT.DROPINDEX a;FT.ALIASADD live b", "-Unknown index", 1},
		{"FT.DROPINDEX a;FT.ALIASADD a b", string(errDropChanged), 1},
		{"FT.DROPINDEX a;FT.CREATE a SCHEMA t TEXT", string(errDropChanged), 2},
	} {
		t.Run(tc.changes, func(t *testing.T) {
			r := newRig(t)
			d := &deletion{s: r.Service, def: r.create("a").def}
			r.create("b")
			r.fill("a", 2)
			r.fill("b", 1)
			r.want("FT.ALIASADD live a", "OK")
			d.Prepare(nil, func() bool { return false })
			for change := range strings.SplitSeq(tc.changes, ";") {
				r.want(change, "OK")
			}
			require.Contains(t, r.resumeDrop("FT.DROPINDEX live DD", d), tc.reply)
			require.Equal(t, tc.indexes, r.catalog().Len())
			r.want("FT.SEARCH b oak", "b0")
		})
	}
}

func TestClusterDropComparesTheSharedDefinition(t *testing.T) {
	table, err := command.New(nil, Commands(nil))
	require.NoError(t, err)
	for _, change := range []string{"FT.ALIASADD a b", "FT.CREATE a SCHEMA n NUMERIC"} {
		r := newRig(t)
		def := r.create("a").def
		r.create("b")
		r.want("FT.DROPINDEX a", "OK")
		r.want(change, "OK")
		draft, encoded := shared.State{}.Edit(), string(r.catalog().Encode())
		draft.Set(shared.Search, shared.SearchEntry, encoded)
		member := &Service{cluster: &Cluster{
			View:   func() *topology.View { return &topology.View{} },
			Change: func(_ context.Context, edit func(*shared.Draft) []byte) ([]byte, resp.Error) { return edit(draft), "" },
		}}
		c := call{s: member, cmd: table.Get("FT.DROPINDEX"), args: bytes.Fields([]byte("a DD")), out: resp.NewWriter(nil, 2)}
		require.Equal(t, errDropChanged, c.dropDefinition(def), change)
		e, _ := draft.Get(shared.Search, shared.SearchEntry)
		require.EqualValues(t, encoded, e.Value)
	}
}

func TestDropBoundsTheBytesExaminedUnderTheStripes(t *testing.T) {
	const documents, size = 32, deleteStepBytes / 2
	r := newRig(t)
	r.want("FT.CREATE a SKIPINITIALSCAN FILTER @big!='y' SCHEMA t TEXT", "OK")
	for i := range documents {
		r.want(fmt.Sprint("HSET a", i, " t oak big ", strings.Repeat("x", size)), ":2")
	}
	d, steps := deletion{s: r.Service, def: r.catalog().Find("a")}, 0
	d.Prepare(nil, func() bool { steps++; return steps > 1 })
	require.EqualValues(t, documents-2, r.deps.Store.DBSize(0), "after one step")

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.want("FT.DROPINDEX a DD", "OK")
	runtime.ReadMemStats(&after)
	require.Zero(t, r.deps.Store.DBSize(0))
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(documents*size/2), "a deletion in place must not copy the documents")
}

func TestDropWaitsForAnAlteredIndex(t *testing.T) {
	r := newRig(t)
	r.create("a")
	r.fill("a", smallDatabase)
	r.want("HSET a-valid m 1", ":1")
	r.want("FT.ALTER a SCHEMA ADD m NUMERIC", "OK")
	r.want("FT.DROPINDEX a DD", "-LOADING")
	r.Start()
	d, steps := deletion{s: r.Service, def: r.catalog().Find("a")}, 0
	d.Prepare(nil, func() bool { steps++; return false })
	require.True(t, d.complete)
	require.Equal(t, 1, steps)
	require.EqualValues(t, smallDatabase, r.deps.Store.DBSize(0))
}
