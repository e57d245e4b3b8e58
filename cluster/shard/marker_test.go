package shard

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/core"
)

func electedIn(epoch uint64) View {
	return View{Serving: true, Leading: true, Marker: bus.ShardMarker{Shard: shardID, Marker: bus.Marker{Epoch: epoch}}}
}

func TestFirstMarkerPrecedesWrites(t *testing.T) {
	for name, tc := range map[string]struct {
		files    *Position
		recovery Recovery
		replica  bool
		want     Urgency
	}{
		"new node":      {want: SaveLater},
		"clean restart": {files: &Position{}, recovery: Recovery{Complete: true}, want: SaveLater},
		"crash":         {files: &Position{}, want: SaveSoon},
		"promotion":     {replica: true, want: SaveSoon},
		"restore":       {recovery: Recovery{RestoredFrom: 1}, want: SaveFirst},
	} {
		t.Run(name, func(t *testing.T) {
			r := start(Config{Cluster: true, ReadOnly: true, Files: tc.files, Recovery: tc.recovery}, tc.replica)
			r.steps(electedIn(2), lead)
			var last Task
			for task := r.Step(Next{}).Task; task.Kind != TaskNone; task = r.Step(Next{}).Task {
				r.perform(task)
				require.Equal(t, Wait, r.State().Admission.Write())
				require.False(t, r.State().Leading)
				last = task
			}
			require.Equal(t, Task{Kind: TaskMark, Marker: electedIn(2).Marker, Save: tc.want}, last)

			r.Step(electedIn(3))
			require.Equal(t, Task{Kind: TaskMark, Marker: electedIn(3).Marker}, r.Step(Next{}).Task)
			require.Equal(t, Admit, r.State().Admission.Write())
			require.True(t, r.State().Leading)
		})
	}
}

func TestNoMarkerDuringAHandover(t *testing.T) {
	r := start(clustered, false)
	r.steps(electedIn(1), Pause{Tok: 1})
	require.Equal(t, []TaskKind{TaskMark, TaskDrain}, r.work())
	r.Step(electedIn(2))
	require.Empty(t, r.work())
	r.Step(Pause{})
	require.Equal(t, []TaskKind{TaskResume, TaskMark}, r.work())
}

func TestOnlyAMarkersAuthorAnnouncesItsEnd(t *testing.T) {
	stopped := Stopped{Final: bus.Position{Marker: electedIn(1).Marker.Marker, Offset: 7}, Saved: true}
	r := start(clustered, false)
	require.Nil(t, r.Step(stopped).Admin)
	r.Step(electedIn(1))
	r.work()
	require.Equal(t, &core.Admin{Kind: core.AdminStopped, Final: stopped.Final, Saved: true}, r.Step(stopped).Admin)
	r.steps(View{}, follow)
	r.work()
	require.Nil(t, r.Step(stopped).Admin)
}
