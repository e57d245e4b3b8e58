//go:build integration

package admin

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/internal/membership/shared"
	"github.com/sextantdb/sextant/cluster/internal/tools/archive"
	"github.com/sextantdb/sextant/integration/proc"
)

func startRedis(t *testing.T, s *session, directives ...string) *remote {
	r := s.newRemote("127.0.0.1", proc.FreePort(t))
	argv := []string{proc.Redis(t), "--port", strconv.Itoa(r.port), "--bind", r.ip, "--dir", t.TempDir(), "--save", "", "--cluster-enabled", "yes"}
	proc.Prepare(t, append(argv, directives...)...).Serve(time.Minute, func() bool { return r.do(t.Context(), "PING") == nil })
	t.Cleanup(s.disconnect)
	return r
}

func TestLoadingNodeIsAwaited(t *testing.T) {
	ctx, s := t.Context(), &session{}
	r := startRedis(t, s, "--enable-debug-command", "yes", "--loading-process-events-interval-bytes", "1024",
		"--rdbcompression", "no", "--key-load-delay", "50000")
	require.NoError(t, r.do(ctx, "DEBUG", "POPULATE", "2000", "key", "2048"))
	loader, control, loaded := s.newRemote(r.ip, r.port), s.newRemote(r.ip, r.port), make(chan error, 1)
	go func() { loaded <- loader.do(ctx, "DEBUG", "RELOAD") }()
	require.Eventually(t, func() bool { return isLoading(r.do(ctx, "DBSIZE")) }, time.Minute, time.Millisecond)

	// Loading stays slow until the wait has been reported.
	s.Progress = func(phase string, _, _ int) {
		if strings.Contains(phase, "waiting for "+r.addr+" (it is still loading its data set)") {
			assert.NoError(t, control.do(ctx, "CONFIG", "SET", "key-load-delay", "0"))
		}
	}
	facts, _ := s.survey(ctx, []*remote{r})
	assert.Empty(t, facts[0].Err)
	assert.False(t, facts[0].Loading)
	assert.EqualValues(t, 2000, facts[0].Keys)
	require.NoError(t, <-loaded)
}

func TestLostMeetIsRepeated(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s := &session{}
	rs := []*remote{startRedis(t, s), startRedis(t, s)}
	facts, _ := s.survey(ctx, rs)
	require.EqualError(t, connectedTo(facts)(ctx, rs[0]), "it does not know "+rs[1].addr)
	assert.NoError(t, s.await(ctx, "joining", rs, introduced(rs[0], facts[0].CPort), connectedTo(facts)))
}

func TestLateReplyIsNotTakenForTheNext(t *testing.T) {
	r := startRedis(t, &session{})
	_, err := r.call(t.Context(), time.Millisecond, "WAIT", "1", "3000")
	require.Error(t, err)
	v, err := r.call(t.Context(), time.Minute, "ECHO", "next")
	require.NoError(t, err)
	assert.Equal(t, "next", v.Text())
}

func TestRestoreErrorsOmitPasswordHashes(t *testing.T) {
	change := sharedChange{items: []archive.Item{{Key: shared.Key{Kind: shared.User, Name: "app"}, Value: "on #hash"}}}
	err := change.send(t.Context(), &cluster{entry: startRedis(t, &session{})}, "CHECK")
	require.True(t, unavailable(err), err)
	require.NotContains(t, err.Error(), "#hash")
}
