// Package sim runs the production state machines on a virtual network, clocks, disks and processes: the
// cluster machine (cluster/core), the shard controller (cluster/shard), the commit tracker
// (cluster/shard/commit), routing (cluster/shard/route), the slot table and migration jobs
// (cluster/shard/slots and its protocol), the shared state (cluster/membership/shared) and formation
// from seeds (cluster/membership/formation). A run is single-threaded and
// determined by its seed. Product code must not import this package, which uses no sockets, files,
// goroutines or real time.
//
// # Reading order
//
//   - run.go, form.go: a run forms a cluster, injects faults, heals and converges
//   - params.go, fault.go: the conditions and faults that a seed draws
//   - proc.go, driver.go: a process, and the driver of its cluster machine
//   - server.go: the driver of its shard controller and commit tracker
//   - data.go, link.go, request.go: models of the journal, the replication link and the request path
//   - slowread.go: a replica that acknowledges writes while a read blocks its applier
//   - files.go: data files, saves, crashes and clean stops
//   - transfer.go, transfer_job.go, transfer_files.go: the driver of atomic slot migration
//   - units.go, units_client.go, check_units.go: cross-shard units (cluster/endpoint/txn) and their invariants
//   - shared.go: the shared state (cluster/membership/shared) and its invariants
//   - loss_test.go, losskinds_test.go: each way to lose a change of the shared state, with each kind of state
//   - waits.go: the end of endpoint links (cluster/endpoint/liveness)
//   - readers.go: the slots that a replica serves for the reader port (cluster/endpoint/replicas)
//   - net.go, disk.go, hung.go, client.go: the environment
//   - check.go, check_server.go: safety invariants
//   - check_writes.go, check_election.go: which writes each copy holds, and which an election may give up
//   - progress.go: when a shard must serve
//   - operate.go, availability.go: random maintenance, and the comparison with Redis Cluster
//   - harsh.go: slow disks, long loads, partial partitions, rollbacks and clones during maintenance
//   - outage.go: outages of a shard or of all nodes, and an upgrade from files without markers
//   - modes.go: switches of the consistency mode
//   - steer.go: faults at moments of change
//   - seeded.go: nodes with cluster-seeds, which form and heal their cluster by themselves
//   - shrink.go: minimizing a failure
//
// # Reproducing a failure
//
// A failing test prints its plan: the seed and the faults. To minimize it and see the last events:
//
//	go test ./cluster/sim -run TestSeeds -sim.seed=N -sim.seeds=1 -sim.shrink -sim.trace
//
// -sim.keep saves the plan, and -sim.plan replays it in the same test. To keep it, add it to testdata/swept; see
// TestKeptWithTheirParameters. scripts/soak.sh sweep does the first steps for all seeded tests. Faults are drawn before the run and each
// concern has its own generator, so removing one fault does not change the others.
//
// # Invariants
//
// Comments cite these numbers; docs/internals/cluster-protocol.md defines the other labels. T is the node timeout.
//
//	1      An epoch of a shard has one primary. No record, voter set or slot map version is decided twice.
//	2      A shard has at most one leased primary at a time. Commands execute in epoch order.
//	4, 10  In strict mode, a value that was acknowledged or read is never rolled back.
//	6      A voter never regresses, accepts below a promise or answers while frozen. Every quorum
//	       holds each decided record.
//	7      An in-sync set contains its primary. An ordinary winner was in the previous set.
//	11     One shard serves a slot in each version of the map.
//	12     After healing, every slot is served.
//	15     An incarnation is never reused.
//	17     Messages from another cluster change nothing.
//	18     A step sends a bounded number of messages.
//	19     No election succeeds while a quorum hears the primary.
//	20     Only an election gives up an acknowledged write, and only as "Lost writes" allows.
//	21     In strict mode, 4 and 10 hold across an atomic migration, and its source serves nothing after the handoff.
//	22     When shards restart from snapshots, a moved key keeps the write that its source had saved, and
//	       no primary holds a key that it has given away without knowing so. This excludes saves during the
//	       last round of storing the copy, and the loss of a disk after a job has skipped an unavailable replica.
//	23     No client write or background write is admitted while the journal relays.
//	24     No reply leaves before its level: the fsync under appendfsync always, and every member of
//	       the in-sync set in strict mode. A write also needs cluster-strict-min-in-sync copies.
//	25     A node does not answer READONLY for a slot that it serves.
//	26     All writes of a cross-shard unit survive or none does; in strict mode, as its client was told.
//	27     In strict mode, units and ordinary requests are strictly serializable.
//	28     After healing, no hold, intent or decision remains.
//	29     A shard serves as "Progress" in docs/internals/cluster-protocol.md says. Otherwise it
//	       names the stopped node that it waits for. With an intact replica, a restart of the primary
//	       costs at most 1.1 T.
//	30     Unless a quorum was recovered by force, acknowledged changes of the shared state form one sequence.
//	       A change takes effect at most once, and a refused one never.
//	31     A node that has caught up has each change that the voters it knows acknowledged before it started.
//	32     After healing, all nodes have the same shared state, and a change succeeds.
//	33     An owner ends the waits of a failed entry node within 2 T. After healing, no link ends.
//	34     A replica never reports a key as missing to a reader if the key exists throughout.
//
// While modes switch, each reply is judged by the mode of its node when it leaves, and each election by the mode of its winner.
//
// Machine.Check also runs after each step. 4, 10, 21, 26 and 27 do not cover a committed write that 20
// lets an election give up. After quorum recovery, the invariants hold
// in the newest era. Two processes with one node id may both serve for at most 1.5 T (TestTwins),
// or, with one or two voters, until the older process reaches a peer (TestLoneTwins). check_twins.go has the two exceptions to 1 and 7
// for a twin behind a partition.
//
// RunOperations also checks, while nodes are down, that no primary loses its lease where Redis Cluster would keep serving.
// A lease may lapse while a voter that every quorum needs is on probation after a restart in another boot.
//
// The tests whose names end in Bite switch rules off one at a time and require a
// violation for each. TestRulesDecideTheirScenarios requires a different outcome instead.
//
// # Lost writes
//
// Nodes restart from their files: a snapshot, a log that has lost its tail or lacks its base, or nothing. Each candidate is
// checked by the writes that it holds, when it proposes itself. It may lack an acknowledged write only in these cases (Counts.LostWrites):
//
//   - No node of the shard holds the write, in memory or in usable files.
//   - The operator has ordered TAKEOVER or, in async mode, FORCE.
//   - In async mode, the write had not reached an eligible replica. No node that holds it could win instead, has handed
//     over, or has saved it at a clean stop.
//   - In async mode, only a failed primary without files holds it. It follows the shard's last move of slots or key groups,
//     and the position of a node that has replicated since it was last a primary.
//   - Every node that holds it has been silent for 2 T, and none must be awaited: a keeper, a member in strict mode
//     unless the write followed its listing as absent, or the last primary in async mode unless the validity factor is 0.
//   - In a cold start after an upgrade from 0.3.0, neither copy has a marker, and their replication IDs are unrelated.
//
// # Convergence
//
// After the last fault, an operator starts stopped nodes, rejoins or forgets lost ones, closes open
// slots and reassigns those of lost shards. Within 3 T + 2 s all nodes must agree, serve every slot
// and have their replicas in sync. The limit grows by 5 s for replica migration, by two full syncs and their rewrites,
// and, for a cold start, by ColdGrace + 3 T.
//
// # Limits
//
// Random faults exclude the permanent loss of a quorum (except in TestLostMajority) or of all
// copies of a shard, a stopped monotonic clock (see TestFrozenClock), and drift beyond
// cluster-max-clock-drift-ppm. Bits flip only in the first half of a state file: a corrupt last
// record looks like a torn write, so such a disk can make a voter forget one promise.
package sim
