// Package access tests who is admitted to a node, and what an admitted client may do.
package access

import (
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }
