package node

import (
	"context"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/internal/shard"
	"github.com/sextantdb/sextant/cluster/internal/shard/metadata"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/stat"
)

// mode is what differs between a standalone server and a member of a cluster. clusterMode documents the methods.
type mode interface {
	// Construction, in this order.
	parts() modeParts
	extendDispatch(*dispatch.Options)
	attach(*command.Table, *dispatch.Dispatcher, *server.Server) error
	register(r *stat.Registry, cluster *stat.Section)
	watchConfig()

	// Lifecycle, in this order.
	beforeServing()
	start()
	loaded()
	tick()
	leave(context.Context, admin.ShutdownOptions) error
	drain(ctx context.Context, patience time.Duration)
	closeRequests()
	close()

	// Changes of the node's role and data.
	poke()
	submit(core.Admin) error
	perform(shard.Task)
	setTerm(term uint64)
	discardUnits() (record [][]byte)
	restoreLibraries()

	// replicaLogin implements repl.Deps.Login.
	replicaLogin(ctx context.Context, primary string) (user, password string)
	// primaryOffset implements repl.Deps.PrimaryOffset.
	primaryOffset() (offset int64, timeout time.Duration)

	// Status.
	view() *topology.View
	catchingUp() bool
	notReady() string
	healthFields(emit func(name, value string))
	busConnections() int64
	busMemory() int64
}

// standalone is the mode of a node without a cluster.
type standalone struct {
	channels *channel.Registry
	metadata *metadata.Set
}

func (s standalone) parts() modeParts {
	return modeParts{channels: s.channels, metadata: s.metadata, singleShard: func() bool { return false }}
}

func (standalone) perform(t shard.Task) {
	panic(fmt.Sprintf("node: role task %d outside cluster mode", t.Kind))
}

func (standalone) extendDispatch(*dispatch.Options)                   {}
func (standalone) register(*stat.Registry, *stat.Section)             {}
func (standalone) watchConfig()                                       {}
func (standalone) beforeServing()                                     {}
func (standalone) start()                                             {}
func (standalone) loaded()                                            {}
func (standalone) tick()                                              {}
func (standalone) leave(context.Context, admin.ShutdownOptions) error { return nil }
func (standalone) drain(context.Context, time.Duration)               {}
func (standalone) closeRequests()                                     {}
func (standalone) close()                                             {}
func (standalone) poke()                                              {}
func (standalone) submit(core.Admin) error                            { return resp.ErrClusterDisabled }
func (standalone) discardUnits() [][]byte                             { return nil }
func (standalone) setTerm(uint64)                                     {}
func (standalone) restoreLibraries()                                  {}
func (standalone) view() *topology.View                               { return nil }
func (standalone) catchingUp() bool                                   { return false }
func (standalone) notReady() string                                   { return "" }
func (standalone) healthFields(func(name, value string))              {}
func (standalone) busConnections() int64                              { return 0 }
func (standalone) primaryOffset() (int64, time.Duration)              { return 0, 0 }
func (standalone) busMemory() int64                                   { return 0 }

func (standalone) replicaLogin(context.Context, string) (user, password string) { return "", "" }

func (standalone) attach(*command.Table, *dispatch.Dispatcher, *server.Server) error { return nil }
