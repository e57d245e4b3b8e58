package redo

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// slotTags has a number for each slot that hashes to it.
var slotTags = sync.OnceValue(func() *[slot.Count]int {
	tags := new([slot.Count]int)
	for n, left := 1, slot.Count; left > 0; n++ {
		if at := slot.OfString(strconv.Itoa(n)); tags[at] == 0 {
			tags[at], left = n, left-1
		}
	}
	return tags
})

// copyPrefix starts the names of temporary keys in a slot. No key group matches it, because their prefixes have no spaces.
func copyPrefix(at slot.Slot) string { return fmt.Sprintf(" sextant-replay{%d}", slotTags()[at]) }

// compute replays a command that writes one key and reads others, such as SUNIONSTORE.
func (r *Replayer) compute(ctx context.Context, db int, argv []string) error {
	if keys := r.table.Keys(argv); len(keys) > 0 {
		if home := r.groups.OfString(keys[0]); !slices.ContainsFunc(keys, func(key string) bool { return r.groups.OfString(key) != home }) {
			return r.target.Queue(ctx, home, db, argv)
		}
	}
	keys, err := r.ask(ctx, append([]string{"COMMAND", "GETKEYSANDFLAGS"}, argv...)...)
	if err != nil {
		return fmt.Errorf("finding the keys of %.100q: %w", argv[0], err)
	}
	written := split.WrittenKeys(keys)
	if len(written) == 0 {
		return resp.Errorf("ERR %.100q writes no key", argv[0])
	}
	destination := written[0]
	home, remote := r.groups.OfString(destination), map[string]int{}
	for _, key := range keys.Elems {
		if len(key.Elems) > 0 && r.groups.OfString(key.Elems[0].Text()) != home {
			remote[key.Elems[0].Text()]++
		}
	}
	patterns := r.remotePatterns(argv, home)
	if len(remote)+len(patterns) == 0 {
		return r.target.Queue(ctx, home, db, argv)
	}
	if slices.ContainsFunc(written, func(key string) bool { return remote[key] > 0 }) {
		return resp.Errorf("ERR %.100q writes the keys %.100q, which need a common key group on the target", argv[0], written)
	}
	operands, err := r.positions(ctx, argv, remote)
	if err != nil {
		return err
	}
	if slices.Contains(selections, argv[0]) && len(keys.Elems) == 2 && len(operands) == 1 {
		operand := argv[operands[0]]
		to, err := r.positions(ctx, argv, map[string]int{destination: 1})
		if err != nil {
			return err
		} else if len(to) == 1 && len(r.remotePatterns(argv, r.groups.OfString(operand))) == 0 {
			return r.runSelection(ctx, db, argv, to[0], operand)
		}
	}
	return r.target.Derive(ctx, home, db, func() ([][]string, error) {
		if c, ok := parseCombination(argv); ok {
			if commands, err := r.combine(ctx, db, destination, c); commands != nil || err != nil {
				return commands, err
			}
		}
		return r.onCopies(ctx, db, argv, destination, operands, patterns)
	})
}

// positions returns where argv has the keys, given how often each occurs. If another argument, such as a weight, has the same
// text as a key, it changes one occurrence at a time and asks the target for the keys again.
func (r *Replayer) positions(ctx context.Context, argv []string, keys map[string]int) (positions []int, _ error) {
	const marker = " sextant-replay"
	occurs := map[string]int{}
	for _, word := range argv[1:] {
		occurs[word]++
	}
	for i, word := range argv {
		isKey := i > 0 && keys[word] > 0
		if isKey && occurs[word] > keys[word] {
			replies, err := r.target.Ask(ctx, slices.Concat([]string{"COMMAND", "GETKEYS"}, argv[:i], []string{marker}, argv[i+1:]))
			if err != nil {
				return nil, err
			}
			isKey = slices.Contains(replies[0].Texts(), marker)
		}
		if isKey {
			positions = append(positions, i)
		}
	}
	return positions, nil
}

// remotePatterns returns the positions of the patterns of a SORT that may name keys outside a slot.
func (r *Replayer) remotePatterns(argv []string, home slot.Slot) (positions []int) {
	for i := 2; argv[0] == "SORT" && i+1 < len(argv); i++ {
		switch option := strings.ToUpper(argv[i]); option {
		case "STORE":
			i++
		case "BY", "GET":
			i++
			namesKeys := strings.Contains(argv[i], "*") || option == "GET" && argv[i] != "#"
			if at, ok := r.groups.OfPattern([]byte(argv[i])); namesKeys && (!ok || at != home) {
				positions = append(positions, i)
			}
		}
	}
	return positions
}

// patternKeys returns the keys that a SORT reads through the given patterns.
func (r *Replayer) patternKeys(ctx context.Context, db int, argv []string, patterns []int) (keys []string, _ error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	elements, err := r.read(ctx, db, argv[1], []string{"SORT_RO", argv[1], "BY", "nosort"})
	if err != nil {
		return nil, err
	}
	for _, i := range patterns {
		before, after, substitutes := strings.Cut(argv[i], "*")
		if rest, field, _ := strings.Cut(after, "->"); field != "" {
			after = rest
		}
		for _, element := range elements[0].Texts() {
			if substitutes {
				keys = append(keys, before+element+after)
			}
		}
	}
	return keys, nil
}

// onCopies returns the writes that run a command in the slot of its destination, on temporary copies of the operands and patterns
// at the given positions.
func (r *Replayer) onCopies(ctx context.Context, db int, argv []string, destination string, operands, patterns []int) (commands [][]string, _ error) {
	keys, err := r.patternKeys(ctx, db, argv, patterns)
	if err != nil {
		return nil, err
	}
	for _, i := range operands {
		keys = append(keys, argv[i])
	}
	prefix, rewritten := copyPrefix(r.groups.OfString(destination)), slices.Clone(argv)
	for _, i := range slices.Concat(operands, patterns) {
		rewritten[i] = prefix + argv[i]
	}
	var cleanup [][]string
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		reads := [][]string{{"DUMP", key}, {"PEXPIRETIME", key}}
		if r.blessings {
			reads = append(reads, []string{"BLESS", "CHECK", key})
		}
		state, err := r.read(ctx, db, key, reads...)
		if err != nil {
			return nil, err
		}
		if expiry := strconv.FormatInt(max(state[1].Int, 0), 10); !state[0].IsNull() {
			restore := []string{"RESTORE", prefix + key, expiry, state[0].Text(), "REPLACE", "ABSTTL"}
			if r.blessings {
				restore = append(restore, split.BlessingOption(state[2]))
			}
			commands = append(commands, restore)
			cleanup = append(cleanup, []string{"UNLINK", prefix + key})
		}
	}
	return append(append(commands, rewritten), cleanup...), nil
}
