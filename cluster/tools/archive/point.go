package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/search/catalog"
	"github.com/sextantdb/sextant/store/slot"
)

// Latest stands for the newest tick of a log.
const Latest Tick = math.MaxInt64

// largeLogBytes is the least size of a log that deserves a warning about memory.
const largeLogBytes = 16 << 20

// maxCommandNames exceeds the number of commands that write.
const maxCommandNames = 1024

// Point is a time that can be restored: a base, and the verified part of the log that follows it.
type Point struct {
	Tick Tick
	Base *Base
	// From and To are the object before the first one to replay, and the last one.
	From, To Header
	Records  int64
	Warnings []string // about wrong clocks, newer bases that cannot be used, and a large log

	log       Log
	cache     objectCache
	state     *State     // the last one
	groups    *KeyGroups // the last ones
	indexes   []byte     // the last ones
	databases map[int]bool
	largest   int64
	commands  map[string]bool // the names, up to maxCommandNames
}

// GapError reports that the log lacks the writes after a tick.
type GapError struct {
	After  Tick
	Reason string
}

func (e *GapError) Error() string {
	return fmt.Sprintf("the log has a gap after %v: %s", e.After, e.Reason)
}

// Locate chooses the newest base for tick that passes verify, and checks every object from there to tick. progress gets the number
// of ticks that it has checked, and their total.
func (l Log) Locate(ctx context.Context, tick Tick, verify func(*Base) error, progress func(done, total Tick)) (*Point, error) {
	bases, err := l.Bases(ctx)
	if err != nil {
		return nil, err
	}
	last, err := l.Last(ctx)
	if err != nil {
		return nil, err
	}
	p := &Point{Tick: tick, log: l, databases: map[int]bool{}, commands: map[string]bool{}}
	p.cache.full = l.Storage == nil // local files need no copy
	var reached bool
	if tick != Latest {
		if bases, reached, err = p.basesFor(ctx, bases, last); err != nil {
			return nil, err
		}
	}
	var start int64 // of the part of the log that must have the base; times repeat after a clock was set back
	switch head, err := l.Header(ctx, max(last, 1)); {
	case err != nil && tick == Latest:
		return nil, err
	case tick == Latest:
		p.Tick, start = head.Tick, head.Start
	case err == nil && tick > head.Tick && !reached:
		return nil, fmt.Errorf("the log ends at %v", head.Tick)
	}
	var failure error
	var later string
	for i := range bases {
		b := &bases[i]
		if b.Incomplete() {
			continue
		} else if b.Tick > p.Tick {
			later = fmt.Sprintf("; the next restorable time is %v", b.Tick)
			continue
		}
		if p.From, err = l.Attach(ctx, b, last); err == nil {
			err = verify(b)
		}
		if err == nil {
			p.Base, p.To.Seq = b, last
			if err = p.check(ctx, progress); err == nil && p.To.Seq < start {
				err = errors.New("no usable base follows the last gap")
			} else if err == nil {
				if bytes := p.To.Total - p.From.Total; bytes > max(b.Bytes, largeLogBytes) {
					p.Warnings = append(p.Warnings, fmt.Sprintf("the memory check covers the base (%d MiB stored), but not the %d MiB of log after it", b.Bytes>>20, bytes>>20))
				}
				return p, nil
			}
			p.Close()
			failure = errors.Join(failure, err)
			break
		}
		err = fmt.Errorf("base %s: %w", b.At.Path, err)
		failure, p.Warnings = cmp.Or(failure, err), append(p.Warnings, err.Error())
		if storageFailed(err) {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w%s", cmp.Or(failure, errors.New("no complete base is that old")), later)
}

func (p *Point) check(ctx context.Context, progress func(done, total Tick)) (err error) {
	p.To, err = p.read(p.log.After(ctx, p.From, p.To.Seq), p.cache.add, func(r *Record) error {
		progress(r.Tick-p.Base.Tick, p.Tick-p.Base.Tick)
		p.Records++
		p.state, p.groups, p.databases[r.DB] = cmp.Or(r.State, p.state), cmp.Or(r.KeyGroups, p.groups), true
		if r.State != nil && r.State.Indexes != nil {
			p.indexes = r.State.Indexes
		}
		if c := p.Base.contents; c != nil && r.Argv != nil {
			c.rules.follow(r, p.keyGroups(c))
		}
		if r.Flush != nil {
			p.commands["FLUSHDB"], p.commands["SCAN"] = true, true
		} else if r.Argv != nil && !p.commands[r.Argv[0]] && len(p.commands) < maxCommandNames {
			p.commands[r.Argv[0]] = true
		}
		for _, word := range databaseArguments(r.Argv) {
			if db, err := strconv.Atoi(word); err == nil {
				p.databases[db] = true
			}
		}
		for _, word := range r.Argv {
			p.largest = max(p.largest, int64(len(word)))
		}
		return nil
	})
	if _, defect := errors.AsType[*ObjectError](err); defect {
		err = fmt.Errorf("%w; the last restorable time before it is %v", err, max(p.To.Tick, p.Base.Tick))
	}
	return err
}

// Commands returns the names of the commands that a replay repeats, in lower case.
func (p *Point) Commands() (names []string) {
	for name := range p.commands {
		switch name {
		case "DEL":
			name = "UNLINK"
		case "MSET", "MSETNX":
			name = "SET"
		}
		names = append(names, strings.ToLower(name))
	}
	return names
}

// databaseArguments returns the words of a command in which a number is a database.
func databaseArguments(argv []string) []string {
	if len(argv) < 3 {
		return nil
	}
	switch argv[0] {
	case "SWAPDB":
		return argv[1:]
	case "MOVE":
		return argv[2:]
	case "COPY":
		return argv[3:]
	}
	return nil
}

// read calls done for each object that it has read completely, and returns the last one.
func (p *Point) read(objects iter.Seq2[*Object, error], done func(*Object), visit func(*Record) error) (Header, error) {
	at := p.From
	if p.Tick == p.Base.Tick {
		return at, nil
	}
	for o, err := range objects {
		if err == nil && o.Kind == Start {
			err = &GapError{at.Tick, o.Reason}
		} else if err == nil {
			err = o.Each(func(r *Record) error {
				if r.Tick <= p.Base.Tick || r.Tick > p.Tick {
					return nil
				}
				return visit(r)
			})
		}
		if err != nil {
			return at, err
		}
		done(o)
		at = o.Header
		if at.Tick >= p.Tick {
			return at, nil
		}
	}
	return at, fmt.Errorf("the log ends at %v", at.Tick)
}

// Each calls visit for the records between the base and the point.
func (p *Point) Each(ctx context.Context, visit func(*Record) error) error {
	to, err := p.read(p.After(ctx, p.log, p.From, p.To.Seq), func(*Object) {}, visit)
	if err == nil && to.Hash != p.To.Hash {
		return errors.New("the log has changed since it was verified")
	} else if IsMissing(err) && p.Base.deleted(ctx) {
		return fmt.Errorf("%w, because the archiver's --keep-for has ended for this time; choose a later one", err)
	}
	return err
}

// Update brings the contents of the base up to the point, except for the keys.
func (p *Point) Update(c *Contents) {
	c.Largest = max(c.Largest, p.largest)
	for db := range p.databases {
		c.Databases[db] = true
	}
	if p.state != nil {
		c.Shared, c.Libraries = p.state.Shared, p.state.LibrariesByName()
	}
	if p.indexes != nil {
		c.Indexes, c.SkippedIndexes = catalog.Decode(p.indexes)
	}
	c.KeyGroups = p.keyGroups(c)
}

// keyGroups returns the last key groups that the log has shown, or else those of the base.
func (p *Point) keyGroups(base *Contents) *slot.Groups {
	if p.groups != nil {
		return p.groups.Groups
	}
	return base.KeyGroups
}

// LibrariesByName returns the code of each library.
func (s *State) LibrariesByName() map[string]string {
	c := Contents{Libraries: map[string]string{}}
	for _, code := range s.Libraries {
		c.addLibrary(string(code))
	}
	return c.Libraries
}
