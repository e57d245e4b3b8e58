// Package stream is the family of commands on streams and their consumer groups, over
// value.StreamLog. The node hands Commands to the table; nobody else uses it. It must not know the
// other families, dispatch or the cluster.
package stream

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/value"
)

// Options are the settings the family reads.
type Options struct {
	// Limits is called for single calls, on any event loop, and gives what CONFIG SET last said.
	Limits func() *value.Limits
}

// family is Options as the receiver of the handlers that need them.
type family struct{ Options }

const (
	entry   = "[bulk, [bulk...]]"
	entries = "[" + entry + "...]"

	delivered = "[[bulk, [bulk...] | nil] | [bulk, [bulk...], int, int]...]"
)

// Commands are the entries of the family.
func Commands(o Options) []command.Command {
	f := family{o}
	const (
		look   = command.RO | command.ReadsValue
		update = command.RW | command.Update
		remove = command.RW | command.Delete
		insert = command.RW | command.Insert
		admin  = command.Loading | command.Stale
		perID  = "O(1) for each id"
	)
	at := func(word int, a command.Access) []command.KeySpec { return []command.KeySpec{command.At(word, a)} }
	unsure := []string{"nondeterministic_output"}
	all := []command.Command{
		{
			Name: "XADD", Since: "5.0.0", Arity: -5, Flags: command.Write | command.DenyOOM | command.Fast, Reply: "bulk | nil", Run: f.xadd,
			Args: "key [NOMKSTREAM@6.2.0] [condition@8.2.0=KEEPREF|DELREF|ACKED] [idmp@8.6.0=IDMPAUTO pid|(idmp=IDMP pid iid)] [trim=(strategy=MAXLEN|MINID@6.2.0) [operator=(equal='=')|(approximately='~')] threshold [LIMIT count:int@6.2.0]] (id-selector=(auto-id='*')|id) (data=field value)...",
			Keys: at(1, update), Tips: unsure,
			Doc: command.Doc{Summary: "Appends an entry to a stream, creating the stream if needed.", Complexity: "O(1), and O(n) for n entries trimmed",
				History: []string{"6.2.0: NOMKSTREAM, MINID, LIMIT", "7.0.0: ids with * for the second number", "8.2.0: KEEPREF, DELREF and ACKED", "8.6.0: IDMP and IDMPAUTO"}},
		},
		{
			Name: "XTRIM", Since: "5.0.0", Arity: -4, Flags: command.Write, Reply: "int", Run: f.xtrim,
			Args: "key (trim=(strategy=MAXLEN|MINID@6.2.0) [operator=(equal='=')|(approximately='~')] threshold [LIMIT count:int@6.2.0]) [condition@8.2.0=KEEPREF|DELREF|ACKED]",
			Keys: at(1, remove), Tips: unsure,
			Doc: command.Doc{Summary: "Removes entries from the front of a stream.", Complexity: "O(n) for n entries removed", History: []string{"6.2.0: MINID, LIMIT", "8.2.0: KEEPREF, DELREF and ACKED"}},
		},
		{
			Name: "XDEL", Since: "5.0.0", Arity: -3, Flags: command.Write | command.Fast, Args: "key id...", Reply: "int", Run: xdel, Keys: at(1, remove),
			Doc: command.Doc{Summary: "Removes entries from a stream and returns how many there were.", Complexity: perID},
		},
		{
			Name: "XDELEX", Since: "8.2.0", Arity: -5, Flags: command.Write | command.Fast, Reply: "[int...]", Run: xdelex, Keys: at(1, remove),
			Args: "key [condition=KEEPREF|DELREF|ACKED] (ids=IDS numids:int id...)",
			Doc:  command.Doc{Summary: "Removes entries from a stream, with a policy for their references in consumer groups.", Complexity: "O(g) for each id and g groups"},
		},
		{
			Name: "XACKDEL", Since: "8.2.0", Arity: -6, Flags: command.Write | command.Fast, Reply: "[int...]", Run: xackdel, Keys: at(1, remove),
			Args: "key group [condition=KEEPREF|DELREF|ACKED] (ids=IDS numids:int id...)",
			Doc:  command.Doc{Summary: "Acknowledges entries in a group and removes them from the stream.", Complexity: "O(g) for each id and g groups"},
		},
		{
			Name: "XLEN", Since: "5.0.0", Arity: 2, Flags: command.ReadOnly | command.Fast, Args: "key", Reply: "int", Run: xlen, Keys: at(1, command.RO),
			Doc: command.Doc{Summary: "Returns the number of entries of a stream.", Complexity: "O(1)"},
		},
		{
			Name: "XRANGE", Since: "5.0.0", Arity: -4, Flags: command.ReadOnly, Args: "key start end [COUNT count:int]", Reply: "nil | " + entries, Run: xrange, Keys: at(1, look),
			Doc: command.Doc{Summary: "Returns the entries of a stream with ids in a range.", Complexity: "O(n) for n entries answered", History: []string{"6.2.0: exclusive ends"}},
		},
		{
			Name: "XREVRANGE", Since: "5.0.0", Arity: -4, Flags: command.ReadOnly, Args: "key end start [COUNT count:int]", Reply: "nil | " + entries, Run: xrevrange, Keys: at(1, look),
			Doc: command.Doc{Summary: "Returns the entries of a stream with ids in a range, in reverse order.", Complexity: "O(n) for n entries answered", History: []string{"6.2.0: exclusive ends"}},
		},
		{
			Name: "XREAD", Since: "5.0.0", Arity: -4, Flags: command.ReadOnly | command.Blocking, Run: xread,
			Args:  readOptions + " (streams=STREAMS key... id...)",
			Reply: "nil | {bulk: " + entries + "} | [[bulk, " + entries + "]...]",
			Keys:  []command.KeySpec{command.After("STREAMS", 1, -1, 1, 2, look)},
			Doc:   command.Doc{Summary: "Returns the entries of streams after the given ids, optionally blocking until there are any.", Complexity: "O(n) for n entries answered"},
		},
		{
			Name: "XREADGROUP", Since: "5.0.0", Arity: -7, Flags: command.Write | command.Blocking, Run: xreadgroup,
			Args:  readGroupArgs,
			Reply: "nil | {bulk: " + delivered + "} | [[bulk, " + delivered + "]...]",
			Keys:  readGroupKeys(look),
			Doc:   command.Doc{Summary: "Delivers stream entries to a consumer of a group, optionally blocking until there are any.", Complexity: "O(n) for n entries given"},
		},
		{
			Name: "XPEEKGROUP", Since: "8.10.0", Arity: -7, Flags: command.ReadOnly, Run: xpeekgroup, Args: readGroupArgs,
			Reply: "nil | {bulk: " + delivered + "} | [[bulk, " + delivered + "]...]",
			Keys:  readGroupKeys(look),
			Doc:   command.Doc{Summary: "Returns what XREADGROUP would deliver, for planning a read across shards. Only in Sextant.", Complexity: "O(n) for n entries", SysCmd: true},
		},
		{
			Name: "XACK", Since: "5.0.0", Arity: -4, Flags: command.Write | command.Fast, Args: "key group id...", Reply: "int", Run: xack, Keys: at(1, update),
			Doc: command.Doc{Summary: "Acknowledges pending entries of a consumer group and returns their number.", Complexity: perID},
		},
		{
			Name: "XNACK", Since: "8.8.0", Arity: -7, Flags: command.Write | command.Fast, Reply: "int", Run: xnack, Keys: at(1, update),
			Args: "key group (mode=SILENT|FAIL|FATAL) (ids=IDS numids:int id...) [RETRYCOUNT count:int] [FORCE]",
			Doc:  command.Doc{Summary: "Releases pending entries so that any consumer can claim them at once.", Complexity: perID},
		},
		{
			Name: "XCFGSET", Since: "8.6.0", Arity: -2, Flags: command.Write | command.Fast, Reply: "OK", Run: f.xcfgset, Keys: at(1, update),
			Args: "key [IDMP-DURATION idmp-duration:int] [IDMP-MAXSIZE idmp-maxsize:int]",
			Doc:  command.Doc{Summary: "Sets how many message ids a stream remembers per idempotent producer, and for how long.", Complexity: "O(1)"},
		},
		{
			Name: "XIDMPRECORD", Since: "8.6.2", Arity: 5, Flags: command.Write | command.DenyOOM | command.Fast, Reply: "OK", Run: f.xidmprecord, Keys: at(1, update),
			Args: "key pid iid stream-id",
			Doc:  command.Doc{Summary: "Records the producer and message id of an existing entry. Used by replication.", Complexity: "O(1)"},
		},
		{
			Name: "XCLAIM", Since: "5.0.0", Arity: -6, Flags: command.Write | command.Fast, Run: xclaim, Keys: at(1, update), Tips: unsure,
			Args:  "key group consumer min-idle-time id... [IDLE ms:int] [TIME unix-time-milliseconds:time] [RETRYCOUNT count:int] [FORCE] [JUSTID] [LASTID lastid]",
			Reply: entries + " | [bulk...]",
			Doc:   command.Doc{Summary: "Transfers pending entries of a group to another consumer.", Complexity: perID},
		},
		{
			Name: "XAUTOCLAIM", Since: "6.2.0", Arity: -6, Flags: command.Write | command.Fast, Run: xautoclaim, Keys: at(1, remove), Tips: unsure,
			Args:  "key group consumer min-idle-time start [COUNT count:int] [JUSTID]",
			Reply: "[bulk, " + entries + " | [bulk...], [bulk...]]",
			Doc: command.Doc{Summary: "Transfers a group's idle pending entries to another consumer.", Complexity: "O(n) for n entries looked at",
				History: []string{"7.0.0: answers which pending entries no longer exist"}},
		},
		{
			Name: "XPENDING", Since: "5.0.0", Arity: -3, Flags: command.ReadOnly, Run: xpending, Keys: at(1, look), Tips: unsure,
			Args:  "key group [filters=[IDLE min-idle-time:int@6.2.0] start end count:int [consumer]]",
			Reply: "[int, bulk | nil, bulk | nil, nil | [[bulk, bulk]...]] | [[bulk, bulk, int, int]...]",
			Doc:   command.Doc{Summary: "Returns the pending entries of a consumer group.", Complexity: "O(n) for n entries answered, O(n) for n consumers without a range", History: []string{"6.2.0: IDLE, exclusive ends"}},
		},
		{
			Name: "XSETID", Since: "5.0.0", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, Run: xsetid, Keys: at(1, update),
			Args: "key last-id [ENTRIESADDED entries-added:int@7.0.0] [MAXDELETEDID max-deleted-id@7.0.0]", Reply: "OK",
			Doc: command.Doc{Summary: "Sets the last id of a stream. Meant for replication.", Complexity: "O(1)", History: []string{"7.0.0: ENTRIESADDED, MAXDELETEDID"}},
		},
		{
			Name: "XGROUP", Since: "5.0.0", Arity: -2, Doc: command.Doc{Summary: "Manages consumer groups.", Complexity: "Depends on subcommand."},
			Sub: []command.Command{
				{
					Name: "CREATE", Since: "5.0.0", Arity: -5, Flags: command.Write | command.DenyOOM, Run: xgroupCreate, Keys: at(2, insert),
					Args: "key group (id-selector=id|(new-id='$')) [MKSTREAM] [ENTRIESREAD entries-read:int]", Reply: "OK",
					Doc: command.Doc{Summary: "Creates a consumer group.", Complexity: "O(1)", History: []string{"7.0.0: ENTRIESREAD"}},
				},
				{
					Name: "SETID", Since: "5.0.0", Arity: -5, Flags: command.Write, Run: xgroupSetID, Keys: at(2, update),
					Args: "key group (id-selector=id|(new-id='$')) [ENTRIESREAD entriesread:int]", Reply: "OK",
					Doc: command.Doc{Summary: "Sets the last delivered id of a consumer group.", Complexity: "O(1)", History: []string{"7.0.0: ENTRIESREAD"}},
				},
				{
					Name: "DESTROY", Since: "5.0.0", Arity: 4, Flags: command.Write, Args: "key group", Reply: "int", Run: xgroupDestroy, Keys: at(2, remove),
					Doc: command.Doc{Summary: "Removes a consumer group.", Complexity: "O(n) for n entries pending"},
				},
				{
					Name: "CREATECONSUMER", Since: "6.2.0", Arity: 5, Flags: command.Write | command.DenyOOM, Args: "key group consumer", Reply: "int", Run: xgroupCreateConsumer, Keys: at(2, insert),
					Doc: command.Doc{Summary: "Adds a consumer to a group.", Complexity: "O(1)"},
				},
				{
					Name: "DELCONSUMER", Since: "5.0.0", Arity: 5, Flags: command.Write, Args: "key group consumer", Reply: "int", Run: xgroupDelConsumer, Keys: at(2, remove),
					Doc: command.Doc{Summary: "Removes a consumer and its pending entries from a group.", Complexity: "O(n) for n entries pending"},
				},
				{
					Name: "HELP", Since: "5.0.0", Arity: 2, Flags: admin, Reply: "[simple...]", Run: xgroupHelp,
					Doc: command.Doc{Summary: "Lists the subcommands.", Complexity: "O(1)"},
				},
			},
		},
		{
			Name: "XINFO", Since: "5.0.0", Arity: -2, Doc: command.Doc{Summary: "A container for commands that inspect streams.", Complexity: "Depends on subcommand."},
			Sub: []command.Command{
				{
					Name: "STREAM", Since: "5.0.0", Arity: -3, Flags: command.ReadOnly, Args: "key [full-block=FULL [COUNT count:int]]", Reply: "{bulk: any}", Run: xinfoStream, Keys: at(2, look),
					Doc: command.Doc{Summary: "Returns the details of a stream.", Complexity: "O(1), with FULL O(n) for n things answered",
						History: []string{"6.0.0: FULL", "7.0.0: max-deleted-entry-id, entries-added, recorded-first-entry-id, entries-read, lag", "7.2.0: active-time, and a new meaning of seen-time"}},
				},
				{
					Name: "GROUPS", Since: "5.0.0", Arity: 3, Flags: command.ReadOnly, Args: "key", Reply: "[{bulk: bulk | int | nil}...]", Run: xinfoGroups, Keys: at(2, look),
					Doc: command.Doc{Summary: "Returns the consumer groups of a stream.", Complexity: "O(n) for n groups", History: []string{"7.0.0: entries-read, lag"}},
				},
				{
					Name: "CONSUMERS", Since: "5.0.0", Arity: 4, Flags: command.ReadOnly, Args: "key group", Reply: "[{bulk: bulk | int}...]", Run: xinfoConsumers, Keys: at(2, look), Tips: unsure,
					Doc: command.Doc{Summary: "Returns the consumers of a group.", Complexity: "O(n) for n consumers", History: []string{"7.2.0: inactive"}},
				},
				{
					Name: "HELP", Since: "5.0.0", Arity: 2, Flags: admin, Reply: "[simple...]", Run: xinfoHelp,
					Doc: command.Doc{Summary: "Lists the subcommands.", Complexity: "O(1)"},
				},
			},
		},
	}
	return finish(all)
}

func finish(all []command.Command) []command.Command {
	for i := range all {
		all[i].Group = command.Stream
		if len(all[i].Sub) == 0 {
			all[i].ACL = command.CatStream
		}
		finish(all[i].Sub)
	}
	return all
}

const (
	readOptions   = "[COUNT count:int] [MAXCOUNT maxcount:int@8.10.0] [MAXSIZE maxsize:int@8.10.0] [BLOCK milliseconds:int]"
	readGroupArgs = "(group-block=GROUP group consumer) " + readOptions + " [CLAIM min-idle-time:int@8.4.0] [NOACK] (streams=STREAMS key... id...)"
)
