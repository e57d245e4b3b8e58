package conn

import (
	"slices"
	"strconv"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/value"
)

const (
	errClientID      resp.Error = "ERR client-id should be greater than 0"
	errInvalidClient resp.Error = "ERR Invalid client ID"
	errUnblockReason resp.Error = "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR"
	errPauseMode     resp.Error = "ERR CLIENT PAUSE mode must be WRITE or ALL"
)

// kind is a client's type as CLIENT LIST TYPE and KILL TYPE name it.
type kind uint8

const (
	anyKind kind = iota
	normalKind
	primaryKind
	replicaKind
	pubsubKind
)

func parseKind(word []byte) (kind, bool) {
	switch {
	case command.Is(word, "NORMAL"):
		return normalKind, true
	case command.Is(word, "MASTER"), command.Is(word, "PRIMARY"):
		return primaryKind, true
	case command.Is(word, "SLAVE"), command.Is(word, "REPLICA"):
		return replicaKind, true
	case command.Is(word, "PUBSUB"):
		return pubsubKind, true
	}
	return anyKind, false
}

func (i *Info) kind() kind {
	switch s := i.Sess; {
	case s.Has(session.Primary):
		return primaryKind
	case s.Has(session.Replica) && !s.Has(session.Monitor):
		return replicaKind
	case s.Has(session.Subscribed):
		return pubsubKind
	}
	return normalKind
}

func parseInt(word []byte) (int64, bool) { return value.ParseInt(word) }

func errUnknownKind(word []byte) resp.Error {
	return resp.Errorf("ERR Unknown client type '%s'", word)
}

// list answers CLIENT LIST.
func (f *family) list(c *command.Ctx) {
	var lines []byte
	add := func(info *Info) {
		if c.Out.Max == 0 || len(lines) <= c.Out.Max {
			f.running(c, info)
			lines = append(info.appendLine(lines), '\n')
		}
	}
	args := c.Argv[2:]
	byID := len(args) > 1 && command.Is(args[0], "ID")
	filter, err := f.parseFilter(args, false)
	switch {
	case byID && !slices.ContainsFunc(args[1:], notInt): // Redis's form lists clients in the order given
		var info Info
		visible := f.visibleTo(c.Sess)
		for _, word := range args[1:] {
			if id, _ := parseInt(word); f.Clients.Get(id, &info) && visible(&info) {
				add(&info)
			}
		}
	case byID && (err == resp.ErrSyntax || err == errClientID):
		c.Fail(errInvalidClient)
		return
	case err != "":
		c.Fail(err)
		return
	default:
		f.eachMatch(filter, c.Sess, add)
	}
	c.Out.Verbatim("txt", string(lines))
}

func notInt(word []byte) bool {
	_, ok := parseInt(word)
	return !ok
}

func (f *family) info(c *command.Ctx) {
	var info Info
	if !f.Clients.Get(c.Sess.ID, &info) {
		info = Info{Sess: c.Sess, FD: -1} // a client without a connection
	}
	f.running(c, &info)
	c.Out.Verbatim("txt", string(info.appendLine(nil))+"\n")
}

// running tells of the caller's own request: Info is what was when its last turn ended.
func (f *family) running(c *command.Ctx, i *Info) {
	if i.Sess != c.Sess {
		return
	}
	for _, word := range c.Argv {
		i.ArgvBytes += int64(len(word))
	}
}

// Line is the client as CLIENT INFO tells it, without the end of line.
func (i *Info) Line() string { return string(i.appendLine(nil)) }

// appendLine appends one line of CLIENT LIST.
func (i *Info) appendLine(b []byte) []byte {
	s := i.Sess
	num := func(field string, n int64) {
		b = append(b, field...)
		b = strconv.AppendInt(b, n, 10)
	}
	str := func(field, text string) {
		b = append(b, field...)
		b = append(b, text...)
	}
	num("id=", s.ID)
	str(" addr=", i.Addr)
	str(" laddr=", i.LocalAddr)
	num(" fd=", int64(i.FD))
	str(" name=", s.Name())
	num(" age=", i.AgeSeconds)
	num(" idle=", i.IdleSeconds)
	str(" flags=", i.flags())
	num(" db=", int64(s.DB()))
	num(" sub=", int64(i.Channels))
	num(" psub=", int64(i.Patterns))
	num(" ssub=", int64(i.ShardChannels))
	if s.Has(session.Multi) {
		num(" multi=", int64(s.QueueLen()))
	} else {
		str(" multi=", "-1")
	}
	num(" qbuf=", i.QueryBytes)
	num(" qbuf-free=", i.QueryFree)
	num(" argv-mem=", i.ArgvBytes)
	num(" multi-mem=", s.QueueBytes())
	num(" rbs=", i.ReplyBufBytes)
	num(" rbp=", i.ReplyPeakBytes)
	num(" obl=", i.OutBytes)
	num(" oll=", i.QueuedReplies)
	num(" omem=", i.QueuedBytes)
	num(" tot-mem=", i.TotalBytes)
	str(" events=", "r")
	if i.WantsWrite {
		b = append(b, 'w')
	}
	last := s.LastCommand()
	if last == "" {
		last = "NULL"
	}
	str(" cmd=", last)
	user := acl.DefaultName
	if a := s.Account(); a != nil {
		user = a.Name
	}
	str(" user=", user)
	num(" redir=", redirect(s))
	num(" resp=", int64(s.Proto()))
	lib, version := s.Lib()
	str(" lib-name=", lib)
	str(" lib-ver=", version)
	return b
}

// flagLetters are the letters of the flags field, in order. Monitors are told apart from
// replicas by a letter of their own.
var flagLetters = []struct {
	flag   session.Flags
	letter byte
}{
	{session.Monitor, 'O'}, {session.Replica, 'S'}, {session.Primary, 'M'}, {session.Subscribed, 'P'},
	{session.Multi, 'x'}, {session.Blocked, 'b'},
	{session.Tracking, 't'}, {session.TrackBroken, 'R'}, {session.TrackBroadcast, 'B'}, {session.DirtyCAS, 'd'}, {session.Closing, 'c'},
}

var laterLetters = []struct {
	flag   session.Flags
	letter byte
}{
	{session.Unix, 'U'}, {session.ReadOnly, 'r'}, {session.NoEvict, 'e'}, {session.NoTouch, 'T'}, {session.ImportSource, 'I'},
}

func (i *Info) flags() string {
	var letters []byte
	for _, l := range flagLetters {
		if i.Sess.Has(l.flag) && (l.letter != 'S' || !i.Sess.Has(session.Monitor)) {
			letters = append(letters, l.letter)
		}
	}
	if i.Closing {
		letters = append(letters, 'A')
	}
	for _, l := range laterLetters {
		if i.Sess.Has(l.flag) {
			letters = append(letters, l.letter)
		}
	}
	if len(letters) == 0 {
		return "N"
	}
	return string(letters)
}

// kill answers CLIENT KILL in its old form, one address, and its new one, filters.
func (f *family) kill(c *command.Ctx) {
	args, old := c.Argv[2:], len(c.Argv) == 3
	if old {
		args = [][]byte{[]byte("ADDR"), c.Argv[2]}
	}
	filter, err := f.parseFilter(args, !old)
	if err != "" {
		c.Fail(err)
		return
	}
	var ids []int64
	f.eachMatch(filter, c.Sess, func(info *Info) { ids = append(ids, info.Sess.ID) })
	killed, me := int64(0), false
	for _, id := range ids {
		if id == c.Sess.ID {
			me = true
			killed++
		} else if f.Clients.Kill(id) {
			killed++
		}
	}
	switch {
	case !old:
		c.Out.Int(killed)
	case killed == 0:
		c.Fail(resp.ErrNoSuchClient)
	default:
		c.Out.OK()
	}
	if me {
		closeAfterReply(c)
	}
}

func (f *family) unblock(c *command.Ctx) {
	withError := false
	if len(c.Argv) > 4 {
		c.Fail(resp.ErrUnknownSubcommandOrArgs("client", c.Argv[1]))
		return
	}
	if len(c.Argv) == 4 {
		switch {
		case command.Is(c.Argv[3], "TIMEOUT"):
		case command.Is(c.Argv[3], "ERROR"):
			withError = true
		default:
			c.Fail(errUnblockReason)
			return
		}
	}
	id, ok := c.Int(2)
	if !ok {
		return
	}
	var info Info
	hidden := f.Clients.Get(id, &info) && !f.visibleTo(c.Sess)(&info)
	if !hidden && f.Clients.Unblock(id, withError) {
		c.Out.Int(1)
	} else {
		c.Out.Int(0)
	}
}

func (f *family) pause(c *command.Ctx) {
	writesOnly := false
	if len(c.Argv) > 4 {
		c.Fail(resp.ErrUnknownSubcommandOrArgs("client", c.Argv[1]))
		return
	}
	if len(c.Argv) == 4 {
		switch {
		case command.Is(c.Argv[3], "WRITE"):
			writesOnly = true
		case command.Is(c.Argv[3], "ALL"):
		default:
			c.Fail(errPauseMode)
			return
		}
	}
	ms, ok := c.TimeoutMs(2)
	if !ok {
		return
	}
	if ms > 0 {
		f.Clients.Pause(c.Txn.Now()+ms, writesOnly)
	}
	c.Out.OK()
}

func (f *family) unpause(c *command.Ctx) {
	f.Clients.Unpause()
	c.Out.OK()
}

func clientHelp(c *command.Ctx) {
	c.Help(
		"CACHING (YES|NO)",
		"    Set whether the keys of the next command are tracked, in OPTIN and OPTOUT mode.",
		"GETREDIR",
		"    Return the client that invalidations of this connection go to.",
		"GETNAME",
		"    Return the name of this connection.",
		"ID",
		"    Return the id of this connection.",
		"INFO",
		"    Describe this connection.",
		"KILL <ip:port>",
		"    Close the connection from <ip:port>.",
		"KILL <option> <value> [<option> <value> [...]]",
		"    Close the connections that match all filters:",
		"    * ADDR (<ip:port>|<unixsocket>:0)",
		"      Connections from this address.",
		"    * LADDR (<ip:port>|<unixsocket>:0)",
		"      Connections to this local address.",
		"    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
		"      Connections of this type.",
		"    * USER <username>",
		"      Connections authenticated as <username>.",
		"    * SKIPME (YES|NO)",
		"      Leave out this connection (default: yes).",
		"    * MAXAGE <seconds>",
		"      Connections of at least this age.",
		"    * IDLE <seconds>",
		"      Connections that have been idle for at least that long.",
		"    * ID <id> [<id> ...], NAME <name>, IP <ip>, DB <db>, LIB-NAME <name>, LIB-VER <version>",
		"      Connections with that property.",
		"    * FLAGS <letters>, CAPA <letters>",
		"      Connections with all of these flags or capabilities.",
		"    The prefix NOT- negates any option except SKIPME, MAXAGE and IDLE.",
		"LIST [<option> <value> [...]]",
		"    Describe connections. The options are those of KILL, but SKIPME defaults to no.",
		"UNPAUSE",
		"    End the pause.",
		"PAUSE <timeout> [WRITE|ALL]",
		"    Hold back all requests, or those that write, for <timeout> milliseconds.",
		"REPLY (ON|OFF|SKIP)",
		"    Set whether this connection gets replies.",
		"SETNAME <name>",
		"    Give this connection the name <name>.",
		"SETINFO <option> <value>",
		"    Set client library attributes. Options are:",
		"    * LIB-NAME: its name.",
		"    * LIB-VER: its version.",
		"CAPA <option> [<option> ...]",
		"    Declare client capabilities. Options are:",
		"    * REDIRECT: the client follows REDIRECT errors from a replica.",
		"TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
		"         [OPTIN] [OPTOUT] [NOLOOP]",
		"    Notify this connection when keys that it has read change.",
		"TRACKINGINFO",
		"    Return the tracking settings of this connection.",
		"UNBLOCK <clientid> [TIMEOUT|ERROR]",
		"    Wake a blocked connection.",
		"IMPORT-SOURCE (ON|OFF)",
		"    Let this connection access expired keys while import-mode is on.",
		"IMPORT-STREAM",
		"    Apply this connection's commands as a replica would. Expiry and eviction stop until it closes.",
		"NO-EVICT (ON|OFF)",
		"    Exempt this connection from client eviction.",
		"NO-TOUCH (ON|OFF)",
		"    Leave the access time of keys as it is.",
	)
}
