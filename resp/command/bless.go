package command

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/store/value"
)

// BlessScanCount checks the words that follow the cursor of BLESS SCAN, and returns its COUNT. REQUIRES: the arity is valid.
func BlessScanCount(argv [][]byte) (int64, resp.Error) {
	const defaultCount = 1024
	switch {
	case !Is(argv[3], "NO-EVICT"):
		return 0, resp.ErrSyntax
	case len(argv) == 4:
		return defaultCount, ""
	case len(argv) != 6 || !Is(argv[4], "COUNT"):
		return 0, resp.ErrSyntax
	}
	count, ok := value.ParseInt(argv[5])
	if !ok {
		return 0, resp.ErrNotInteger
	} else if count < 1 {
		return 0, resp.ErrRange(1, math.MaxInt64)
	}
	return count, ""
}
