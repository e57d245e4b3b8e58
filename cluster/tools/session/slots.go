package session

import (
	"strconv"

	"github.com/sextantdb/sextant/store/slot"
)

// SlotList returns the members of set in ascending order.
func SlotList(set *slot.Set) (list []slot.Slot) {
	for s, ok := set.Next(0); ok; s, ok = set.Next(int(s) + 1) {
		list = append(list, s)
	}
	return list
}

// PerSlot returns the command "CLUSTER subcommand slot args..." for each slot of set.
func PerSlot(set *slot.Set, subcommand string, args ...string) (commands [][]string) {
	for _, s := range SlotList(set) {
		commands = append(commands, append([]string{"CLUSTER", subcommand, strconv.Itoa(int(s))}, args...))
	}
	return commands
}

func AppendRanges(argv []string, ranges ...slot.Range) []string {
	for _, r := range ranges {
		argv = append(argv, strconv.Itoa(int(r.First)), strconv.Itoa(int(r.Last)))
	}
	return argv
}

// BatchSlots is the number of slots open at once, and so the most that an interrupted run leaves open.
const BatchSlots = 256
