package api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
)

const (
	pageSize = 100
	// maxScanCalls bounds the work of one request on a node when few keys match.
	maxScanCalls = 100
	// sizingBatch is how many keys one request measures in a search for big keys.
	sizingBatch = 2000
)

// keyName has a key's bytes (base64 in JSON) and its display form.
type keyName struct {
	Key  []byte `json:"key"`
	Name string `json:"name"`
}

func nameOf(key []byte) keyName { return keyName{append([]byte{}, key...), abbreviate(key)} }

// keyInfo omits the figures that the user may not query.
type keyInfo struct {
	keyName
	Type   string `json:"type"`
	TTL    *int64 `json:"ttl,omitempty"` // milliseconds; -1 without an expiry
	Memory int64  `json:"memory,omitempty"`
	err    error  // the reply to TYPE
}

type keysRequest struct {
	DB      int               `json:"db"`
	Match   string            `json:"match"`
	Type    string            `json:"type"`
	Biggest bool              `json:"biggest"` // scan a larger batch and return its biggest keys
	Sample  bool              `json:"sample"`  // scan such a batch and return all of it, with a random sample
	Cursors map[string]string `json:"cursors"` // by node id, for the unfinished nodes; nil starts a scan
}

type keyPage struct {
	Keys    []keyInfo     `json:"keys"`
	Scanned int           `json:"scanned"`
	Cursor  string        `json:"cursor"` // "0" at the end
	Random  *randomSample `json:"random,omitempty"`
}

// keys advances a scan on every primary.
func (s *server) keys(ctx context.Context, user credentials, in keysRequest) ([]nodeResult[keyPage], error) {
	want, mayRead := pageSize, s.mayRead(user)
	if in.Biggest || in.Sample {
		want = sizingBatch
	}
	return gatherScan(ctx, s, user, in.Cursors, func(c *conn, cursor string, nodes int) (keyPage, error) {
		share := max(want/nodes, 10)
		page, err := scan(c, in, cursor, share, mayRead)
		if err != nil || !in.Sample {
			return page, err
		}
		draws := share / 2
		if page.Cursor == "0" {
			draws = 0
		}
		page.Random, err = drawSample(c, in, draws, mayRead)
		return page, err
	}), nil
}

// gatherScan runs step on each primary whose scan is unfinished. nodes is the number of those primaries.
func gatherScan[T any](ctx context.Context, s *server, user credentials, cursors map[string]string,
	step func(c *conn, cursor string, nodes int) (T, error)) []nodeResult[T] {
	members := slices.DeleteFunc(s.primaries(), func(m member) bool { return cursors != nil && cursors[m.ID] == "" })
	results := gather(ctx, s, user, members, func(c *conn, m member) (T, error) {
		return step(c, cmp.Or(cursors[m.ID], "0"), len(members))
	})
	if len(members) < len(cursors) { // a cursor is valid only on the node that issued it
		results = append(results, nodeResult[T]{Addr: "a shard", Error: "its primary changed during the scan; start again"})
	}
	return results
}

func (in keysRequest) scanCommand(cursor string, count int) []string {
	argv := []string{"SCAN", cursor, "COUNT", strconv.Itoa(count), "MATCH", cmp.Or(in.Match, "*")}
	if in.Type != "" {
		argv = append(argv, "TYPE", in.Type)
	}
	return argv
}

func scan(c *conn, in keysRequest, cursor string, want int, mayRead func([]byte) bool) (page keyPage, err error) {
	if err := c.selectDB(in.DB); err != nil {
		return page, err
	}
	var names [][]byte
	count := want
	for range maxScanCalls {
		reply, err := c.do(in.scanCommand(cursor, count)...)
		if err != nil {
			return page, err
		}
		before := len(names)
		for _, key := range elem(reply, 1).Elems {
			if mayRead(key.Str) {
				names = append(names, key.Str)
			}
		}
		page.Scanned += len(elem(reply, 1).Elems)
		cursor = elem(reply, 0).Text()
		if cursor == "0" || len(names) >= want || page.Scanned >= 5*sizingBatch {
			break
		}
		if len(names)-before < want/4 { // matches are rare
			count = min(2*count, sizingBatch)
		}
	}
	page.Cursor = cursor
	if page.Keys, err = describe(c, names, in.Biggest || in.Sample); err != nil {
		return page, err
	}
	// A key that is being migrated stays in the list, without a type.
	page.Keys = slices.DeleteFunc(page.Keys, func(k keyInfo) bool { return k.Type == "none" })
	if in.Biggest {
		slices.SortFunc(page.Keys, func(a, b keyInfo) int { return cmp.Compare(b.Memory, a.Memory) })
		page.Keys = page.Keys[:min(len(page.Keys), pageSize)]
	}
	return page, nil
}

func (c *conn) selectDB(db int) (err error) {
	if db != 0 {
		_, err = c.do("SELECT", strconv.Itoa(db))
	}
	return err
}

// describe queries the type, expiry and size of keys. It fails if the node refuses the type, or a size that is needed.
func describe(c *conn, names [][]byte, needSize bool) ([]keyInfo, error) {
	var commands [][]string
	for _, name := range names {
		key := string(name)
		commands = append(commands, []string{"TYPE", key}, []string{"PTTL", key}, []string{"MEMORY", "USAGE", key})
	}
	replies, err := c.pipeline(commands...)
	if err != nil {
		return nil, err
	}
	keys := make([]keyInfo, len(names))
	for i, name := range names {
		kind, ttl, size := replies[3*i], replies[3*i+1], replies[3*i+2]
		keys[i] = keyInfo{keyName: nameOf(name), Memory: size.Int, err: kind.Err()}
		switch {
		case kind.Err() != nil && !slices.Contains([]string{"MOVED", "ASK", "TRYAGAIN"}, errorCode(kind.Err())):
			return nil, kind.Err()
		case needSize && errorCode(size.Err()) == "NOPERM":
			return nil, size.Err()
		case kind.Err() == nil:
			keys[i].Type = kind.Text()
		}
		if ttl.Err() == nil {
			keys[i].TTL = &ttl.Int
		}
	}
	return keys, nil
}
