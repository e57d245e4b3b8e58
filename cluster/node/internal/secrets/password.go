package secrets

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// maxPasswords bounds a History.
const maxPasswords = 8

type password struct {
	text           []byte
	exact, trimmed [sha256.Size]byte // hashes with and without a final line break
	replaced       time.Time         // zero for the current password
}

// History holds the recent contents of a password file, newest first. One goroutine calls Add, and any may call Aliases.
type History struct{ passwords atomic.Pointer[[]password] }

// Add makes text the current password.
func (h *History) Add(text string, now time.Time) {
	next := []password{{text: []byte(text), exact: sha256.Sum256([]byte(text)), trimmed: sha256.Sum256([]byte(strings.TrimRight(text, "\r\n")))}}
	if old := h.passwords.Load(); old != nil {
		next = append(next, (*old)[:min(len(*old), maxPasswords-1)]...)
		next[1].replaced = now
	}
	h.passwords.Store(&next)
}

// Aliases returns all valid passwords if given is one of them. A login succeeds if the user has any of these, so a password that
// an operator sets in another way ends the overlap. REQUIRES: Add has been called.
func (h *History) Aliases(given []byte, now time.Time, overlap time.Duration) (valid [][]byte) {
	hash, matches := sha256.Sum256(given), false
	for _, p := range *h.passwords.Load() {
		if p.replaced.IsZero() || now.Sub(p.replaced) < overlap {
			valid, matches = append(valid, p.text), matches || hash == p.exact || hash == p.trimmed
		}
	}
	if !matches {
		return nil
	}
	return valid
}

// WithPassword returns an ACL file in which the default user has only the given password. Without it, a file that omits that
// user would turn authentication off.
func WithPassword(aclFile, password string) string {
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(aclFile), "\n")
	i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(strings.Trim(line, " \t")+" ", "user default ") })
	if i < 0 {
		i, lines = len(lines), append(lines, "user default on ~* &* +@all")
	}
	lines[i] = fmt.Sprintf("%s resetpass #%x", strings.Trim(lines[i], " \t"), sha256.Sum256([]byte(password)))
	return strings.Join(lines, "\n")
}
