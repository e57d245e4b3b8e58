package admin

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/resp/observe"
)

func (f *family) commandlogEntry() command.Command {
	const (
		since = "8.1.0"
		flags = command.Admin | always
		kind  = "(type=SLOW|LARGE-REQUEST|LARGE-REPLY)"
	)
	return container("COMMANDLOG", since, "the logs of slow and large commands",
		command.Command{
			Name: "GET", Since: since, Arity: 4, Flags: flags, Args: "count:int " + kind, Reply: "[[int, int, int, [bulk...], bulk, bulk]...]",
			Dist: dist.Spec{Place: dist.Primaries, Merge: dist.Newest, Traits: dist.Reports},
			Tips: []string{"request_policy:all_nodes", "nondeterministic_output"}, Run: f.commandlogGet,
			Doc: doc("Returns the newest entries of a command log.", "O(n) for n entries returned"),
		},
		help(since, 0,
			"GET <count> (SLOW|LARGE-REQUEST|LARGE-REPLY)",
			"    Return the newest <count> entries, or all for -1. An entry holds an id, the time,",
			"    microseconds or bytes, the arguments, and the client's address and name.",
			"LEN (SLOW|LARGE-REQUEST|LARGE-REPLY)",
			"    Return the number of entries.",
			"RESET (SLOW|LARGE-REQUEST|LARGE-REPLY)",
			"    Delete all entries."),
		command.Command{
			Name: "LEN", Since: since, Arity: 3, Flags: flags, Args: kind, Reply: "int",
			Dist: dist.Spec{Place: dist.Primaries, Merge: dist.Sum, Traits: dist.Reports},
			Tips: []string{"request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"}, Run: f.commandlogLen,
			Doc: doc("Returns the number of entries in a command log.", "O(1)"),
		},
		command.Command{
			Name: "RESET", Since: since, Arity: 3, Flags: flags, Args: kind, Reply: "OK", Tips: everyNode, Run: f.commandlogReset,
			Dist: dist.Spec{Place: dist.Primaries},
			Doc:  doc("Deletes all entries of a command log.", "O(n) for n entries"),
		},
	)
}

// namedLog returns the log that the last argument names, or fails the call and returns nil.
func (f *family) namedLog(c *command.Ctx) *observe.Slowlog {
	switch name := c.Argv[len(c.Argv)-1]; {
	case command.Is(name, "SLOW"):
		return f.Slowlog
	case command.Is(name, "LARGE-REQUEST") && f.LargeRequests != nil:
		return f.LargeRequests
	case command.Is(name, "LARGE-REPLY") && f.LargeReplies != nil:
		return f.LargeReplies
	}
	c.Fail("ERR type should be one of the following: slow, large-request, large-reply")
	return nil
}

func (f *family) commandlogGet(c *command.Ctx) {
	if n, ok := logCount(c); ok {
		if log := f.namedLog(c); log != nil {
			writeLogEntries(c, log.Get(n))
		}
	}
}

func (f *family) commandlogLen(c *command.Ctx) {
	if log := f.namedLog(c); log != nil {
		c.Out.Int(int64(log.Len()))
	}
}

func (f *family) commandlogReset(c *command.Ctx) {
	if log := f.namedLog(c); log != nil {
		log.Reset()
		c.Out.OK()
	}
}
