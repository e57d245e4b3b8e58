package api

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/console/internal/live"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

const maxChannelsPerNode = 500

type channelInfo struct {
	keyName
	Shard       bool  `json:"shard"`
	Subscribers int64 `json:"subscribers"`
}

type channelList struct {
	Channels []channelInfo `json:"channels"`
	Omitted  int           `json:"omitted"`
	// Patterns counts the pattern subscriptions of other clients than this console. It is nil if the user may not list clients.
	Patterns *int64 `json:"patterns"`
}

// channels lists the channels that have subscribers.
func (s *server) channels(ctx context.Context, user credentials, _ none) ([]nodeResult[channelList], error) {
	members := slices.DeleteFunc(s.members(), func(m member) bool { return m.Witness })
	return gather(ctx, s, user, members, func(c *conn, _ member) (channelList, error) {
		list := channelList{Channels: []channelInfo{}}
		for _, kind := range []string{"", "SHARD"} {
			reply, err := c.do("PUBSUB", kind+"CHANNELS")
			if err != nil {
				return list, err
			}
			names := reply.Texts()
			slices.Sort(names)
			shown := names[:min(len(names), maxChannelsPerNode)]
			list.Omitted += len(names) - len(shown)
			if reply, err = c.do(append([]string{"PUBSUB", kind + "NUMSUB"}, shown...)...); err != nil {
				return list, err
			}
			for i := 0; i+1 < len(reply.Elems); i += 2 {
				list.Channels = append(list.Channels, channelInfo{nameOf(reply.Elems[i].Str), kind != "", reply.Elems[i+1].Int})
			}
		}
		if clients, err := c.do("CLIENT", "LIST", "TYPE", "pubsub"); err == nil {
			list.Patterns = new(int64)
			for line := range strings.Lines(clients.Text()) {
				if f := parseFields(line, " ", "="); !s.own.has(f["addr"]) {
					*list.Patterns += number(f["psub"])
				}
			}
		}
		return list, nil
	}), nil
}

type subscribeRequest struct {
	Name []byte `json:"name"`
	Kind string `json:"kind"` // channel, pattern or shard
}

var subscribeCommands = map[string]string{"channel": "SUBSCRIBE", "pattern": "PSUBSCRIBE", "shard": "SSUBSCRIBE"}

// planSubscription subscribes on the node that serves the page, which receives the messages of the whole cluster. Shard channels and
// keyspace events stay in their shards, so their subscriptions follow the primaries.
func (s *server) planSubscription(_ context.Context, user credentials, in subscribeRequest) (sources []live.Source, _ error) {
	command, ok := subscribeCommands[in.Kind]
	if !ok || len(in.Name) > maxTextBytes {
		return nil, statusError{http.StatusBadRequest, "The subscription is not valid, or its name exceeds 2 KiB."}
	}
	add := func(name string, matches func(member) bool) {
		sources = append(sources, live.Source{
			Name: name, Dial: s.dialLive(user, matches), Command: []string{command, string(in.Name)}, Handle: addMessage,
			Advice: fmt.Sprintf(". The user needs +%s, +ping and &%s.", strings.ToLower(command), escape(in.Name)),
		})
	}
	switch {
	case in.Kind == "shard":
		add("The subscription", func(m member) bool { return m.node == nil || m.node.Owns(slot.Of(in.Name)) })
	case bytes.HasPrefix(in.Name, []byte("__key")) && s.view != nil:
		for _, p := range s.primaries() {
			add("The shard of "+p.Addr, func(m member) bool { return m.Shard == p.Shard && len(m.Slots) > 0 })
		}
	default:
		add("The subscription", func(m member) bool { return m.Me })
	}
	return sources, nil
}

func addMessage(feed *live.Feed, node string, parts []live.Part) {
	if len(parts) < 3 {
		return
	}
	feed.Add(func() live.Line {
		channel, message := parts[len(parts)-2], parts[len(parts)-1]
		shown := message.Data[:min(len(message.Data), maxTextBytes)]
		line := live.Line{At: time.Now().UnixMilli(), Node: node, From: abbreviate(channel.Data), Text: escape(shown)}
		if more := message.Size - len(shown); more > 0 {
			line.Text += fmt.Sprintf("… (%d more bytes)", more)
		}
		if string(parts[0].Data) == "smessage" {
			line.Kind = "shard"
		}
		return line
	})
}

type publishRequest struct {
	Name    []byte `json:"name"`
	Shard   bool   `json:"shard"`
	Message []byte `json:"message"`
}

// publish does not return the node's count of receivers, which omits those of other nodes.
func (s *server) publish(ctx context.Context, user credentials, in publishRequest) (_ none, err error) {
	send := func(command string) func(*conn) (resp.Value, error) {
		return func(c *conn) (resp.Value, error) { return c.do(command, string(in.Name), string(in.Message)) }
	}
	if in.Shard {
		_, _, err = visitOwner(ctx, s, user, 0, in.Name, send("SPUBLISH"))
	} else {
		_, err = visit(ctx, s, user, s.self(), send("PUBLISH"))
	}
	return none{}, withUnknownOutcome(err)
}
