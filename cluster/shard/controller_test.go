package shard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
	"github.com/sextantdb/sextant/cluster/topology"
)

var (
	shardID   = bus.ShardID{1}
	lead      = Role{Role: topology.RolePrimary, Shard: shardID}
	follow    = Role{Role: topology.RoleReplica, Shard: shardID, IP: "10.0.0.1"}
	undecided = Role{Role: topology.RoleReplica, Shard: shardID}
	elected   = View{Serving: true, Leading: true}

	standalone = Config{ReadOnly: true}
	clustered  = Config{Cluster: true, ReadOnly: true}
	strict     = Config{Cluster: true, ReadOnly: true, Strict: true}
)

// rig drives a controller over a journal that is one flag.
type rig struct {
	Ablated
	relaying bool
	changes  int64
}

// start returns a rig that has loaded its data as a replica or as a primary.
func start(cfg Config, relaying bool) *rig {
	r := &rig{Ablated: Ablated{Controller: New(cfg)}, relaying: relaying}
	r.Step(Loaded{})
	r.work()
	return r
}

func (r *rig) steps(inputs ...Input) {
	for _, in := range inputs {
		r.Step(in)
	}
}

func (r *rig) perform(t Task) {
	if t.Kind == TaskPromote || t.Kind == TaskFollow {
		r.relaying = t.Kind == TaskFollow
	} else if t.Kind != TaskStart {
		return
	}
	r.Step(Journal{Relaying: r.relaying, Changes: r.changes})
}

// work performs all due tasks.
func (r *rig) work() (done []TaskKind) {
	for t := r.Step(Next{}).Task; t.Kind != TaskNone; t = r.Step(Next{}).Task {
		r.perform(t)
		done = append(done, t.Kind)
	}
	return done
}

func (r *rig) report(l core.Local) core.Local {
	return r.Step(Sample{Since: r.State(), Local: l, Changes: r.changes}).Report
}

func TestAdmission(t *testing.T) {
	for _, tc := range []struct {
		name    string
		cfg     Config
		replica bool
		inputs  []Input
		phase   Phase
		want    Admission
		write   Verdict
	}{
		{"primary", standalone, false, nil, Leading, Admission{}, Admit},
		{"replica", standalone, true, []Input{Upstream{"h:1"}}, Following, Admission{Replica: true, ReadOnly: true, Redirect: "h:1"}, RefuseReadOnly},
		{"writable replica", standalone, true, []Input{ReadOnly(false)}, Following, Admission{Replica: true}, Admit},
		{"REPLICAOF inside a transaction", standalone, false, []Input{Upstream{"h:1"}}, Leading, Admission{ReadOnly: true, Redirect: "h:1"}, RefuseReadOnly},
		{"REPLICAOF NO ONE inside a transaction", standalone, true, []Input{Upstream{""}}, Following, Admission{Replica: true, ReadOnly: true}, RefuseReadOnly},
		{"a promotion opens all of a replica's gates", standalone, true, []Input{Upstream{"h:1"}, Health{Stale: true}, Journal{}}, Leading, Admission{}, Admit},
		{"stale replica", standalone, true, []Input{Health{Stale: true, FewReplicas: true}}, Following, Admission{Replica: true, ReadOnly: true, Stale: true}, RefuseReadOnly},
		{"too few replicas", standalone, false, []Input{Health{FewReplicas: true}}, Leading, Admission{FewReplicas: true}, Refuse},
		{"an overtaken sample is ignored", strict, false, []Input{elected, Health{Seq: 2, Shortage: 1}, Health{Seq: 1}}, Leading, Admission{FewReplicas: true}, Refuse},
		{"disk error", standalone, false, []Input{Disk{Error: "MISCONF"}}, Leading, Admission{DiskError: "MISCONF"}, Refuse},
		{"a cluster does not use REDIRECT", clustered, true, []Input{Upstream{"h:1"}}, Following, Admission{Replica: true, ReadOnly: true}, RefuseReadOnly},
		{"elected", clustered, true, []Input{elected}, Promoting, Admission{Replica: true, ReadOnly: true, Promoting: true}, Wait},
		{"elected and writable", clustered, true, []Input{ReadOnly(false), elected}, Promoting, Admission{Replica: true, Promoting: true}, Wait},
		{"not elected", clustered, false, nil, Unelected, Admission{}, Admit},
		{"loads overlap", standalone, false, []Input{Load{LoadSync, true}, Load{LoadDamaged, true}, Load{LoadSync, false}}, Loading, Admission{Loading: true}, Refuse},
		{"load aside", standalone, false, []Input{Load{LoadInBackground, true}}, Leading, Admission{LoadingInBackground: true}, Admit},
		{"FAILOVER", standalone, false, []Input{Hold{HoldFailover, true}}, HandingOver, Admission{Holds: HoldFailover}, Wait},
		{"a failed restart does not end a shutdown's hold", standalone, false, []Input{Stop{}, Hold{HoldShutdown, false}}, Stopping, Admission{Holds: HoldShutdown}, Wait},
		{"aborted shutdown", standalone, false, []Input{Stop{}, Stay{}}, Leading, Admission{}, Admit},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := start(tc.cfg, tc.replica)
			r.steps(tc.inputs...)
			s := r.State()
			s.Admission.RoleVersion = 0
			require.Equal(t, tc.want, s.Admission)
			require.Equal(t, tc.phase, s.Phase, s.Phase.String())
			require.Equal(t, tc.write, s.Admission.Write())
		})
	}
}

func TestTaskOrder(t *testing.T) {
	restored := Config{Cluster: true, Recovery: Recovery{RestoredFrom: 3}}
	reset := Role{Role: topology.RolePrimary, Shard: shardID, Flush: true, FlushFiles: true}
	for _, tc := range []struct {
		name    string
		cfg     Config
		replica bool
		before  []Input // carried out first
		inputs  []Input
		want    []TaskKind
	}{
		{"promotion", clustered, true, nil, []Input{lead}, []TaskKind{TaskPromote}},
		{"the newest role wins", clustered, true, nil, []Input{lead, follow}, []TaskKind{TaskFollow}},
		{"an undecided replica keeps its link", clustered, true, nil, []Input{undecided}, nil},
		{"a flush closes the link first", clustered, true, nil, []Input{reset}, []TaskKind{TaskPromote, TaskFlush, TaskFlushFiles, TaskPromote}},
		{"a replaced role keeps its flush", clustered, false, nil, []Input{reset, follow}, []TaskKind{TaskFlush, TaskFlushFiles, TaskFollow}},
		{"writes drain before a role change", clustered, false, nil, []Input{follow, Pause{Tok: 1}}, []TaskKind{TaskDrain, TaskFollow}},
		{"writes resume after a role change", clustered, false, []Input{Pause{Tok: 1}}, []Input{Pause{}, follow}, []TaskKind{TaskFollow, TaskResume}},
		{"a new token drains again", clustered, false, []Input{Pause{Tok: 1}}, []Input{Pause{Tok: 2}}, []TaskKind{TaskDrain}},
		{"a cancelled pause", clustered, false, nil, []Input{Pause{Tok: 1}, Pause{}}, nil},
		{"a demotion fails replies before writes resume", strict, false, []Input{Pause{Tok: 1}}, []Input{follow, Pause{}}, []TaskKind{TaskFollow, TaskFailReplies, TaskResume}},
		{"a replica has no replies to fail", strict, true, nil, []Input{follow}, []TaskKind{TaskFollow}},
		{"shortage", strict, false, nil, []Input{Health{Shortage: 1}}, []TaskKind{TaskFailWrites}},
		{"the same shortage", strict, false, []Input{Health{Shortage: 1}}, []Input{Health{Shortage: 1}}, nil},
		{"another shortage", strict, false, []Input{Health{Shortage: 1}}, []Input{Health{Shortage: 2}}, []TaskKind{TaskFailWrites}},
		{"a shortage that has ended", strict, false, nil, []Input{Health{Shortage: 1}, Health{}}, nil},
		{"a restore lasts through the election", restored, false, nil, []Input{undecided}, nil},
		{"a restore ends before a sync can overwrite the files", restored, false, nil, []Input{follow}, []TaskKind{TaskEndRestore, TaskFollow}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := start(tc.cfg, tc.replica)
			r.steps(tc.before...)
			r.work()
			r.steps(tc.inputs...)
			require.Equal(t, tc.want, r.work())
		})
	}
}

func TestClientsWaitForTheFirstRole(t *testing.T) {
	r := &rig{Ablated: Ablated{Controller: New(clustered)}}
	require.False(t, r.Step(follow).Wake)
	require.True(t, r.Step(Loaded{}).Wake)
	for _, want := range []TaskKind{TaskStart, TaskFollow} {
		e := r.Step(Next{})
		require.Equal(t, want, e.Task.Kind)
		r.perform(e.Task)
		require.Equal(t, Loading, r.State().Phase)
	}
	s := r.Step(Next{}).State
	require.True(t, s.Started)
	require.Equal(t, RefuseReadOnly, s.Admission.Write())
	require.Equal(t, shardID, s.Shard)
}

func TestReport(t *testing.T) {
	files, loaded := &Position{ID: bus.ReplID{1}, Offset: 10}, &Position{ID: bus.ReplID{1}, Offset: 12}
	live := core.Local{ReplID: bus.ReplID{2}, ReplID2: bus.ReplID{1}, Offset: 20}
	r := &rig{Ablated: Ablated{Controller: New(Config{Cluster: true, Files: files})}}
	require.Equal(t, core.Local{Starting: true, Loading: true, Positioned: true, ReplID: files.ID, Offset: 10}, r.report(live))

	r.Step(Loaded{At: loaded, Truncated: true})
	r.work()
	require.Equal(t, core.Local{ReplID: loaded.ID, Offset: 12, Empty: true, Truncated: true}, r.report(live), "expiry must not advance the copy")
	r.Step(elected)
	require.Equal(t, live.Offset, r.report(live).Offset)
	r.Step(View{})
	require.Equal(t, live.Offset, r.report(live).Offset)

	before := r.State()
	r.Step(Pause{Tok: 7})
	r.work()
	require.Zero(t, r.Step(Sample{Since: before}).Report.Paused, "the offset may predate the last write")
	require.EqualValues(t, 7, r.report(live).Paused)

	r.steps(Load{LoadDamaged, true}, Disk{Error: "MISCONF"})
	l := r.report(live)
	require.True(t, l.Damaged && l.Loading && l.CannotPersist && !l.Empty)
	require.Equal(t, files.Offset, l.Lost)
}

func TestUnchangedLastsUntilTheFirstWrite(t *testing.T) {
	cfg := Config{Cluster: true, Recovery: Recovery{Unchanged: 4}}
	r := start(cfg, false)
	r.Step(lead)
	r.work()
	require.EqualValues(t, 4, r.report(core.Local{}).Unchanged, "inherited from the last shutdown")
	r.Step(follow)
	r.work()
	require.Zero(t, r.report(core.Local{}).Unchanged)

	before := r.State()
	r.changes = 9
	r.Step(Role{Role: topology.RolePrimary, Shard: shardID, Promoted: true, Unchanged: 5})
	r.work()
	require.Zero(t, r.Step(Sample{Since: before, Changes: 8}).Report.Unchanged)
	require.EqualValues(t, 5, r.report(core.Local{}).Unchanged, "a sample from before the promotion is not a write")
	r.changes++
	require.Zero(t, r.report(core.Local{}).Unchanged)
}

func TestShutdown(t *testing.T) {
	for _, tc := range []struct {
		name      string
		recovery  Recovery
		leave     Leave
		stillOwns bool
		handover  bool
		err       error
		record    *Departure
	}{
		{"replica", Recovery{}, Leave{Epoch: 3}, false, true, nil, &Departure{Offset: 9}},
		{"primary", Recovery{}, Leave{Epoch: 3, OwnsSlots: true, Safe: true}, false, true, nil, &Departure{Led: 3, Offset: 9}},
		{"NOW", Recovery{Unchanged: 2}, Leave{Epoch: 3, OwnsSlots: true, Now: true}, true, false, nil, &Departure{Led: 3, Unchanged: 2, Offset: 9}},
		{"NOW FAILOVER", Recovery{}, Leave{Now: true, Failover: true}, false, true, nil, &Departure{Offset: 9}},
		{"SAFE without a successor", Recovery{}, Leave{OwnsSlots: true, Safe: true}, true, true, ErrUnsafeShutdown, nil},
		{"SAFE FORCE", Recovery{}, Leave{Epoch: 3, OwnsSlots: true, Safe: true, Force: true}, true, true, nil, &Departure{Led: 3, Offset: 9}},
		{"an undecided restore keeps its record", Recovery{RestoredFrom: 2}, Leave{}, false, true, nil, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := start(Config{Cluster: true, Recovery: tc.recovery}, false)
			require.Equal(t, &core.Admin{Kind: core.AdminLeave, Handover: tc.handover}, r.Step(tc.leave).Admin)
			require.Equal(t, tc.err, r.Step(Left{OwnsSlots: tc.stillOwns}).Err)
			if tc.err != nil {
				require.Equal(t, &core.Admin{Kind: core.AdminStay}, r.Step(Stay{}).Admin)
				return
			}
			r.Step(Stop{})
			e := r.Step(Stopped{Offset: 9})
			require.Equal(t, tc.record, e.Record)
			require.Equal(t, tc.recovery.Unchanged != 0, e.Admin != nil)
		})
	}
}
