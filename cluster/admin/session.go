package admin

import (
	"context"

	"github.com/sextantdb/sextant/cluster/tools/manage"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// DefaultPort is the port of a URL that names none.
const DefaultPort = session.DefaultPort

// Target is a node address together with the connection settings of its URL.
type Target = session.Target

// ParseTarget parses redis[s]://[[user:]password@]host[:port][/0]. It returns other text unchanged
// as the address. Its errors never quote the input, which may contain a password.
func ParseTarget(text string) (t Target, err error) {
	return session.ParseTarget(text)
}

// Options say how to connect to the nodes and where to report progress.
type Options = session.Options

// Node describes a cluster member in a result.
type Node = session.Node

// Error is a failure together with the operator's next step.
type Error = session.Error

// Errorf returns an *Error with a formatted message.
func Errorf(advice, format string, args ...any) error {
	return session.Errorf(advice, format, args...)
}

// Storage holds the files of backups, for example in a bucket.
type Storage = session.Storage

// Codec compresses and encrypts the files of backups.
type Codec = session.Codec

// Check reports the health and the members of the cluster that the node at addr belongs to.
func Check(ctx context.Context, opts Options, addr string) (*manage.Report, []Node, error) {
	return session.Check(ctx, opts, addr)
}

// MigrationStatus is a slot migration in progress.
type MigrationStatus = session.MigrationStatus

// PasswordCandidates returns the passwords to try for a password file: its whole contents, and then those without a final line break.
func PasswordCandidates(contents string) []string { return session.PasswordCandidates(contents) }
