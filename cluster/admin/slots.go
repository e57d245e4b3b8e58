package admin

import (
	"strconv"

	"github.com/sextantdb/sextant/store/slot"
)

// slotList returns the members of set in ascending order.
func slotList(set *slot.Set) (list []slot.Slot) {
	for s, ok := set.Next(0); ok; s, ok = set.Next(int(s) + 1) {
		list = append(list, s)
	}
	return list
}

// perSlot returns the command "CLUSTER subcommand slot args..." for each slot of set.
func perSlot(set *slot.Set, subcommand string, args ...string) (commands [][]string) {
	for _, s := range slotList(set) {
		commands = append(commands, append([]string{"CLUSTER", subcommand, strconv.Itoa(int(s))}, args...))
	}
	return commands
}

func appendRanges(argv []string, ranges ...slot.Range) []string {
	for _, r := range ranges {
		argv = append(argv, strconv.Itoa(int(r.First)), strconv.Itoa(int(r.Last)))
	}
	return argv
}
