package command

// Scope says how a WholeDB command can run with fewer locks outside transactions and scripts.
type Scope uint8

const (
	ScopeAll       Scope = iota // it needs every stripe
	ScopeSlot                   // it reads the slot that argv[2] names
	ScopeCursor                 // it calls Txn.Scan with the cursor in argv[1], or from the slot by which it is routed
	ScopeKeyCount               // it calls Txn.VisibleKeys
	ScopeRandomKey              // it calls Txn.RandomKey
)

// DefaultScanCount is the COUNT of a SCAN call that has none.
const DefaultScanCount = 10
