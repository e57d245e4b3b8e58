package api

import (
	"crypto/rand"
	"crypto/subtle"
	"slices"
	"sync"
	"time"
)

const (
	maxSessions     = 256
	sessionIdle     = 30 * time.Minute
	sessionLifetime = 12 * time.Hour
)

// session is a login. Its token travels in a header, because a browser sends cookies to every port of a host.
type session struct {
	credentials
	token         string
	started, used time.Time
}

type sessions struct {
	mu   sync.Mutex
	list []session // guarded by mu; least recently used first
}

func (s *sessions) start(c credentials, now time.Time) (token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.list) == maxSessions {
		s.list = slices.Delete(s.list, 0, 1)
	}
	token = rand.Text()
	s.list = append(s.list, session{c, token, now, now})
	return token
}

func (s *sessions) find(token string, now time.Time) (credentials, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, func(e session) bool {
		return now.Sub(e.used) > sessionIdle || now.Sub(e.started) > sessionLifetime
	})
	i := slices.IndexFunc(s.list, hasToken(token))
	if i < 0 {
		return credentials{}, false
	}
	found := s.list[i]
	found.used = now
	s.list = append(slices.Delete(s.list, i, i+1), found)
	return found.credentials, true
}

func (s *sessions) end(token string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(s.list, hasToken(token))
}

func hasToken(token string) func(session) bool {
	return func(e session) bool { return subtle.ConstantTimeCompare([]byte(e.token), []byte(token)) == 1 }
}
