package api

import (
	"cmp"
	"context"
)

const (
	// A request for names stops after namesBatch names or namesBatchBytes in total, or maxScanCalls calls on a node.
	namesBatch      = 10_000
	namesBatchBytes = 2 << 20
	namesScanCount  = 500
)

type namesPage struct {
	Keys   [][]byte `json:"keys"`
	Cursor string   `json:"cursor"` // "0" at the end
}

// names advances a scan on every primary and returns only names, from which the page builds its tree of prefixes.
// The work does not depend on the size of the keyspace.
func (s *server) names(ctx context.Context, user credentials, in keysRequest) ([]nodeResult[namesPage], error) {
	mayRead := s.mayRead(user)
	return gatherScan(ctx, s, user, in.Cursors, func(c *conn, cursor string, nodes int) (namesPage, error) {
		page := namesPage{Keys: [][]byte{}, Cursor: cursor}
		if err := c.selectDB(in.DB); err != nil {
			return page, err
		}
		seen, size, want := 0, 0, max(namesBatch/nodes, 10)
		for range maxScanCalls {
			reply, err := c.do(in.scanCommand(page.Cursor, min(want, namesScanCount))...)
			if err != nil {
				return page, err
			}
			for _, key := range elem(reply, 1).Elems {
				seen, size = seen+1, size+len(key.Str)
				if mayRead(key.Str) {
					page.Keys = append(page.Keys, append([]byte{}, key.Str...))
				}
			}
			page.Cursor = cmp.Or(elem(reply, 0).Text(), "0")
			if page.Cursor == "0" || seen >= want || size >= namesBatchBytes/nodes {
				break
			}
		}
		return page, nil
	}), nil
}
