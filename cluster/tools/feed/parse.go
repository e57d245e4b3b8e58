package feed

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/cluster/recovery/cut"
	"github.com/sextantdb/sextant/cluster/tools/split"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/slot"
)

var (
	noLimits     = resp.Limits{MaxBulk: math.MaxInt}
	errMalformed = errors.New("the journal is malformed")
)

// parser splits a journal into units. It keeps no copy of their commands, and parses those of a transaction twice instead.
type parser struct {
	keys    split.Table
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

func (p *parser) init(keys split.Table) { *p = parser{keys: keys, effects: p.emit} }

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
	p.name = argv[0]
	if slices.ContainsFunc(p.name, func(c byte) bool { return c >= 'a' }) {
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
		index := p.keys.FirstKey(p.name)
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
		rest = rest[len(e.Raw):]
		if e.Kind == Write {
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
