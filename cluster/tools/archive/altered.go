package archive

import (
	"fmt"

	"github.com/sextantdb/sextant/store/rdb"
)

// maxAlteredKeys bounds the keys that AlteredKeys names.
const maxAlteredKeys = 1_000_000

// AlteredKeys collects the keys that Sextant cannot represent exactly.
type AlteredKeys struct {
	lines   []string
	unnamed int
}

func (a *AlteredKeys) add(rec *rdb.Record) {
	switch {
	case rec.Altered == "":
	case len(a.lines) == maxAlteredKeys:
		a.unnamed++
	default:
		a.lines = append(a.lines, fmt.Sprintf("key %q in database %d is not restored exactly: %s", rec.Key, rec.DB, rec.Altered))
	}
}

// Warnings returns a line for each key.
func (a *AlteredKeys) Warnings() []string {
	if a.unnamed > 0 {
		return append(a.lines, fmt.Sprintf("%d more keys are not restored exactly", a.unnamed))
	}
	return a.lines
}
