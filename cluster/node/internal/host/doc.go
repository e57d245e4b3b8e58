// Package host has the parts of a server that both package node and package clustermode use. Package node builds and stops them.
// This package must import neither.
//
//   - [Env] gives a component the configuration, the log and a way to start goroutines.
//   - [ShardDriver] owns the lock around the shard controller, and publishes the node's role.
//   - [Markers] writes a primary's markers to the journal and the data files.
//   - [Pulse] is the timer of periodic work, and [Notifier] wakes the goroutines that wait for a condition.
//   - Functions such as [IsStrict] derive the settings on which both packages must agree.
package host
