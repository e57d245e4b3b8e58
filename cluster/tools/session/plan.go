package session

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/cluster/textfile"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/resp/client"
)

// Options say how to connect to the nodes and where to report progress.
type Options struct {
	User, Password string
	TLS            *tls.Config // nil: plain TCP
	// Names, if set, are those that TLS accepts. The session adds each node that it discovers.
	Names *client.Names
	// PasswordFile, if set, is read at each login, so that a running command follows a rotation. Password applies if that fails.
	PasswordFile string
	// MembersFile, if set, is where an archiver or a follower keeps the addresses of its cluster, so that it can start again after
	// its entry node has been replaced.
	MembersFile string
	// Progress, if set, is called on the caller's goroutine while a phase runs. Calls may repeat.
	Progress func(phase string, done, total int)
	// UndoSaved, if set, is called on the caller's goroutine before a restore or an import changes the cluster of the node at entry.
	// dir holds a backup of its data, which remains if the process is killed.
	UndoSaved func(entry, dir string)
	// SkipModuleKeys leaves out the keys of module types in a backup or in the source of an import, instead of failing.
	SkipModuleKeys bool
	// Storage and Codec apply to the path of a backup. If nil, backups are plain files on the local file system.
	Storage archive.Storage
	Codec   archive.Codec
}

// passwords returns those to try, in order, for a new login.
func (o *Options) passwords() []string {
	if o.PasswordFile == "" {
		return []string{o.Password}
	}
	contents, _ := textfile.Read(o.PasswordFile)
	return PasswordCandidates(cmp.Or(contents, o.Password))
}

// Plan is a change that has been checked but not yet made. It holds no connections.
type Plan[R any] struct {
	// Warnings are the risks and limitations that the operator should see first.
	Warnings []string
	// Steps describe the change. There are none if there is nothing to do.
	Steps []string
	// Question asks for confirmation, and states the main effect. It is empty if the steps have no such summary.
	Question string

	Session *Session
	Run     func(context.Context) (R, error)
}

// Apply makes the change and waits until the nodes agree on it. Call it at most once.
func (p *Plan[R]) Apply(ctx context.Context) (R, error) {
	defer p.Session.Disconnect()
	return p.Run(ctx)
}

func (p *Plan[R]) Stepf(format string, args ...any) {
	p.Steps = append(p.Steps, fmt.Sprintf(format, args...))
}

func (p *Plan[R]) Warnf(format string, args ...any) {
	p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
}

// Askf sets the Question.
func (p *Plan[R]) Askf(format string, args ...any) { p.Question = fmt.Sprintf(format, args...) }

// Node describes a cluster member in a result.
type Node struct {
	Addr    string `json:"addr"`
	ID      string `json:"id"`
	Role    string `json:"role"`              // "primary" or "replica"
	Slots   string `json:"slots,omitempty"`   // ranges
	Primary string `json:"primary,omitempty"` // the address of a replica's primary
	Zone    string `json:"zone,omitempty"`
	Witness bool   `json:"witness,omitempty"` // a primary that only votes

	Hostname string `json:"hostname,omitempty"` // cluster-announce-hostname

	// SlotSummary is Slots, abbreviated if there are many ranges.
	SlotSummary string `json:"-"`
}

// Error is a failure together with the operator's next step.
type Error struct {
	Message string `json:"error"`
	Advice  string `json:"advice,omitempty"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error with a formatted message.
func Errorf(advice, format string, args ...any) error {
	return &Error{Message: fmt.Sprintf(format, args...), Advice: advice}
}

// PasswordCandidates returns the whole contents of a password file, which a node's requirepass-file means, and then the contents without
// the final line break that echo and editors add.
func PasswordCandidates(contents string) []string {
	line, cut := strings.CutSuffix(contents, "\n")
	line = strings.TrimSuffix(line, "\r")
	if !cut || line == "" {
		return []string{contents}
	}
	return []string{contents, line}
}
