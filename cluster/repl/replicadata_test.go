package repl

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/store/rdb"
)

func TestTransitionsOfAReplicasData(t *testing.T) {
	file := loadedPosition{at: rdb.Replication{ID: "old", Offset: 7}, id: "own", offset: 7, exact: true}
	failure, received := divergence{offset: 9}, receivedFile{path: "dump.rdb"}
	for name, c := range map[string]struct {
		end  func(*dataState)
		want replicaData
	}{
		"install": {(*dataState).install, replicaData{valid: true, awaitsBase: true}},
		"abandon": {(*dataState).abandonHistory, replicaData{diverged: &failure, flushed: true, awaitsBase: true, received: &received}},
		"revert": {func(s *dataState) {
			s.abandonHistory()
			s.rejectFile()
			s.revert(file)
		}, replicaData{diverged: &failure, reverted: true, awaitsBase: true, ancestor: &file.at, loaded: &file}},
		"promote": {func(s *dataState) {
			s.revert(file)
			require.Equal(t, &file.at, s.beginFollow())
			require.True(t, s.beginPromotion())
			s.endPromotion()
		}, replicaData{awaitsBase: true, received: &received, ancestor: &file.at, loaded: &file}},
	} {
		var s dataState
		s.loadedAt(file)
		s.descendsFrom(&file.at)
		s.matchJournal()
		require.True(t, s.diverge(failure))
		require.False(t, s.diverge(divergence{offset: 11}), "the first failure counts")
		s.receiveFile(received)
		s.flush()
		s.awaitBase(true)
		c.end(&s)
		require.Equal(t, c.want, s.get(), name)
	}
}
