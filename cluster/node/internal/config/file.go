package config

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"

	"github.com/sextantdb/sextant/cluster/atomicfile"
	"github.com/sextantdb/sextant/store/disk"
)

// ReplaceFile replaces a file atomically and durably, preserving its mode. A new file gets mode 0600
// because it may contain passwords.
func ReplaceFile(path, text string) error {
	mode := os.FileMode(0o600)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
	}
	target := atomicfile.Target{FS: disk.OS{}, Path: path, Temp: fmt.Sprintf("%s.%d", path, rand.Uint32())}
	return atomicfile.Write(target, atomicfile.CreatePrivate, func(f *os.File) error {
		if _, err := f.WriteString(text); err != nil {
			return err
		}
		return f.Chmod(mode)
	})
}

// Strerror strips the operation and path from err and capitalizes it, like strerror(3). The result still wraps err.
func Strerror(err error) error {
	cause := err
	if path, ok := errors.AsType[*os.PathError](err); ok {
		err = path.Err
	}
	s := err.Error()
	return &rewordedError{strings.ToUpper(s[:1]) + s[1:], cause}
}

type rewordedError struct {
	text  string
	cause error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }
