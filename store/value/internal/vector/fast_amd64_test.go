//go:build !portable

package vector

import "testing"

func TestWithoutAVX512(t *testing.T) {
	defer func(had bool) { hasAVX512 = had }(hasAVX512)
	hasAVX512 = false
	TestCount(t)
	TestPackAndUnpack(t)
}
