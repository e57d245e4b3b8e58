package readme

import (
	"testing"

	"github.com/sextantdb/sextant/integration/proc"
)

func TestMain(m *testing.M) { proc.Main(m) }
