// Package refusal has the table of the error codes that a failover, a load or a slot move causes. It does not know how long a caller
// retries.
package refusal

// Set is a set of error codes.
type Set uint8

// The sets.
const (
	Login   Set = 1 << iota // an endpoint link repeats its login
	Step                    // a transaction across shards repeats its step
	Query                   // a search asks a shard again
	Record                  // a tool repeats its request to the shared state
	Routing                 // the code sends a client elsewhere, so the endpoint does not pass it on
)

var sets = map[string]Set{
	"MOVED":       Query | Routing,
	"ASK":         Query | Routing,
	"TRYAGAIN":    Login | Step | Query | Record | Routing,
	"LOADING":     Login | Step | Query | Record,
	"BUSY":        Login,
	"READONLY":    Step | Routing,
	"MASTERDOWN":  Step,
	"CLUSTERDOWN": Query | Record,
	"INDOUBT":     Record,
}

// Has reports whether the set has an error code.
func (s Set) Has(code string) bool { return sets[code]&s != 0 }
