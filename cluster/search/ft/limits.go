package ft

import (
	"time"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/slot"
)

// The limits of definitions, documents and queries.
const (
	MaxDefinitionBytes = 64 << 10
	MaxFields          = 1024
	MaxDimensions      = 32768
	MaxDocumentBytes   = 16 << 20 // of the indexed fields; a larger document is an indexing failure

	MaxRequestBytes = 4 << 20   // all arguments; also the sum of all uses of parameters
	MaxQueryBytes   = 256 << 10 // the query string
	MaxQueryDepth   = 128
	MaxQueryTerms   = 16384     // terms and operators
	MaxPatternBytes = 256       // of a fuzzy or wildcard term
	MaxExpansions   = 16384     // distinct terms that a query's patterns match on one node
	MaxColumns      = 1024      // loaded and computed properties; also the steps of a pipeline
	MaxResults      = 1_000_000 // offset plus count of FT.SEARCH, and the k of KNN
	MaxResultBytes  = 256 << 20 // the memory of one query on one node
	MaxStringBytes  = 1 << 20   // of a result of format, timefmt or split
)

// ErrTimeout ends a query at its deadline.
const ErrTimeout resp.Error = "Timeout limit was reached"

// ErrResultSize ends a query that needs more than MaxResultBytes.
var ErrResultSize = errLimit("the query's memory in bytes", MaxResultBytes)

// Unsupported refuses a feature of RediSearch by name.
func Unsupported(name string) resp.Error { return resp.Errorf("ERR %.64s is not supported", name) }

func errLimit(what string, limit int) resp.Error {
	return resp.Errorf("ERR %s exceeds the limit of %d", what, limit)
}

// failure keeps the first error of an operation, whose later steps then do nothing.
type failure struct{ err error }

func (f *failure) fail(err error) {
	if f.err == nil && err != nil {
		f.err = resp.Errorf("%s", err)
	}
}

// Scope is the part of a node's data that a query covers, and the resources that it may use.
type Scope struct {
	Slots    *slot.Set // nil for all
	Now      int64     // in Unix milliseconds, for expiry
	Deadline time.Time // zero for none
	// Done, if set, ends the query like the deadline when it is closed.
	Done <-chan struct{}
	// Admit, if set, is called once for each document in Slots, and excludes it by returning false. It may keep the key.
	Admit func(key []byte) bool
	// Single makes Run return each match separately, so that Merge can drop the second copy of a key that is migrating.
	Single bool
	// OnLoop makes the query fail with ErrTimeout instead of waiting for the writer of a vector index.
	OnLoop bool
	// Load calls read under the key's lock if the key exists. No lock of the index is held meanwhile.
	Load func(key []byte, read func(Source))
	// Reserve, if set, is called as the query's memory grows. The caller releases the sum when it has discarded the result.
	Reserve func(bytes int64) error
}

// meter enforces the deadline and the memory limit of one query.
type meter struct {
	Scope
	failure
	untilClock     int // steps
	held, reserved int
}

// spend counts steps of a few nanoseconds each, and returns the query's error.
func (m *meter) spend(steps int) error {
	m.untilClock -= steps
	if m.untilClock < 0 {
		m.untilClock = 1 << 15
		if !m.Deadline.IsZero() && time.Now().After(m.Deadline) {
			m.fail(ErrTimeout)
		}
		select {
		case <-m.Done:
			m.fail(ErrTimeout)
		default:
		}
	}
	return m.err
}

// hold counts memory, or releases it if n is negative.
func (m *meter) hold(n int) {
	const step = 64 << 10
	m.held += n
	switch {
	case m.held > MaxResultBytes:
		m.fail(ErrResultSize)
	case m.held > m.reserved+step:
		m.reserve()
	}
}

// reserve passes the memory that hold has not reported yet to Scope.Reserve.
func (m *meter) reserve() {
	if m.held > m.reserved && m.Reserve != nil && m.err == nil {
		m.fail(m.Reserve(int64(m.held - m.reserved)))
		m.reserved = m.held
	}
}

// mapEntryBytes estimates the memory of an entry of a map with string keys, without the key's bytes.
const mapEntryBytes = 48
