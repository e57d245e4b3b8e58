package api

import (
	"cmp"
	"context"

	"github.com/sextantdb/sextant/resp"
)

// maxGroupRows is how many groups or consumers a reply lists.
const maxGroupRows = 500

type groupRequest struct {
	DB     int    `json:"db"`
	Key    []byte `json:"key"`
	Group  []byte `json:"group"`
	Cursor string `json:"cursor"` // the first pending entry; "" for the oldest
}

type groupInfo struct {
	keyName
	Consumers     int64  `json:"consumers"`
	Pending       int64  `json:"pending"`
	Lag           *int64 `json:"lag"` // nil if deletions make it unknown
	LastDelivered string `json:"last_delivered"`
}

type groupsReply struct {
	Groups []groupInfo `json:"groups"`
	Total  int         `json:"total"`
}

// groups lists the consumer groups of a stream.
func (s *server) groups(ctx context.Context, user credentials, in groupRequest) (groupsReply, error) {
	reply, _, err := visitOwner(ctx, s, user, in.DB, in.Key, func(c *conn) (resp.Value, error) {
		return c.do("XINFO", "GROUPS", string(in.Key))
	})
	out := groupsReply{Groups: []groupInfo{}, Total: len(reply.Elems)}
	for _, g := range reply.Elems[:min(out.Total, maxGroupRows)] {
		info := groupInfo{
			keyName: nameOf(field(g, "name").Str), Consumers: field(g, "consumers").Int, Pending: field(g, "pending").Int,
			LastDelivered: field(g, "last-delivered-id").Text(),
		}
		if lag, ok := field(g, "lag").Number(); ok {
			info.Lag = &lag
		}
		out.Groups = append(out.Groups, info)
	}
	return out, err
}

type consumerInfo struct {
	keyName
	Pending int64 `json:"pending"`
	Idle    int64 `json:"idle"` // milliseconds
}

type pendingEntry struct {
	ID         string `json:"id"`
	Consumer   string `json:"consumer"`
	Idle       int64  `json:"idle"` // milliseconds
	Deliveries int64  `json:"deliveries"`
}

type groupReply struct {
	Consumers []consumerInfo `json:"consumers"`
	Total     int            `json:"total"` // of consumers
	Pending   []pendingEntry `json:"pending"`
	Next      string         `json:"next,omitempty"`
}

// group returns the consumers of a group and one page of its pending entries.
func (s *server) group(ctx context.Context, user credentials, in groupRequest) (groupReply, error) {
	reply, _, err := visitOwner(ctx, s, user, in.DB, in.Key, func(c *conn) (groupReply, error) {
		consumers, err := c.do("XINFO", "CONSUMERS", string(in.Key), string(in.Group))
		if err != nil {
			return groupReply{}, err
		}
		out := groupReply{Consumers: []consumerInfo{}, Total: len(consumers.Elems), Pending: []pendingEntry{}}
		for _, v := range consumers.Elems[:min(out.Total, maxGroupRows)] {
			out.Consumers = append(out.Consumers, consumerInfo{nameOf(field(v, "name").Str), field(v, "pending").Int, field(v, "idle").Int})
		}
		pending, err := c.do("XPENDING", string(in.Key), string(in.Group), cmp.Or(in.Cursor, "-"), "+", decimal(pageSize+1))
		for i, v := range pending.Elems {
			if i == pageSize {
				out.Next = elem(v, 0).Text()
				break
			}
			out.Pending = append(out.Pending, pendingEntry{elem(v, 0).Text(), abbreviate(elem(v, 1).Str), elem(v, 2).Int, elem(v, 3).Int})
		}
		return out, err
	})
	return reply, err
}

type groupEditRequest struct {
	groupRequest
	Action   string `json:"action"`
	Entry    string `json:"entry"` // an entry ID
	Consumer []byte `json:"consumer"`
}

// groupCommands returns the command of each action.
func groupCommands(key, group, consumer, entry string) map[string][]string {
	return map[string][]string{
		"create":      {"XGROUP", "CREATE", key, group, entry},
		"setid":       {"XGROUP", "SETID", key, group, entry},
		"destroy":     {"XGROUP", "DESTROY", key, group},
		"delconsumer": {"XGROUP", "DELCONSUMER", key, group, consumer},
		"ack":         {"XACK", key, group, entry},
		"claim":       {"XCLAIM", key, group, consumer, "0", entry, "JUSTID"},
	}
}

func (s *server) editGroup(ctx context.Context, user credentials, in groupEditRequest) (none, error) {
	argv, ok := groupCommands(string(in.Key), string(in.Group), string(in.Consumer), in.Entry)[in.Action]
	if !ok {
		return none{}, errBadEdit
	}
	_, _, err := visitOwner(ctx, s, user, in.DB, in.Key, func(c *conn) (resp.Value, error) { return c.do(argv...) })
	return none{}, withUnknownOutcome(err)
}
