package replay

import (
	"slices"
	"strings"
)

// neverCreate makes a write fail if its series is missing, because only a new series takes its settings from the command.
var neverCreate = []string{"CHUNK_SIZE", "0"}

// equivalentForSeries is Modules.equivalent for time series. A new series is always copied, because the source's configuration
// gives it settings, and may give it rules.
func equivalentForSeries(argv []string) []string {
	const now = "*"
	switch name := argv[0]; name {
	case "TS.ADD", "TS.MADD": // the latter has been split into samples
		const words = 4
		if len(argv) < words || argv[2] == now {
			return nil
		}
		return slices.Concat([]string{"TS.ADD"}, argv[1:words], option(argv[words:], "ON_DUPLICATE"), neverCreate)
	case "TS.INCRBY", "TS.DECRBY":
		const words = 3
		time := option(argv[min(words, len(argv)):], "TIMESTAMP")
		if time == nil || time[1] == now { // the source has used its clock
			return nil
		}
		return slices.Concat(argv[:words], time, neverCreate)
	case "TS.ALTER", "TS.DEL":
		return argv
	}
	return nil
}

// option returns the first occurrence of a keyword with its argument, or nil.
func option(words []string, keyword string) []string {
	at := slices.IndexFunc(words, func(word string) bool { return strings.EqualFold(word, keyword) })
	if at < 0 || at+1 == len(words) {
		return nil
	}
	return words[at : at+2]
}
