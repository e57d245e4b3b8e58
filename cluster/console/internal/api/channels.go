package api

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// maxChannelsPerNode is how many channels a node may have for the page to list them unasked, and how many of each kind a list has.
const maxChannelsPerNode = 500

type channelsRequest struct {
	List  bool   `json:"list"`  // list the channels however many there are
	Match string `json:"match"` // a pattern for their names
}

type channelInfo struct {
	keyName
	Shard       bool  `json:"shard"`
	Subscribers int64 `json:"subscribers"`
}

type channelList struct {
	Channels []channelInfo `json:"channels"`
	Listed   bool          `json:"listed"`
	Omitted  int           `json:"omitted"` // from a list
	// Total and Patterns count the channels and the patterns that have subscribers. They are nil if the user may not run INFO.
	Total    *int64 `json:"total"`
	Patterns *int64 `json:"patterns"`
}

// channels counts the channels that have subscribers. PUBSUB CHANNELS has no cursor, so it lists many channels only on request.
func (s *server) channels(ctx context.Context, user credentials, in channelsRequest) ([]nodeResult[channelList], error) {
	if len(in.Match) > maxFilterBytes {
		return nil, errLongFilter
	}
	if !in.List {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, pollTimeout)
		defer cancel()
	}
	members := slices.DeleteFunc(s.members(), func(m member) bool { return m.Witness })
	return gather(polling(ctx), s, user, members, func(c *conn, _ member) (channelList, error) {
		list := channelList{Channels: []channelInfo{}, Listed: in.List}
		if reply, err := c.do("INFO", "stats"); err == nil {
			info := resp.ParseInfo(reply.Text())
			list.Total = new(number(info["pubsub_channels"]) + number(info["pubsubshard_channels"]))
			list.Patterns = new(number(info["pubsub_patterns"]))
			list.Listed = in.List || *list.Total <= maxChannelsPerNode
		} else if errorCode(err) == "" {
			return list, err
		}
		if !list.Listed {
			return list, nil
		}
		err := list.load(c, cmp.Or(in.Match, "*"))
		return list, err
	}), nil
}

func (list *channelList) load(c *conn, pattern string) error {
	for _, kind := range []string{"", "SHARD"} {
		names, err := c.do("PUBSUB", kind+"CHANNELS", pattern)
		if err != nil {
			return err
		}
		slices.SortFunc(names.Elems, func(a, b resp.Value) int { return bytes.Compare(a.Str, b.Str) })
		shown := min(len(names.Elems), maxChannelsPerNode)
		list.Omitted += len(names.Elems) - shown
		names.Elems = names.Elems[:shown]
		counts, err := c.do(append([]string{"PUBSUB", kind + "NUMSUB"}, names.Texts()...)...)
		if err != nil {
			return err
		}
		for i := 0; i+1 < len(counts.Elems); i += 2 {
			list.Channels = append(list.Channels, channelInfo{nameOf(counts.Elems[i].Str), kind != "", counts.Elems[i+1].Int})
		}
	}
	return nil
}
