package api

import (
	"regexp"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

const maxMigrations = 16 // of each kind, per node

// migration is a move of slots between two primaries.
type migration struct {
	Atomic    bool   `json:"atomic"`
	Slots     string `json:"slots"`
	Source    string `json:"source"`
	Target    string `json:"target"`
	State     string `json:"state"`
	Updated   int64  `json:"updated,omitempty"` // Unix seconds
	KeysDone  int64  `json:"keys_done"`
	KeysLeft  int64  `json:"keys_left"`
	ETAMillis int64  `json:"eta_ms,omitempty"`

	Plan planProgress `json:"plan,omitzero"`
}

// planProgress describes the whole reshard to which an atomic migration belongs.
type planProgress struct {
	Done      int64 `json:"done"` // slots
	Total     int64 `json:"total"`
	ETAMillis int64 `json:"eta_ms"` // -1 if unknown
}

// openSlot matches the marks of a key-by-key migration in CLUSTER NODES.
var openSlot = regexp.MustCompile(`\[(\d+)-([<>])-([0-9a-f]{40})\]`)

// migrations returns a primary's atomic exports and its open slots. For an open slot, the source
// reports KeysLeft and the target KeysDone.
func migrations(c *conn, self string) ([]migration, error) {
	replies, err := c.pipeline([]string{"CLUSTER", "GETSLOTMIGRATIONS"}, []string{"CLUSTER", "NODES"})
	if err != nil {
		return nil, err
	}
	all := atomicExports(replies[0])
	marks := openSlot.FindAllStringSubmatch(replies[1].Text(), maxMigrations)
	var commands [][]string
	for _, mark := range marks {
		commands = append(commands, []string{"CLUSTER", "COUNTKEYSINSLOT", mark[1]})
	}
	counts, err := c.pipeline(commands...)
	for i, keys := range counts {
		if slots, peer := marks[i][1], marks[i][3]; marks[i][2] == ">" {
			all = append(all, migration{Slots: slots, Source: self, Target: peer, State: "migrating", KeysLeft: keys.Int})
		} else {
			all = append(all, migration{Slots: slots, Source: peer, Target: self, State: "importing", KeysDone: keys.Int})
		}
	}
	return all, err
}

func atomicExports(reply resp.Value) (all []migration) {
	for _, job := range reply.Elems {
		text := func(name string) string { return field(job, name).Text() }
		if strings.EqualFold(text("operation"), "export") && len(all) < maxMigrations {
			done := field(job, "keys_done").Int
			all = append(all, migration{
				Atomic: true, Slots: text("slot_ranges"), Source: text("source_node"), Target: text("target_node"), State: text("state"),
				Updated:  field(job, "last_update_time").Int,
				KeysDone: done, KeysLeft: max(field(job, "keys_total").Int-done, 0), ETAMillis: field(job, "eta_ms").Int,
				Plan: planProgress{field(job, "plan_slots_done").Int, field(job, "plan_slots_total").Int, field(job, "plan_eta_ms").Int},
			})
		}
	}
	return all
}
