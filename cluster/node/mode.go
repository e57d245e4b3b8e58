package node

import (
	"context"
	"fmt"
	"time"

	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/node/internal/clustermode"
	"github.com/sextantdb/sextant/cluster/shard"
	"github.com/sextantdb/sextant/cluster/shard/metadata"
	"github.com/sextantdb/sextant/cluster/topology"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store/stat"
)

// mode is what differs between a standalone server and a member of a cluster. clustermode.Mode documents the methods.
type mode interface {
	// Construction, in this order.
	Parts() clustermode.Parts
	ExtendDispatch(*dispatch.Options)
	Attach(*command.Table, *dispatch.Dispatcher, *server.Server) error
	Register(r *stat.Registry, cluster *stat.Section)
	WatchConfig()

	// Lifecycle, in this order.
	BeforeServing()
	Start()
	CheckLoaded(loaded shard.Loaded, replayedSplitRule bool) error
	Loaded()
	Tick()
	Leave(context.Context, admin.ShutdownOptions) error
	Drain(ctx context.Context, waitLimit time.Duration)
	CloseRequests()
	Close()

	// Changes of the node's role and data.
	Poke()
	Submit(core.Admin) error
	Perform(shard.Task)
	SetTerm(term uint64)
	DiscardUnits() (record [][]byte)
	RestoreLibraries()

	// ReplicaLogin implements repl.Deps.Login.
	ReplicaLogin(ctx context.Context, primary string) (user, password string)
	// PrimaryOffset implements repl.Deps.PrimaryOffset.
	PrimaryOffset() (offset int64, timeout time.Duration)
	// Unleased implements repl.Deps.Unleased.
	Unleased() bool

	// Status.
	View() *topology.View
	CatchingUp() bool
	NotReady() string
	HealthFields(emit func(name, value string))
	BusConnections() int64
	BusMemory() int64
}

// standalone is the mode of a node without a cluster.
type standalone struct {
	channels *channel.Registry
	metadata *metadata.Set
}

func (s standalone) Parts() clustermode.Parts {
	return clustermode.Parts{Channels: s.channels, Metadata: s.metadata, SingleShard: func() bool { return false }}
}

func (standalone) Perform(t shard.Task) {
	panic(fmt.Sprintf("node: role task %d outside cluster mode", t.Kind))
}

func (standalone) ExtendDispatch(*dispatch.Options)                   {}
func (standalone) Register(*stat.Registry, *stat.Section)             {}
func (standalone) WatchConfig()                                       {}
func (standalone) BeforeServing()                                     {}
func (standalone) Start()                                             {}
func (standalone) CheckLoaded(shard.Loaded, bool) error               { return nil }
func (standalone) Loaded()                                            {}
func (standalone) Tick()                                              {}
func (standalone) Leave(context.Context, admin.ShutdownOptions) error { return nil }
func (standalone) Drain(context.Context, time.Duration)               {}
func (standalone) CloseRequests()                                     {}
func (standalone) Close()                                             {}
func (standalone) Poke()                                              {}
func (standalone) Submit(core.Admin) error                            { return resp.ErrClusterDisabled }
func (standalone) DiscardUnits() [][]byte                             { return nil }
func (standalone) SetTerm(uint64)                                     {}
func (standalone) RestoreLibraries()                                  {}
func (standalone) View() *topology.View                               { return nil }
func (standalone) CatchingUp() bool                                   { return false }
func (standalone) NotReady() string                                   { return "" }
func (standalone) HealthFields(func(name, value string))              {}
func (standalone) BusConnections() int64                              { return 0 }
func (standalone) PrimaryOffset() (int64, time.Duration)              { return 0, 0 }
func (standalone) Unleased() bool                                     { return false }
func (standalone) BusMemory() int64                                   { return 0 }

func (standalone) ReplicaLogin(context.Context, string) (user, password string) { return "", "" }

func (standalone) Attach(*command.Table, *dispatch.Dispatcher, *server.Server) error { return nil }
