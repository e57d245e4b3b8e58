package admin

import (
	"fmt"

	"github.com/sextantdb/sextant/store"
)

// MEMORY DOCTOR mentions compression if the data has adviceMinBytes, and would shrink by adviceMinPercent.
const adviceMinBytes, adviceMinPercent = 5 << 20, 10

// compressionAdvice returns the paragraph of MEMORY DOCTOR that estimates the gain from value-compression, or "".
func compressionAdvice(s *store.Store) string {
	used := s.UsedBytes()
	if s.Compresses() || used < adviceMinBytes {
		return ""
	}
	saved := s.EstimateCompression()
	if 100*saved < adviceMinPercent*used {
		return ""
	}
	return fmt.Sprintf("\nA sample of the keys suggests that value-compression would save about %d MB, or %d%% of the data.\n", saved>>20, 100*saved/used)
}
