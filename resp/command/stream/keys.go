package stream

import "github.com/sextantdb/sextant/resp/command"

// readGroupKeys finds the keys where readCall.parse does. A search for the keyword is not enough, because a group or a consumer
// can be named STREAMS. The arguments of all other options are numbers.
func readGroupKeys(access command.Access) []command.KeySpec {
	spec := command.After("STREAMS", 4, -1, 1, 2, access)
	spec.Rule = func(argv [][]byte, refs []command.KeyRef) ([]command.KeyRef, bool) {
		at := 1
		for ; at < len(argv) && !command.Is(argv[at], "STREAMS"); at++ {
			if command.Is(argv[at], "GROUP") {
				at += 2
			}
		}
		for i := range (len(argv) - at - 1) / 2 {
			refs = append(refs, command.KeyRef{Index: at + 1 + i, Access: access})
		}
		return refs, true
	}
	return []command.KeySpec{spec}
}
