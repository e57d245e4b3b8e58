package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/resp/acl"
)

func TestPrefixOfAKey(t *testing.T) {
	long := strings.Repeat("x", maxPrefixBytes)
	for key, want := range map[string][2]string{
		"a:b:c": {"a:*", "a:b:*"}, "a:b": {"a:*", "a:*"}, "plain\xff": {`plain\xff`, `plain\xff`}, "": {"", ""},
		":1:page:en:7": {":1:page:*", ":1:page:en:*"}, ":1:menu": {":1:*", ":1:*"}, ":1:user_42": {":1:user_*", ":1:user_*"},
		"celery-task-meta-f5c0a1b2-77": {"celery-task-meta-*", "celery-task-meta-*"}, "sess:aoTzx_k7Q": {"sess:*", "sess:*"},
		long + "y": {long + "*", long + "*"}, "a:" + long + ":z": {"a:*", "a:" + long[2:] + "*"},
	} {
		require.Equal(t, want, [2]string{prefixOf([]byte(key), 1), prefixOf([]byte(key), 2)}, key)
	}
}

func TestErrorsOfToolsNeedALogin(t *testing.T) {
	own := &health.Report{ArchiveProblem: "s3://secret/a", Standby: &health.Standby{Role: "standby", Problem: "s3://secret/b"}}
	hidden := visibleReport(own, false)
	require.NotContains(t, hidden.ArchiveProblem+hidden.Standby.Problem, "secret")
	require.Equal(t, "s3://secret/a s3://secret/b", own.ArchiveProblem+" "+visibleReport(own, true).Standby.Problem)
}

func TestDeletionByPatternNeedsWritesAndAConfirmation(t *testing.T) {
	writes := false
	s := &server{Backend: Backend{Settings: func() Settings { return Settings{Writes: writes, SelfTLS: true} }, Users: acl.NewList()}}
	token := s.sessions.start(guest, time.Now())
	status := func(body string) int {
		r, w := httptest.NewRequest(http.MethodPost, "/api/purge", strings.NewReader(body)), httptest.NewRecorder()
		r.Host, r.RemoteAddr = "localhost:80", "127.0.0.1:9"
		r.Header.Set("Sextant-Session", token)
		s.handler().ServeHTTP(w, r)
		return w.Code
	}
	require.Equal(t, http.StatusForbidden, status(`{"match":"a*","confirm":"a*"}`))
	writes = true
	require.Equal(t, http.StatusBadRequest, status(`{"match":"a*","confirm":"b*"}`))
	require.Equal(t, http.StatusBadRequest, status(`{"confirm":"*"}`))
	require.Equal(t, http.StatusOK, status(`{"match":"a*","confirm":"a*"}`))
}

func TestTheLayoutChangesWhenASlotMoves(t *testing.T) {
	a, b := member{ID: "a", Slots: [][2]uint16{{0, 9}}}, member{ID: "b", Slots: [][2]uint16{{10, 19}}}
	before := slotLayout([]member{a, b})
	require.Equal(t, before, slotLayout([]member{b, a}))
	a.Slots, b.Slots = [][2]uint16{{0, 8}}, [][2]uint16{{9, 19}}
	require.NotEqual(t, before, slotLayout([]member{a, b}))
}
