//go:build !linux || arenacheck || race

package arena

import "unsafe"

// Remaps reports whether Shared.Remap can succeed in this build.
const Remaps = false

// Remap returns nil: this build cannot grow a block without copying it.
func (s *Shared) Remap(unsafe.Pointer, int, int) unsafe.Pointer { return nil }
