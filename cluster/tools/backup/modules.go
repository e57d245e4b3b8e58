package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/store/rdb"
	"github.com/sextantdb/sextant/store/value"
)

// DescribeSkipped returns a warning for each entry of archive.Contents.Modules.
func DescribeSkipped(modules map[string]int64) (warnings []string) {
	for _, module := range slices.Sorted(maps.Keys(modules)) {
		if keys := modules[module]; keys > 0 {
			warnings = append(warnings, fmt.Sprintf("%d keys of module type %q are skipped", keys, module))
		} else if module == "ft_index0" {
			warnings = append(warnings, `search indexes or their synonyms are skipped, because the data of "ft_index0" has an unknown format or is too large`)
		} else if module == "scdtype00" {
			warnings = append(warnings, `search dictionaries are skipped, because the data of "scdtype00" has an unknown format or is too large`)
		} else {
			warnings = append(warnings, fmt.Sprintf("the auxiliary data of module type %q is skipped", module))
		}
	}
	return warnings
}

// IsCoreType reports whether a reply to TYPE names something that --skip-module-keys does not leave out: a supported type, a type
// that is built into the source, or a missing key.
func IsCoreType(name string) bool {
	const moduleNameBytes = 9 // no built-in type has a name of that length
	_, supported := value.ParseType([]byte(name))
	return supported || len(name) != moduleNameBytes
}

// ModuleAdvice names the flag that gets past err, if there is one. The text ends with a space.
func ModuleAdvice(err error) string {
	if errors.Is(err, rdb.ErrModuleValue) {
		return "Add --skip-module-keys to leave out the keys of modules. "
	}
	return ""
}
