// Package info defines the fields of INFO, from which the Prometheus metrics are also derived.
package info

import (
	"strconv"
	"time"

	"github.com/sextantdb/sextant/cluster/migrate"
	"github.com/sextantdb/sextant/cluster/node/internal/audit"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/repl"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/channel"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/lua"
	"github.com/sextantdb/sextant/resp/observe"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/disk"
	"github.com/sextantdb/sextant/store/persist"
	"github.com/sextantdb/sextant/store/snapshot"
	"github.com/sextantdb/sextant/store/stat"
)

// Frontend is the client-facing state that both data nodes and Sentinels report.
type Frontend struct {
	Config     *config.Config
	RunID      string
	Started    time.Time
	Loops      int
	Server     *server.Server
	Dispatcher *dispatch.Dispatcher
	Channels   *channel.Registry
	Commands   *observe.Commands
	ACLLog     *acl.Log
	Audit      *audit.Log // may be nil

	LogDropped        func() int64
	PayloadsValidated *stat.Counter
}

// Node is the state that a data node reports. All fields are required and immutable after Register.
type Node struct {
	Frontend
	Store     *store.Store
	Repl      *repl.Engine
	Snapshots *snapshot.Source
	Persist   *persist.Manager
	Disk      *disk.Watch
	Scripts   *lua.Engine
	Mover     *migrate.Mover
	Modules   []*command.Module

	Memory                           func() Memory
	ResetPeak                        func()
	GoHeap, DefragMoves, WatchedKeys func() int64
	DefragKeyMoves, MemoryWaiters    func() int64
	StalePercent                     func() float64
	BusConnections, BusMemory        func() int64
	ShutdownDeadlineMs               func() int64 // Unix time; 0 unless a shutdown is waiting for replicas
	Loading, Stopping                func() bool
	Go                               func(func()) // starts a goroutine that the node waits for when it stops

	rates   rates
	history history
}

// Register adds a data node's sections to r in the order INFO prints them. It returns the cluster
// section, which a clustered node extends.
func (n *Node) Register(r *stat.Registry) (cluster *stat.Section) {
	n.registerServer(r.Section("server", "Server", stat.Default), n.ShutdownDeadlineMs)
	n.registerClients(r.Section("clients", "Clients", stat.Default), n.BusConnections, n.WatchedKeys)
	memory := r.Section("memory", "Memory", stat.Default)
	n.registerPersistence(r.Section("persistence", "Persistence", stat.Default))
	stats := r.Section("stats", "Stats", stat.Default)
	keyspace := stat.Sampled(stats, n.Store.Stats)
	n.registerMemory(memory, stats, keyspace.In(memory))
	n.registerStats(stats, keyspace)
	n.Repl.Register(r.Section("replication", "Replication", stat.Default))
	n.registerCPU(r.Section("cpu", "CPU", stat.Default))
	n.registerModules(r.Section("modules", "Modules", stat.Default))
	n.Commands.RegisterCommandstats(r.Section("commandstats", "Commandstats", stat.All))
	n.Commands.RegisterErrorstats(r.Section("errorstats", "Errorstats", stat.Default))
	n.Commands.RegisterLatencystats(r.Section("latencystats", "Latencystats", stat.All))
	cluster = r.Section("cluster", "Cluster", stat.Default)
	cluster.Constant("cluster_enabled", strconv.FormatInt(boolInt(n.Config.Now().ClusterEnabled), 10))
	n.registerKeyspace(r.Section("keyspace", "Keyspace", stat.Default))
	(&keySizes{n: n}).register(r.Section("keysizes", "Keysizes", stat.Asked))
	r.Section("history", "History", stat.Asked).Rows("rates and gauges of the last hour", n.history.emit)
	n.registerDebug(r.Section("debug", "Debug", stat.Asked))
	n.Repl.RegisterExtra(r.Section("replication_links", "Replication_links", stat.Everything))
	return cluster
}

// RegisterSentinel adds the sections that a Sentinel shares with a data node.
func RegisterSentinel(r *stat.Registry, f Frontend) {
	f.registerServer(r.Section("server", "Server", stat.Default), zero)
	f.registerClients(r.Section("clients", "Clients", stat.Default), zero, zero)
	stats := r.Section("stats", "Stats", stat.Default)
	f.registerCalls(stats)
	f.registerPubSub(stats)
	f.registerConnections(stats)
	f.registerDenials(stats)
	f.registerCPU(r.Section("cpu", "CPU", stat.Default))
}
