// Package stat holds the numbers a node tells about itself. A number is registered once,
// with its section, name, kind and help, by the package that counts it; INFO and the
// /metrics page are two renderings of the same registry. Any package may use it; it knows
// none of them.
//
// # Concurrency
//
// Sections and fields are registered while the node is being built, before it serves; from
// then on a Registry is immutable. Counters and gauges may be changed and everything may be
// read from any goroutine at any time.
package stat

import (
	"math"
	"slices"
	"strings"
	"sync/atomic"
)

// Kind says how a number behaves over time; /metrics prints it as the TYPE of the metric.
type Kind uint8

const (
	// Text is shown by INFO only.
	Text Kind = iota
	// Gauge goes up and down.
	Gauge
	// Count only goes up, except at CONFIG RESETSTAT.
	Count
)

// Counter is a number that only goes up until it is reset. The zero value is ready.
type Counter struct{ n atomic.Int64 }

func (c *Counter) Add(n int64) { c.n.Add(n) }
func (c *Counter) Inc()        { c.n.Add(1) }
func (c *Counter) Load() int64 { return c.n.Load() }

// Reset sets the counter to zero (CONFIG RESETSTAT).
func (c *Counter) Reset() { c.n.Store(0) }

// Level is a number that goes up and down. The zero value is ready.
type Level struct{ n atomic.Int64 }

func (g *Level) Add(n int64) { g.n.Add(n) }
func (g *Level) Set(n int64) { g.n.Store(n) }
func (g *Level) Load() int64 { return g.n.Load() }
func (g *Level) Max(n int64) {
	for {
		old := g.n.Load()
		if n <= old || g.n.CompareAndSwap(old, n) {
			return
		}
	}
}

// Registry is an ordered list of sections. INFO prints sections and fields in the order in
// which they were registered, because old tools take the first substring that matches.
type Registry struct {
	sections []*Section // immutable once the node serves
}

// Section is one "# Title" block of INFO.
type Section struct {
	name, title string
	set         Set
	fields      []field // immutable once the node serves
	resets      []func()
	measure     func(done func()) // see Measured
}

// Set says with which INFO argument a section is printed besides its own name.
type Set uint8

const (
	// Default sections appear in a bare INFO, in "all" and in "everything".
	Default Set = iota
	// All sections appear in "all" and "everything".
	All
	// Everything sections appear in "everything" only.
	Everything
	// Asked sections appear only when they are asked for by name.
	Asked
)

type field struct {
	name, help string
	prefix     string // the name and a colon
	line       string // the whole line, if the value is constant
	kind       Kind
	append     func(dst []byte, r rendering) []byte // appends the value, if there is a single one
	rows       func(emit func(name, value string))
	label      string // of the numbers that each emits; see Labelled
	each       func(emit func(label string, value float64))
}

func (f *field) read(r rendering) string { return string(f.append(nil, r)) }

// Measured says that the section's numbers take too long to be looked up when asked for: measure does it on
// another goroutine and calls done, and until then the section shows what was measured last. It must not block.
func (s *Section) Measured(measure func(done func())) { s.measure = measure }

// Measures reports whether the INFO arguments name a section that is Measured.
func (r *Registry) Measures(args ...string) bool { return len(r.measured(args)) > 0 }

func (r *Registry) measured(args []string) (all []func(done func())) {
	want := wanted(args)
	for _, s := range r.sections {
		if s.measure != nil && want(s) {
			all = append(all, s.measure)
		}
	}
	return all
}

// Measure measures these sections and calls done, on any goroutine. REQUIRES: Measures.
func (r *Registry) Measure(done func(), args ...string) {
	all := r.measured(args)
	left := new(atomic.Int64)
	left.Store(int64(len(all)))
	for _, measure := range all {
		measure(func() {
			if left.Add(-1) == 0 {
				done()
			}
		})
	}
}

// Section adds a section, or returns the one that has this name already.
func (r *Registry) Section(name, title string, set Set) *Section {
	for _, s := range r.sections {
		if s.name == name {
			return s
		}
	}
	s := &Section{name: name, title: title, set: set}
	r.sections = append(r.sections, s)
	return s
}

// Counted registers a counter that lives elsewhere, or the sum of several. CONFIG RESETSTAT resets it.
func (s *Section) Counted(name, help string, parts ...*Counter) {
	s.Int(name, help, Count, func() (n int64) {
		for _, c := range parts {
			n += c.Load()
		}
		return n
	})
	for _, c := range parts {
		s.resets = append(s.resets, c.Reset)
	}
}

// Int registers a number that is computed when asked for. read must be safe to call from
// any goroutine.
func (s *Section) Int(name, help string, kind Kind, read func() int64) {
	s.add(field{name: name, help: help, kind: kind, append: func(dst []byte, _ rendering) []byte { return appendInt(dst, read()) }})
}

// Float registers a number printed with prec digits after the point.
func (s *Section) Float(name, help string, kind Kind, prec int, read func() float64) {
	s.float(name, help, kind, prec, func(rendering) float64 { return read() })
}

func (s *Section) float(name, help string, kind Kind, prec int, read func(rendering) float64) {
	s.add(field{name: name, help: help, kind: kind, append: func(dst []byte, r rendering) []byte {
		f := read(r)
		if math.IsNaN(f) || math.IsInf(f, 0) {
			f = 0
		}
		return AppendFixed(dst, f, prec)
	}})
}

// Text registers a field that INFO shows and /metrics leaves out.
func (s *Section) Text(name, help string, read func() string) {
	s.add(field{name: name, help: help, kind: Text, append: func(dst []byte, _ rendering) []byte { return append(dst, read()...) }})
}

// Constant is Text for a value that never changes.
func (s *Section) Constant(name, value string) {
	s.Text(name, "", func() string { return value })
	f := &s.fields[len(s.fields)-1]
	f.line = string(endLine([]byte(f.prefix+value), 0))
}

// rendering is what has been looked up for one rendering, by Sample. There are few, and the last is usually the one wanted.
type rendering = *[]taken

// taken is the take of a Sample[T] and its *T.
type taken struct{ sample, value any }

// Sample is numbers of a section that are looked up together, once a rendering: for what costs
// more than a few loads.
type Sample[T any] struct {
	s    *Section
	take *func() T // its address identifies the Sample in a rendering
}

// Sampled makes a Sample. take must be safe to call from any goroutine.
func Sampled[T any](s *Section, take func() T) *Sample[T] { return &Sample[T]{s, &take} }

// In returns a Sample that registers its fields in another section, and is looked up together with p.
func (p *Sample[T]) In(s *Section) *Sample[T] { return &Sample[T]{s, p.take} }

func (p *Sample[T]) in(r rendering) *T {
	for _, t := range slices.Backward(*r) {
		if sample, _ := t.sample.(*func() T); sample == p.take {
			return t.value.(*T)
		}
	}
	v := (*p.take)()
	*r = append(*r, taken{p.take, &v})
	return &v
}

// Int, Float and Text are Section's, of a number of the Sample.
func (p *Sample[T]) Int(name, help string, kind Kind, of func(T) int64) {
	p.s.add(field{name: name, help: help, kind: kind, append: func(dst []byte, r rendering) []byte { return appendInt(dst, of(*p.in(r))) }})
}

func (p *Sample[T]) Float(name, help string, kind Kind, prec int, of func(T) float64) {
	p.s.float(name, help, kind, prec, func(r rendering) float64 { return of(*p.in(r)) })
}

func (p *Sample[T]) Text(name, help string, of func(T) string) {
	p.s.add(field{name: name, help: help, kind: Text, append: func(dst []byte, r rendering) []byte { return append(dst, of(*p.in(r))...) }})
}

// Rows registers lines whose names are known only when asked for, such as slave0:... or
// cmdstat_get:.... They are printed where they were registered.
func (s *Section) Rows(help string, rows func(emit func(name, value string))) {
	s.add(field{help: help, kind: Text, rows: rows})
}

// Labelled registers numbers of one kind that differ in a label, such as the calls of every command. /metrics shows them; INFO has
// rows of its own for them.
func (s *Section) Labelled(name, help string, kind Kind, label string, each func(emit func(label string, value float64))) {
	s.add(field{name: name, help: help, kind: kind, label: label, each: each})
}

// OnReset registers what CONFIG RESETSTAT must do besides resetting the counters.
func (s *Section) OnReset(f func()) { s.resets = append(s.resets, f) }

func (s *Section) add(f field) {
	for _, have := range s.fields {
		if f.name != "" && have.name == f.name {
			panic("stat: field " + f.name + " registered twice in section " + s.name)
		}
	}
	f.prefix = f.name + ":"
	s.fields = append(s.fields, f)
}

// Reset does what CONFIG RESETSTAT asks of every section.
func (r *Registry) Reset() {
	for _, s := range r.sections {
		for _, f := range s.resets {
			f()
		}
	}
}

// Info renders the sections that the INFO arguments name, in registry order: none or
// "default" for the default ones, "all", "everything", or section names, without regard
// to case. Unknown names render nothing. Every line ends in \r\n.
func (r *Registry) Info(args ...string) []byte { return r.AppendInfo([]byte{}, args...) }

// AppendInfo appends what Info returns to dst.
func (r *Registry) AppendInfo(dst []byte, args ...string) []byte {
	looked := make([]taken, 0, 16)
	start, want, samples := len(dst), wanted(args), &looked
	emit := func(name, value string) {
		dst = endLine(append(append(append(dst, name...), ':'), value...), len(dst))
	}
	for _, s := range r.sections {
		if !want(s) {
			continue
		}
		if len(dst) > start {
			dst = append(dst, "\r\n"...)
		}
		dst = append(append(append(dst, "# "...), s.title...), "\r\n"...)
		for i := range s.fields {
			switch f := &s.fields[i]; {
			case f.line != "":
				dst = append(dst, f.line...)
			case f.rows != nil:
				f.rows(emit)
			case f.append != nil && f.kind != Text: // a number has no line break
				dst = append(f.append(append(dst, f.prefix...), samples), "\r\n"...)
			case f.append != nil:
				dst = append(dst, f.prefix...)
				dst = endLine(f.append(dst, samples), len(dst))
			}
		}
	}
	return dst
}

// endLine terminates a line of INFO. It replaces line breaks in dst[from:], so that user text cannot start another line.
func endLine(dst []byte, from int) []byte {
	for i, c := range dst[from:] {
		if c <= '\r' && (c == '\r' || c == '\n') {
			dst[from+i] = ' '
		}
	}
	return append(dst, "\r\n"...)
}

// wanted is which sections the INFO arguments name.
func wanted(args []string) func(*Section) bool {
	if len(args) == 0 {
		return func(s *Section) bool { return s.set == Default }
	}
	return func(s *Section) bool {
		for _, a := range args {
			switch a = strings.ToLower(a); {
			case a == s.name, a == "everything" && s.set <= Everything, a == "all" && s.set <= All, a == "default" && s.set == Default:
				return true
			}
		}
		return false
	}
}

// Value returns what INFO would print for one registered field, for tests and tools.
func (r *Registry) Value(name string) (string, bool) {
	for _, s := range r.sections {
		for _, f := range s.fields {
			if f.name == name && f.append != nil {
				return f.read(new([]taken)), true
			}
		}
	}
	return "", false
}
