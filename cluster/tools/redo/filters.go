package redo

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// A filter is a command that may read only a small part of a large operand. Copying that operand would cost far more than the
// command did, so a Replayer runs a filter in the slot of the operand, and copies the result.

// selections are the filters that store a part of their only operand.
var selections = []string{"ZRANGESTORE", "GEOSEARCHSTORE", "GEORADIUS", "GEORADIUSBYMEMBER", "SORT"}

// evaluate runs a command in the slot of key, and returns the DUMP of what it stores. build gets the names of two temporary keys:
// one for the result, and one with the value of input, unless that is null.
func (r *Replayer) evaluate(ctx context.Context, db int, key string, input resp.Value, build func(result, input string) []string) (resp.Value, error) {
	at := r.groups.OfString(key)
	resultKey, inputKey := copyPrefix(at)+" result", copyPrefix(at)+" input"
	q := Query{Reads: [][]string{{"DUMP", resultKey}}, After: [][]string{{"UNLINK", resultKey, inputKey}}}
	if len(input.Str) > 0 {
		q.Before = append(q.Before, storeCommand(inputKey, input))
	}
	q.Before = append(q.Before, build(resultKey, inputKey))
	replies, err := r.target.Read(ctx, at, db, q)
	if err != nil {
		return resp.Value{}, err
	}
	return replies[0], nil
}

// storeCommand gives key the value in a reply to DUMP.
func storeCommand(key string, dump resp.Value) []string {
	if dump.IsNull() {
		return []string{"UNLINK", key}
	}
	return []string{"RESTORE", key, "0", dump.Text(), "REPLACE"}
}

// runSelection replays one of selections, whose destination is argv[to].
func (r *Replayer) runSelection(ctx context.Context, db int, argv []string, to int, operand string) error {
	return r.target.Derive(ctx, r.groups.OfString(argv[to]), db, func() ([][]string, error) {
		dump, err := r.evaluate(ctx, db, operand, resp.Value{}, func(result, _ string) []string {
			return slices.Concat(argv[:to], []string{result}, argv[to+1:])
		})
		return [][]string{storeCommand(argv[to], dump)}, err
	})
}

// combination is an intersection or a difference of several sets or sorted sets.
type combination struct {
	name               string
	sorted, intersects bool
	operands           []operand
	aggregate          []string // the option and its argument
}

type operand struct {
	key, weight string
	size        int64
}

// parseCombination returns false for any other command, and for options that pairs of operands cannot reproduce.
func parseCombination(argv []string) (c combination, ok bool) {
	if len(argv) < 4 || !slices.Contains([]string{"SINTERSTORE", "SDIFFSTORE", "ZINTERSTORE", "ZDIFFSTORE"}, argv[0]) {
		return c, false
	}
	c = combination{name: argv[0], sorted: argv[0][0] == 'Z', intersects: argv[0][1] == 'I'}
	keys, options := argv[2:], []string(nil)
	if c.sorted {
		n, _ := strconv.Atoi(argv[2])
		if n < 2 || n > len(argv)-3 {
			return c, false
		}
		keys, options = argv[3:3+n], argv[3+n:]
	}
	for _, key := range keys {
		c.operands = append(c.operands, operand{key: key, weight: "1"})
	}
	for len(options) > 0 {
		switch option := strings.ToUpper(options[0]); {
		case option == "WEIGHTS" && len(options) > len(keys):
			for i := range c.operands {
				c.operands[i].weight = options[1+i]
			}
			options = options[1+len(keys):]
		case option == "AGGREGATE" && len(options) > 1 && !strings.EqualFold(options[1], "COUNT"):
			c.aggregate, options = options[:2], options[2:]
		default:
			return c, false
		}
	}
	return c, true
}

// pair returns the command for two operands.
func (c *combination) pair(result string, a, b operand) []string {
	if !c.sorted {
		return []string{c.name, result, a.key, b.key}
	}
	argv := []string{c.name, result, "2", a.key, b.key}
	if c.intersects {
		argv = append(argv, "WEIGHTS", a.weight, b.weight)
	}
	return append(argv, c.aggregate...)
}

// measure sets the sizes of the operands.
func (r *Replayer) measure(ctx context.Context, db int, c *combination) error {
	for i, o := range c.operands {
		count := "SCARD"
		if c.sorted { // it also accepts sets
			kind, err := r.read(ctx, db, o.key, []string{"TYPE", o.key})
			if err != nil {
				return err
			} else if kind[0].Text() == "zset" {
				count = "ZCARD"
			}
		}
		size, err := r.read(ctx, db, o.key, []string{count, o.key})
		if err != nil {
			return err
		}
		c.operands[i].size = size[0].Int
	}
	return nil
}

// combine returns the write that replays c. It copies one operand, and takes it to the slot of each of the others, where it can
// only shrink. It returns nil if copying all operands once is cheaper.
func (r *Replayer) combine(ctx context.Context, db int, destination string, c combination) ([][]string, error) {
	if err := r.measure(ctx, db, &c); err != nil {
		return nil, err
	}
	if c.intersects { // the server adds scores in this order, which shows in their last digits
		slices.SortStableFunc(c.operands, func(a, b operand) int { return int(a.size - b.size) })
	}
	first, others, saved := c.operands[0], c.operands[1:], int64(0)
	for _, o := range others {
		saved += o.size - first.size
	}
	if saved < 0 {
		return nil, nil
	}
	replies, err := r.read(ctx, db, first.key, []string{"DUMP", first.key})
	if err != nil {
		return nil, err
	}
	dump := replies[0]
	for i := 0; i < len(others) && err == nil && !dump.IsNull(); i++ {
		dump, err = r.evaluate(ctx, db, others[i].key, dump, func(result, input string) []string {
			return c.pair(result, operand{key: input, weight: first.weight}, others[i])
		})
		first.weight = "1"
	}
	return [][]string{storeCommand(destination, dump)}, err
}
