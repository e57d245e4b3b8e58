package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/store/slot"
)

const maxRedirects = 3

// visitOwner runs work in a database of the member that serves key. It follows redirects only to members.
// work runs again after a redirect, so it must not have written anything when it returns one.
func visitOwner[T any](ctx context.Context, s *server, user credentials, db int, key []byte, work func(*conn) (T, error)) (result T, owner member, err error) {
	members, keySlot := s.members(), slot.Of(key)
	at := slices.IndexFunc(members, func(m member) bool { return m.node == nil || m.node.Owns(keySlot) })
	asking := false
	for redirects := 0; at >= 0 && redirects <= maxRedirects; redirects++ {
		owner = members[at]
		result, err = visit(ctx, s, user, owner, func(c *conn) (zero T, err error) {
			if err := c.selectDB(db); err != nil {
				return zero, err
			}
			c.asking = asking
			return work(c)
		})
		if err == nil {
			return result, owner, nil
		}
		if !isRedirect(err) {
			return result, owner, fmt.Errorf("%s: %w", owner.Addr, err)
		}
		at, asking = slices.IndexFunc(members, func(m member) bool { return redirectsTo(err.Error(), m) }), errorCode(err) == "ASK"
	}
	return result, owner, statusError{http.StatusBadGateway, fmt.Sprintf("no known member serves slot %d", keySlot)}
}

func isRedirect(err error) bool { return errorCode(err) == "ASK" || errorCode(err) == "MOVED" }

func redirectsTo(redirect string, m member) bool {
	if m.node == nil {
		return false
	}
	for _, host := range []string{m.node.IP, m.node.Host, m.node.Client.IPv4, m.node.Client.IPv6} {
		for _, port := range []uint16{m.node.Port, m.node.TLSPort, m.node.Client.Port, m.node.Client.TLSPort} {
			if strings.HasSuffix(redirect, fmt.Sprintf(" %s:%d", host, port)) {
				return true
			}
		}
	}
	return false
}
