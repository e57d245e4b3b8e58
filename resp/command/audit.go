package command

// Audit says how the audit log records a command. With the zero value, the kind follows from the flags. A record then shows the keywords
// of an administrative command, and the keys or channels of any other.
type Audit struct {
	Kind AuditKind
	// Actions replaces Kind for the calls of a subcommand whose first argument, in upper case, is listed.
	Actions map[string]AuditKind
	// Objects describes the arguments in order. The last element applies to all that remain.
	Objects []AuditObject
	// IsOption is required for AuditOptions. The name is in lower case.
	IsOption func(name string) bool
	// Probe has the arguments with which a tool tests its permission for the command. That call must fail without an effect.
	Probe []string
	// Tool returns the name of the tool that a call announces, or "". The results must be from a small fixed set.
	Tool func(argv [][]byte) string
}

// AuditKind says for whom a call is recorded, and how often.
type AuditKind uint8

// The kinds of calls.
const (
	AuditByFlags  AuditKind = iota
	AuditOrdinary           // only for the users in audit-users
	AuditChange             // before it runs, and again with its outcome
	AuditRoutine            // a step that tools and other servers repeat, so equal ones are counted
)

// AuditObject says what a record may show of an argument. A client can put a password anywhere by mistake, so a record shows an
// argument only if it has the place of a name, or if its form proves what it is.
type AuditObject uint8

// The kinds of arguments.
const (
	AuditNothing     AuditObject = iota
	AuditKeywords                // the tokens of the grammar
	AuditIdentifiers             // keywords, numbers, node IDs, addresses, and the names after USER and TO
	AuditNames                   // of indexes, key groups and the like
	AuditHosts                   // host names and addresses
	AuditUsers                   // user names
	AuditRules                   // ACL rules, without passwords
	AuditDirectives              // directive names
	AuditAssignments             // pairs of a directive and a value, of which only the directive appears
	AuditOptions                 // keywords, and the names that Audit.IsOption accepts
	AuditSharedItems             // triples of the kind, the name and the value of a shared item
	AuditLibrary                 // keywords, and then a function library, of which only the name appears
)

// Shows returns an Audit that has only Objects.
func Shows(objects ...AuditObject) Audit { return Audit{Objects: objects} }
