package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/sextantdb/sextant/cluster/console/internal/live"
)

// maxLiveConns is the part of maxConns that all live pages together may take.
const maxLiveConns = 24

var (
	errLiveConns = errors.New("the console has too many live connections; choose fewer nodes, or stop another live page")
	errNoFeed    = statusError{http.StatusNotFound, "Stopped, because this page did not fetch its lines for ten seconds."}
)

type feedID struct {
	ID string `json:"id"`
}

// startFeed adapts a function that plans the sources of a live page.
func startFeed[In any](s *server, limit time.Duration, plan func(context.Context, credentials, In) ([]live.Source, error)) http.HandlerFunc {
	return query(s.user, queryTimeout, func(ctx context.Context, user credentials, in In) (feedID, error) {
		sources, err := plan(ctx, user, in)
		if err != nil {
			return feedID{}, err
		}
		id, err := s.feeds.Start(user.User, sources, limit)
		if err != nil {
			return feedID{}, statusError{http.StatusTooManyRequests, err.Error()}
		}
		return feedID{id}, nil
	})
}

type feedRequest struct {
	feedID
	Stop bool `json:"stop"`
}

func (s *server) readFeed(_ context.Context, user credentials, in feedRequest) (live.Batch, error) {
	feed := s.feeds.Find(user.User, in.ID)
	if feed == nil {
		return live.Batch{}, errNoFeed
	}
	if in.Stop {
		feed.Stop()
	}
	return feed.Read(), nil
}

// dialLive returns a live.Source.Dial for the first member that matches at the time of each call.
func (s *server) dialLive(user credentials, limiter *connLimiter, matches func(member) bool) func(context.Context) (net.Conn, string, error) {
	return func(ctx context.Context) (net.Conn, string, error) {
		m, err := s.firstMember(matches)
		if err != nil {
			return nil, "", err
		}
		conn, err := s.dialMember(ctx, user, limiter, m)
		return conn, m.Addr, err
	}
}

func (s *server) firstMember(matches func(member) bool) (member, error) {
	for _, m := range s.members() {
		if matches(m) {
			return m, nil
		}
	}
	return member{}, errors.New("no node serves it")
}

func (s *server) dialMember(ctx context.Context, user credentials, limiter *connLimiter, m member) (net.Conn, error) {
	target, err := endpoint(m, s.Settings())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	share := "live " + m.ID // leaves the node's connections to the other pages
	if err := limiter.acquire(ctx, share); err != nil {
		return nil, err
	}
	release := sync.OnceFunc(func() {
		limiter.live.Add(-1)
		limiter.release(share)
	})
	if limiter.live.Add(1) > maxLiveConns {
		release()
		return nil, errLiveConns
	}
	_, socket, err := s.connect(polling(ctx), target, user)
	if err != nil {
		release()
		return nil, err
	}
	return releasingConn{socket, release}, nil
}

// releasingConn calls release when it is closed.
type releasingConn struct {
	net.Conn
	release func()
}

func (c releasingConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
