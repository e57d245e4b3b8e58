//go:build !linux

package container

import "errors"

func probeUser(int) error  { return errors.ErrUnsupported }
func borrowUser(int) error { return errors.ErrUnsupported }
func restoreRoot() error   { return errors.ErrUnsupported }
func switchUser(int) error { return errors.ErrUnsupported }
