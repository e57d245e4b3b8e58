package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
)

// ReplaceFile replaces a file atomically and durably, preserving its mode. A new file gets mode 0600
// because it may contain passwords.
func ReplaceFile(path, text string) (err error) {
	mode := os.FileMode(0o600)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
	}
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(f.Name()) // what matters is the first error
		}
	}()
	_, err = f.WriteString(text)
	if err == nil {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = f.Sync()
	}
	if closed := f.Close(); err == nil {
		err = closed
	}
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	err = dir.Sync()
	if closed := dir.Close(); err == nil {
		err = closed
	}
	return err
}

// Strerror strips the operation and path from err and capitalizes it, like strerror(3).
func Strerror(err error) error {
	var path *os.PathError
	if errors.As(err, &path) {
		err = path.Err
	}
	s := err.Error()
	return errors.New(strings.ToUpper(s[:1]) + s[1:])
}
