package replay

import (
	"strconv"
	"strings"
)

// Unreplicated detects that a source may have modified a key without replicating that. It cannot tell which key. One goroutine
// owns it, and the zero value is ready to use.
//
// valkey-json keeps the changes to the earlier matches of a path when a command fails, which the failure counters show. BITFIELD
// creates or extends its string even if all its writes overflow, and is then neither replicated nor counted as failed. Its calls
// are therefore compared with the stream. Those that only read or change no bit are missing there too, and look the same.
type Unreplicated struct {
	last    sourceCounters
	counted int64 // the offset up to which missing accounts for the stream
	missing int64 // the BITFIELD calls up to last.offset, less those in the stream up to counted
	pending bool  // the stream has yet to reach last.offset
}

// sourceCounters are the statistics of a source at one replication offset.
type sourceCounters struct {
	epoch        string // changes when the counters start again
	offset       int64
	bitfields    int64 // successful calls
	jsonFailures string
}

// UnreplicatedSections are the sections of INFO that Reset and Sample need. They must come from one reply.
var UnreplicatedSections = []string{"server", "replication", "commandstats"}

func countersOf(info map[string]string) (c sourceCounters) {
	stat := func(command, field string) int64 {
		_, rest, _ := strings.Cut(","+info["cmdstat_"+command]+info["cmdstat_"+strings.ToLower(command)], ","+field+"=")
		text, _, _ := strings.Cut(rest, ",")
		n, _ := strconv.ParseInt(text, 10, 64) // a command that has not run has no line
		return n
	}
	c.epoch = info["run_id"] + info["master_replid"] + info["cmdstat_config|resetstat"]
	c.offset, _ = strconv.ParseInt(info["master_repl_offset"], 10, 64)
	c.bitfields = stat("BITFIELD", "calls") - stat("BITFIELD", "failed_calls")
	for _, name := range []string{"JSON.ARRINSERT", "JSON.NUMINCRBY", "JSON.NUMMULTBY", "JSON.MSET"} {
		if n := stat(name, "failed_calls"); n > 0 {
			c.jsonFailures += name + strconv.FormatInt(n, 10)
		}
	}
	return c
}

// Reset disregards all commands before info, because a later scan of all keys covers them.
func (u *Unreplicated) Reset(info map[string]string) {
	c := countersOf(info)
	*u = Unreplicated{last: c, counted: c.offset}
}

// Sample takes the source's INFO, and reports whether a key may have changed since the previous one. For BITFIELD, Advance gives
// the answer once the stream has reached the offset of info.
func (u *Unreplicated) Sample(info map[string]string) (suspect bool) {
	c, last := countersOf(info), u.last
	if c.epoch != last.epoch {
		u.Reset(info)
		return c.bitfields+last.bitfields > 0 || c.jsonFailures+last.jsonFailures != ""
	}
	u.last, u.pending = c, true
	u.missing += c.bitfields - last.bitfields
	return u.settle(u.counted) || c.jsonFailures != last.jsonFailures
}

// Advance takes each command of the stream, and reports whether a key may have changed before the last sample.
func (u *Unreplicated) Advance(c Command) (suspect bool) {
	if c.End <= u.counted {
		return false
	}
	suspect = u.settle(c.End - 1)
	u.counted = c.End
	if c.Argv[0] == "BITFIELD" {
		u.missing--
	}
	return u.settle(c.End) || suspect
}

// settle judges the last sample if the stream is complete up to its offset.
func (u *Unreplicated) settle(offset int64) (suspect bool) {
	if !u.pending || offset < u.last.offset {
		return false
	}
	suspect, u.missing, u.pending = u.missing != 0, 0, false
	return suspect
}
