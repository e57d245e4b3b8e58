package feed

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/internal/recovery/cut"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

var (
	noLimits     = resp.Limits{MaxBulk: math.MaxInt}
	errMalformed = errors.New("the journal is malformed")
)

// keyTable has the index of the first key of each command for which that is not 1. It is 0 for a write that has no key at a
// fixed index. The subcommands of one command agree.
type keyTable map[string]int

// newKeyTable reads the reply to COMMAND.
func newKeyTable(commands resp.Value) keyTable {
	const name, flags, keySpecs, subcommands = 0, 2, 8, 9
	t := keyTable{}
	for list := slices.Clone(commands.Elems); len(list) > 0; list = list[1:] {
		c := list[0].Elems
		if len(c) <= subcommands {
			continue
		}
		list = append(list, c[subcommands].Elems...)
		var index int64
		if specs := c[keySpecs].Elems; len(specs) > 0 {
			index = field(specs[0], "begin_search", "spec", "index").Int + field(specs[0], "find_keys", "spec", "firstkey").Int
		}
		if container, _, _ := strings.Cut(c[name].Text(), "|"); index != 1 && slices.Contains(c[flags].Texts(), "write") {
			t[strings.ToUpper(container)] = int(index)
		}
	}
	return t
}

// field returns a value in nested maps, or the zero Value.
func field(v resp.Value, path ...string) resp.Value {
	if len(path) == 0 {
		return v
	}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if v.Elems[i].Text() == path[0] {
			return field(v.Elems[i+1], path[1:]...)
		}
	}
	return resp.Value{}
}

// parser splits a journal into units. It keeps no copy of their commands, and parses those of a transaction twice instead.
type parser struct {
	keys    keyTable
	effects func(*slot.Groups, func(*Effect) error) error // emit, bound once

	unit    cut.Unit
	raw     []byte // the unit's commands so far
	firstDB int
	inMulti bool
	resp    resp.Parser
	name    []byte // of the last command, in upper case
	key     []byte // its first key
	effect  Effect // the last command; its Kind is 0 if it changes no data
}

func (p *parser) init(keys keyTable) { *p = parser{keys: keys, effects: p.emit} }

func (p *parser) begin(at cut.Cursor) {
	p.unit, p.raw, p.firstDB, p.inMulti, p.effect.DB = cut.Unit{End: at}, nil, at.DB, false, at.DB
}

// awaited returns a lower bound of the length of the incomplete unit.
func (p *parser) awaited() int { return len(p.raw) + p.resp.Need() }

// scan continues the unit at the start of buf, and reports whether it is complete.
func (p *parser) scan(buf []byte) (done bool, _ error) {
	for u := &p.unit; len(p.raw) == 0 || p.inMulti; {
		n, err := p.command(buf[len(p.raw):])
		if n == 0 || err != nil {
			return false, err
		}
		p.raw, u.End.Offset, u.End.DB = buf[:len(p.raw)+n], u.End.Offset+int64(n), p.effect.DB
		if p.effect.Kind != 0 {
			u.Effects = p.effects
		} else if record := rdb.MigrationRecord(p.effect.Argv); record != nil && string(p.name) == "REPLCONF" {
			if err := decodeRecord(record, u); err != nil {
				return false, err
			}
		}
	}
	return true, nil
}

// command parses the first command of buf, and returns its length, or 0 if it is incomplete.
func (p *parser) command(buf []byte) (n int, err error) {
	if len(buf) > 0 && buf[0] != '*' {
		return 0, errMalformed
	}
	argv, n, refusal := p.resp.Next(buf, p.effect.Argv[:0], noLimits)
	if refusal != "" || n > 0 && len(argv) == 0 {
		return 0, errMalformed
	} else if n == 0 {
		return 0, nil
	}
	e := &p.effect
	*e = Effect{DB: e.DB, Argv: argv, Raw: buf[:n]}
	if p.name = argv[0]; slices.ContainsFunc(p.name, func(c byte) bool { return c >= 'a' }) {
		p.name = bytes.ToUpper(p.name)
	}
	switch string(p.name) {
	case "MULTI", "EXEC":
		p.inMulti = string(p.name) == "MULTI"
	case "SELECT":
		if e.DB, err = strconv.Atoi(string(argv[len(argv)-1])); err != nil || e.DB < 0 {
			return 0, errMalformed
		}
	case "PING", "REPLCONF", "PUBLISH", "SPUBLISH", "SCRIPT":
	case "FLUSHALL", "FLUSHDB", "SWAPDB":
		e.Kind = Keyspace
	case "FUNCTION":
		e.Kind = Library
	default:
		index, listed := p.keys[string(p.name)]
		if !listed {
			index = 1
		}
		if index <= 0 || index >= len(argv) {
			return 0, fmt.Errorf("the keys of %.40q are unknown", p.name)
		}
		e.Kind, p.key = Write, argv[index]
	}
	return n, nil
}

// emit implements cut.Unit.Effects.
func (p *parser) emit(groups *slot.Groups, yield func(*Effect) error) (err error) {
	e := &p.effect
	single := len(e.Raw) == len(p.raw)
	e.DB = p.firstDB
	for rest := p.raw; len(rest) > 0 && err == nil; {
		if !single {
			_, _ = p.command(rest) // scan has accepted it
		}
		if rest = rest[len(e.Raw):]; e.Kind == Write {
			e.Slot = groups.Of(p.key)
		}
		if e.Kind != 0 {
			err = yield(e)
		}
	}
	return err
}

// decodeRecord adds the sections of a metadata record to u.
func decodeRecord(record []byte, u *cut.Unit) error {
	sections := struct {
		Stamp  **cut.Stamp    `json:"archive"`
		Txn    *cut.TxnRecord `json:"units"`
		Groups struct {
			Seq uint64 `json:"seq"`
		} `json:"key_groups"`
	}{Stamp: &u.Stamp, Txn: &u.Txn}
	if err := json.Unmarshal(record, &sections); err != nil {
		return fmt.Errorf("invalid metadata record: %w", err)
	}
	u.GroupStep = max(u.GroupStep, sections.Groups.Seq)
	return nil
}
