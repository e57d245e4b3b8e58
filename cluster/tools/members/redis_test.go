//go:build integration

package members

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/integration/proc"
)

func startRedis(t *testing.T, s *session.Session, directives ...string) *session.Remote {
	r := s.NewRemote("127.0.0.1", proc.FreePort(t))
	argv := []string{proc.Redis(t), "--port", strconv.Itoa(r.Port), "--bind", r.IP, "--dir", t.TempDir(), "--save", "", "--cluster-enabled", "yes"}
	proc.Prepare(t, append(argv, directives...)...).Serve(time.Minute, func() bool { return r.Do(t.Context(), "PING") == nil })
	t.Cleanup(s.Disconnect)
	return r
}

func TestLoadingNodeIsAwaited(t *testing.T) {
	ctx, s := t.Context(), &session.Session{}
	r := startRedis(t, s, "--enable-debug-command", "yes", "--loading-process-events-interval-bytes", "1024",
		"--rdbcompression", "no", "--key-load-delay", "50000")
	require.NoError(t, r.Do(ctx, "DEBUG", "POPULATE", "2000", "key", "2048"))
	loader, control, loaded := s.NewRemote(r.IP, r.Port), s.NewRemote(r.IP, r.Port), make(chan error, 1)
	go func() { loaded <- loader.Do(ctx, "DEBUG", "RELOAD") }()
	require.Eventually(t, func() bool { return session.IsLoading(r.Do(ctx, "DBSIZE")) }, time.Minute, time.Millisecond)

	// Loading stays slow until the wait has been reported.
	s.Progress = func(phase string, _, _ int) {
		if strings.Contains(phase, "waiting for "+r.Addr+" (it is still loading its data set)") {
			assert.NoError(t, control.Do(ctx, "CONFIG", "SET", "key-load-delay", "0"))
		}
	}
	facts, _ := survey(ctx, s, []*session.Remote{r})
	assert.Empty(t, facts[0].Err)
	assert.False(t, facts[0].Loading)
	assert.EqualValues(t, 2000, facts[0].Keys)
	require.NoError(t, <-loaded)
}

func TestLostMeetIsRepeated(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := &session.Session{}
	rs := []*session.Remote{startRedis(t, s), startRedis(t, s)}
	facts, _ := survey(ctx, s, rs)
	require.EqualError(t, connectedTo(facts)(ctx, rs[0]), "it does not know "+rs[1].Addr)
	assert.NoError(t, s.Await(ctx, "joining", rs, introduced(rs[0], facts[0].CPort), connectedTo(facts)))
}

func TestLateReplyIsNotTakenForTheNext(t *testing.T) {
	r := startRedis(t, &session.Session{})
	_, err := r.Call(t.Context(), time.Millisecond, "WAIT", "1", "3000")
	require.Error(t, err)
	v, err := r.Call(t.Context(), time.Minute, "ECHO", "next")
	require.NoError(t, err)
	assert.Equal(t, "next", v.Text())
}

func TestRestoreErrorsOmitPasswordHashes(t *testing.T) {
	change := backup.SharedChange{Items: []archive.Item{{Key: shared.Key{Kind: shared.User, Name: "app"}, Value: "on #hash"}}}
	err := change.Send(t.Context(), &session.Cluster{Entry: startRedis(t, &session.Session{})}, "CHECK")
	require.True(t, backup.Unavailable(err), err)
	require.NotContains(t, err.Error(), "#hash")
}
