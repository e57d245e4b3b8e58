package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

const maxClientsPerNode = 500

type slowCommand struct {
	At      int64  `json:"at"` // Unix milliseconds
	Micros  int64  `json:"micros"`
	Command string `json:"command"`
	Client  string `json:"client"`
}

func (s *server) slowlog(ctx context.Context, user credentials, _ none) ([]nodeResult[[]slowCommand], error) {
	return gather(ctx, s, user, s.members(), func(c *conn, _ member) ([]slowCommand, error) {
		reply, err := c.do("SLOWLOG", "GET", "128")
		entries := []slowCommand{}
		for _, e := range reply.Elems {
			if elem(e, 5).Text() == pollClientName {
				continue
			}
			entries = append(entries, slowCommand{
				At: elem(e, 1).Int * 1000, Micros: elem(e, 2).Int, Command: words(elem(e, 3).Elems),
				Client: strings.TrimSpace(elem(e, 4).Text() + " " + abbreviate(elem(e, 5).Str)),
			})
		}
		return entries, err
	}), nil
}

type clientInfo struct {
	Addr    string `json:"addr"`
	Name    string `json:"name"`
	User    string `json:"user"`
	Library string `json:"library"`
	Command string `json:"command"`
	Flags   string `json:"flags"`
	Age     int64  `json:"age"`
	Idle    int64  `json:"idle"`
	Memory  int64  `json:"memory"`
}

type clientList struct {
	Total   int          `json:"total"`
	Clients []clientInfo `json:"clients"` // those that use the most memory
}

func (s *server) clients(ctx context.Context, user credentials, _ none) ([]nodeResult[clientList], error) {
	return gather(ctx, s, user, s.members(), func(c *conn, _ member) (clientList, error) {
		reply, err := c.do("CLIENT", "LIST")
		if err != nil {
			return clientList{}, err
		}
		all := []clientInfo{}
		for line := range strings.Lines(reply.Text()) {
			f := parseFields(strings.TrimSpace(line), " ", "=")
			text := func(name string) string { return abbreviate([]byte(f[name])) }
			if !IsClientName(f["name"]) {
				all = append(all, clientInfo{
					Addr: text("addr"), Name: text("name"), User: text("user"), Library: text("lib-name"), Command: text("cmd"),
					Flags: text("flags"), Age: number(f["age"]), Idle: number(f["idle"]), Memory: number(f["tot-mem"]),
				})
			}
		}
		slices.SortStableFunc(all, func(a, b clientInfo) int { return cmp.Compare(b.Memory, a.Memory) })
		return clientList{len(all), all[:min(len(all), maxClientsPerNode)]}, nil
	}), nil
}

type hotkeysRequest struct {
	Start bool `json:"start"`
}

type hotKey struct {
	keyName
	Value int64 `json:"value"`
}

type hotKeys struct {
	Active  bool     `json:"active"`
	Started int64    `json:"started"` // Unix milliseconds
	CPU     []hotKey `json:"cpu"`     // microseconds
	Net     []hotKey `json:"net"`     // bytes
}

// hotkeys returns each node's latest measurement. It starts a new one on request, unless one is running.
func (s *server) hotkeys(ctx context.Context, user credentials, in hotkeysRequest) ([]nodeResult[hotKeys], error) {
	mayRead := s.mayRead(user)
	ranking := func(list resp.Value) []hotKey {
		keys := []hotKey{}
		for i := 0; i+1 < len(list.Elems); i += 2 {
			if key := list.Elems[i].Str; mayRead(key) {
				keys = append(keys, hotKey{nameOf(key), list.Elems[i+1].Int})
			}
		}
		return keys
	}
	return gather(ctx, s, user, s.members(), func(c *conn, _ member) (hotKeys, error) {
		reply, err := c.do("HOTKEYS", "GET")
		report := elem(reply, 0)
		active := field(report, "tracking-active").Int == 1
		if err == nil && in.Start && !active {
			_, err = c.do("HOTKEYS", "START", "METRICS", "2", "CPU", "NET", "COUNT", "20", "DURATION", "10")
			active, report = true, resp.Value{}
		}
		return hotKeys{
			Active: active, Started: field(report, "collection-start-time-unix-ms").Int,
			CPU: ranking(field(report, "by-cpu-time-us")), Net: ranking(field(report, "by-net-bytes")),
		}, err
	}), nil
}
