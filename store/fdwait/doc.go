// Package fdwait waits for descriptors and timers with fewer thread wakeups than Go's poller and timers need. At light load, wakeups
// are most of a node's CPU time. Event loops and replication links use it.
package fdwait
