// Package secrets reloads the files that hold a node's password and ACL users, and keeps a replaced password valid for a time.
// It does not know how the node applies them.
package secrets

import "sync/atomic"

// File applies the contents of a file when they change. One goroutine calls Poll.
type File struct {
	Directive string
	Read      func() (string, error)
	Apply     func(contents string) error

	seen, applied *string // owned by the caller of Poll; nil if unknown
	problem       atomic.Pointer[string]
}

// Loaded records the contents that are in effect at startup.
func (f *File) Loaded(contents string) { f.seen, f.applied = &contents, &contents }

// Poll reports whether it has applied the file. It waits until two polls agree, because the file may be partly written. After a
// failure, it applies the file even if the contents are the earlier ones.
func (f *File) Poll() bool {
	contents, err := f.Read()
	if err == nil {
		stable := f.seen != nil && *f.seen == contents
		f.seen = &contents
		if !stable || f.applied != nil && *f.applied == contents {
			return false
		}
		err = f.Apply(contents)
	}
	if err != nil {
		f.applied = nil
		f.problem.Store(new(err.Error()))
		return false
	}
	f.applied = &contents
	f.problem.Store(nil)
	return true
}

// Problem says why the file is not in effect, or is empty. Any goroutine may call it.
func (f *File) Problem() string {
	if p := f.problem.Load(); p != nil {
		return *p
	}
	return ""
}
