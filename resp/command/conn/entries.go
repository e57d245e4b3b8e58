package conn

import (
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
)

// Commands are the entries of the family.
func Commands(d Deps) []command.Command {
	f := &family{d}
	const (
		always = command.Loading | command.Stale
		own    = command.NoScript | always | command.InSentinel
		admin  = own | command.Admin
		auth   = command.NoScript | always | command.Fast | command.NoAuth | command.AllowBusy
	)
	everywhere := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	varying := []string{"nondeterministic_output"}
	entries := []command.Command{
		{
			Name: "AUTH", Since: "1.0.0", Arity: -2, Flags: auth | command.InSentinel, Args: "[username@6.0.0] password", Reply: "OK", Run: f.auth,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
			Doc: command.Doc{Summary: "Authenticates the connection.", Complexity: "O(n) for n passwords of the user",
				History: []string{"6.0.0: Added ACL style (username and password)."}},
		},
		{
			Name: "ECHO", Since: "1.0.0", Arity: 2, Flags: always | command.Fast, Args: "message", Reply: "bulk", Run: echo,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports | dist.Portable},
			Doc:  command.Doc{Summary: "Returns the given string.", Complexity: "O(1)"},
		},
		{
			Name: "HELLO", Since: "6.0.0", Arity: -1, Flags: auth | command.InSentinel, Reply: "{bulk: any}", Run: f.hello,
			Audit: command.Audit{Tool: announcedTool},
			Dist:  dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
			Args:  "[arguments=protover:int [AUTH (auth=username password)] [SETNAME clientname]]",
			Doc: command.Doc{Summary: "Chooses the protocol, and may authenticate and name the connection.", Complexity: "O(1)",
				History: []string{"6.2.0: protover made optional; when called without arguments the command reports the current connection's context."}},
		},
		{
			Name: "PING", Since: "1.0.0", Arity: -1, Flags: command.Fast | command.InSentinel | command.WhileSubscribed | command.Health, Args: "[message]",
			Dist:  dist.Spec{Place: dist.Entry, Traits: dist.Reports | dist.Portable},
			Reply: "PONG | bulk | [bulk, bulk]", Run: ping, Tips: []string{"request_policy:all_shards", "response_policy:all_succeeded"},
			Doc: command.Doc{Summary: "Returns PONG, or the given message.", Complexity: "O(1)"},
		},
		{
			Name: "QUIT", Since: "1.0.0", Arity: -1, Flags: auth | command.InMulti | command.WhileSubscribed, Reply: "OK", Run: quit,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session},
			Doc: command.Doc{Summary: "Closes the connection.", Complexity: "O(1)", Deprecated: "7.2.0",
				ReplacedBy: "just closing the connection"},
		},
		{
			Name: "RESET", Since: "6.2.0", Arity: 1, Flags: auth | command.InMulti | command.Watched | command.WhileSubscribed, Reply: "RESET", Run: f.reset,
			Dist: dist.Spec{Place: dist.Entry, Hook: dist.Reset, Traits: dist.Session},
			Doc:  command.Doc{Summary: "Resets the connection to its initial state.", Complexity: "O(1)"},
		},
		{
			Name: "SELECT", Since: "1.0.0", Arity: 2, Flags: always | command.Fast, Args: "index:int", Reply: "OK", Run: f.selectDB,
			Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Portable | dist.Repeatable},
			Doc:  command.Doc{Summary: "Changes the database.", Complexity: "O(1)"},
		},
		{
			Name: "CLIENT", Since: "2.4.0", Arity: -2, Flags: command.InSentinel,
			Doc: command.Doc{Summary: "A container for commands about client connections.", Complexity: "Depends on subcommand."},
			Sub: []command.Command{
				{
					Name: "GETNAME", Since: "2.6.9", Arity: 2, Flags: own, Reply: "bulk | nil", Run: getName,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports | dist.Local},
					Doc:  command.Doc{Summary: "Returns the name of the connection.", Complexity: "O(1)"},
				},
				{
					Name: "HELP", Since: "5.0.0", Arity: 2, Flags: always | command.InSentinel, Reply: "[simple...]", Run: clientHelp,
					Doc: command.Doc{Summary: "Lists the subcommands.", Complexity: "O(1)"},
				},
				{
					Name: "ID", Since: "5.0.0", Arity: 2, Flags: own, Reply: "int", Run: clientID,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports | dist.Local},
					Doc:  command.Doc{Summary: "Returns the id of the connection, which is never used again.", Complexity: "O(1)"},
				},
				{
					Name: "INFO", Since: "6.2.0", Arity: 2, Flags: own, Reply: "bulk", Tips: varying, Run: f.info,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports | dist.Text | dist.Local},
					Doc:  command.Doc{Summary: "Describes this connection as CLIENT LIST does.", Complexity: "O(1)"},
				},
				{
					Name: "KILL", Since: "2.4.0", Arity: -3, Flags: admin, Reply: "OK | int", Run: f.kill,
					Audit: command.Shows(command.AuditIdentifiers),
					Dist:  dist.Spec{Place: dist.EntryNodes, Merge: dist.ClientsKilled, Traits: dist.Local},
					Args:  "(filter=old-format@-2.8.12|(new-format=ID client-id:int@2.8.12...|TYPE (client-type@2.8.12=NORMAL|MASTER@3.2.0|PRIMARY|SLAVE|REPLICA@5.0.0|PUBSUB)|USER username|ADDR addr|LADDR laddr@6.2.0|SKIPME (skipme=YES|NO)|MAXAGE maxage:int|" + laterFilterArgs + ")...)",
					Doc: command.Doc{Summary: "Closes the connections that match an address or all given filters.", Complexity: "O(n) for n connections",
						History: []string{"2.8.12: Added new filter format.", "2.8.12: ID option.", "3.2.0: Added MASTER type in for TYPE option.",
							"5.0.0: Replaced SLAVE TYPE with REPLICA. SLAVE still supported for backward compatibility.", "6.2.0: LADDR option."}},
				},
				{
					Name: "LIST", Since: "2.4.0", Arity: -2, Flags: admin, Reply: "bulk", Tips: varying, Run: f.list,
					Audit: command.Shows(command.AuditIdentifiers),
					Dist:  dist.Spec{Place: dist.EntryNodes, Merge: dist.ClientLines, Traits: dist.Reports | dist.Text | dist.Local},
					Args: "[TYPE (client-type@5.0.0=NORMAL|MASTER|REPLICA|PUBSUB)] [ID client-id:int@6.2.0...] " +
						"[filter=USER username|ADDR addr|LADDR laddr|SKIPME (skipme=YES|NO)|MAXAGE maxage:int|" + laterFilterArgs + "]...",
					Doc: command.Doc{Summary: "Describes the connections, one per line.", Complexity: "O(n) for n connections",
						History: []string{"2.8.12: Added unique client id field.", "5.0.0: Added optional TYPE filter.",
							"6.0.0: Added user field.", "6.2.0: Added argv-mem, tot-mem, laddr and redir fields and the optional ID filter.",
							"7.0.0: Added resp, multi-mem, rbs and rbp fields.", "7.0.3: Added ssub field."}},
				},
				{
					Name: "IMPORT-SOURCE", Since: "8.1.0", Arity: 3, Flags: command.NoScript | always, Args: "(enabled=ON|OFF)", Reply: "OK", Run: f.importSource,
					Dist: dist.Spec{Place: dist.NodePort, Traits: dist.Session},
					Doc:  command.Doc{Summary: "Lets the connection access expired keys while import-mode is on.", Complexity: "O(1)"},
				},
				{
					Name: "IMPORT-STREAM", Since: "7.2.0", Arity: -2, Flags: admin, Args: "[OVERDRAFT=OVERDRAFT]", Reply: "OK", Run: f.importStream,
					Dist: dist.Spec{Place: dist.NodePort, Traits: dist.Session},
					Doc:  command.Doc{Summary: "Applies the connection's commands as a replica would, and suspends expiry and eviction. Only in Sextant.", Complexity: "O(1)"},
				},
				{
					Name: "NO-EVICT", Since: "7.0.0", Arity: 3, Flags: admin, Args: "(enabled=ON|OFF)", Reply: "OK", Run: flagCommand(noEvict),
					Audit: command.Audit{Kind: command.AuditOrdinary},
					Dist:  dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
					Doc:   command.Doc{Summary: "Keeps the connection from being closed for the memory it uses.", Complexity: "O(1)"},
				},
				{
					Name: "NO-TOUCH", Since: "7.2.0", Arity: 3, Flags: command.NoScript | always, Args: "(enabled=ON|OFF)", Reply: "OK", Run: flagCommand(noTouch),
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
					Doc:  command.Doc{Summary: "Lets the connection's commands leave the access time of keys as it is.", Complexity: "O(1)"},
				},
				{
					Name: "PAUSE", Since: "3.0.0", Arity: -3, Flags: admin, Args: "timeout:int [mode@6.2.0=WRITE|ALL]", Reply: "OK", Run: f.pause,
					Audit: command.Audit{Objects: []command.AuditObject{command.AuditIdentifiers}, Probe: []string{"invalid"}},
					Dist:  dist.Spec{Place: dist.PrimariesInTurn, Traits: dist.Local},
					Doc: command.Doc{Summary: "Pauses all requests, or only writes, for a number of milliseconds.", Complexity: "O(1)",
						History: []string{"6.2.0: CLIENT PAUSE WRITE mode added along with the mode option."}},
				},
				{
					Name: "REPLY", Since: "3.2.0", Arity: 3, Flags: own, Args: "(action=ON|OFF|SKIP)", Reply: "OK | none", Run: reply,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
					Doc:  command.Doc{Summary: "Turns replies on or off, or skips the next one.", Complexity: "O(1)"},
				},
				{
					Name: "SETINFO", Since: "7.2.0", Arity: 4, Flags: own, Args: "(attr=LIB-NAME libname|LIB-VER libver)", Reply: "OK", Tips: everywhere, Run: setInfo,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
					Doc:  command.Doc{Summary: "Sets the name or version of the client library.", Complexity: "O(1)"},
				},
				{
					Name: "SETNAME", Since: "2.6.9", Arity: 3, Flags: own, Args: "connection-name", Reply: "OK", Tips: everywhere, Run: setName,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
					Doc:  command.Doc{Summary: "Names the connection.", Complexity: "O(1)"},
				},
				{
					Name: "CAPA", Since: "8.0.0", Arity: -3, Flags: own | command.Loading | command.Stale, Args: "capability:string...", Reply: "OK", Run: capa,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
					Doc:  command.Doc{Summary: "Declares client capabilities. With redirect, a replica replies REDIRECT with its primary's address.", Complexity: "O(n) for n capabilities"},
				},
				{
					Name: "CACHING", Since: "6.0.0", Arity: 3, Flags: own, Args: "(mode=YES|NO)", Reply: "OK", Run: caching,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Session | dist.Local},
					Doc:  command.Doc{Summary: "Sets whether the keys of the next command are tracked.", Complexity: "O(1)"},
				},
				{
					Name: "GETREDIR", Since: "6.0.0", Arity: 2, Flags: own, Reply: "int", Run: getRedir,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports | dist.Local},
					Doc:  command.Doc{Summary: "Returns the client that invalidations are redirected to.", Complexity: "O(1)"},
				},
				{
					Name: "TRACKING", Since: "6.0.0", Arity: -3, Flags: own, Reply: "OK", Run: f.tracking,
					Dist: dist.Spec{Place: dist.Entry, Hook: dist.Tracking, Traits: dist.Session | dist.Local},
					Args: "(status=ON|OFF) [REDIRECT client-id:int] [PREFIX prefix]... [BCAST=BCAST] [OPTIN=OPTIN] [OPTOUT=OPTOUT] [NOLOOP=NOLOOP]",
					Doc:  command.Doc{Summary: "Notifies the connection when keys that it has read change.", Complexity: "O(n) for n prefixes of the connection"},
				},
				{
					Name: "TRACKINGINFO", Since: "6.2.0", Arity: 2, Flags: own, Reply: "{bulk: any}", Run: f.trackingInfo,
					Dist: dist.Spec{Place: dist.Entry, Traits: dist.Reports | dist.Local},
					Doc:  command.Doc{Summary: "Returns the tracking settings of the connection.", Complexity: "O(n) for n prefixes of the connection"},
				},
				{
					Name: "UNBLOCK", Since: "5.0.0", Arity: -3, Flags: admin, Args: "client-id:int [unblock-type=TIMEOUT|ERROR]", Reply: "int", Run: f.unblock,
					Audit: command.Shows(command.AuditIdentifiers),
					Dist:  dist.Spec{Place: dist.EntryNodes, Merge: dist.Sum, Traits: dist.Local},
					Doc:   command.Doc{Summary: "Wakes a connection that waits in a blocking command.", Complexity: "O(1)"},
				},
				{
					Name: "UNPAUSE", Since: "6.2.0", Arity: 2, Flags: admin, Reply: "OK", Run: f.unpause,
					Dist: dist.Spec{Place: dist.PrimariesInTurn, Traits: dist.Local},
					Doc:  command.Doc{Summary: "Ends CLIENT PAUSE.", Complexity: "O(n) for n paused connections"},
				},
			},
		},
	}
	for i := range entries {
		adopt(&entries[i])
		for j := range entries[i].Sub {
			adopt(&entries[i].Sub[j])
			entries[i].Sub[j].Flags |= command.KeepsCaching
		}
	}
	return entries
}

func adopt(c *command.Command) {
	c.Group = command.Connection
	if c.Run != nil {
		c.ACL = command.CatConnection
	}
}
