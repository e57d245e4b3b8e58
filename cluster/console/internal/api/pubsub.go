package api

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/console/internal/live"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// eventChannel matches the channels of keyspace events.
var eventChannel = regexp.MustCompile(`^__(sub)?key(space|event)[a-z]*@`)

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
	source := func(title, name string, limiter *connLimiter, matches func(member) bool) live.Source {
		return live.Source{
			Name: title, Dial: s.dialLive(user, limiter, matches), Command: []string{command, name}, Handle: addMessage,
			Advice: fmt.Sprintf(". The user needs +%s, +ping and &%s.", strings.ToLower(command), escape(in.Name)),
		}
	}
	name := string(in.Name)
	local := source("The subscription", name, &s.limiter, func(m member) bool {
		if in.Kind == "shard" && m.node != nil {
			return m.node.Owns(slot.Of(in.Name))
		}
		return m.Me
	})
	if s.view == nil || !in.mayMatchEvents() {
		return []live.Source{local}, nil
	}
	if !eventChannel.MatchString(name) {
		local.Handle = addMessagesIf(false)
		sources = append(sources, local)
	}
	if name == "*" {
		name = "__*" // the cluster need not send every message to every primary
	}
	for _, p := range s.primaries() {
		events := source("The event feed of the shard of "+p.Addr, name, &s.events, p.isLedBy)
		events.Handle = addMessagesIf(true)
		sources = append(sources, events)
	}
	return sources, nil
}

func (in subscribeRequest) mayMatchEvents() bool {
	name := string(in.Name)
	if wildcard := strings.IndexAny(name, `*?[\`); in.Kind == "pattern" && wildcard >= 0 {
		return slices.ContainsFunc([]string{"__key", "__subkey"}, func(prefix string) bool {
			return strings.HasPrefix(name, prefix[:min(wildcard, len(prefix))])
		})
	}
	return in.Kind != "shard" && eventChannel.MatchString(name)
}

// addMessagesIf keeps either the keyspace events or the other messages of a source, so that no two sources add the same one.
func addMessagesIf(events bool) func(*live.Feed, string, []live.Part) {
	return func(feed *live.Feed, node string, parts []live.Part) {
		if len(parts) >= 3 && eventChannel.Match(parts[len(parts)-2].Data) == events {
			addMessage(feed, node, parts)
		}
	}
}

func addMessage(feed *live.Feed, node string, parts []live.Part) {
	if len(parts) < 3 {
		return
	}
	channel, message := parts[len(parts)-2], parts[len(parts)-1]
	line := live.Line{At: time.Now().UnixMilli(), Node: node, From: abbreviatePart(channel), Text: abbreviatePart(message)}
	if string(parts[0].Data) == "smessage" {
		line.Kind = "shard"
	}
	feed.Add(line)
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
