package audit

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	formatVersion = 1
	timeLayout    = "2006-01-02T15:04:05.000Z"
	maxNameBytes  = 256 // of a name before it is escaped
	maxObjects    = 64
	// maxLineBytes includes the line break. Log shippers split or refuse longer lines, some from 16 KB.
	maxLineBytes = 8000
)

const (
	eventCommand = "command"
	eventDropped = "dropped"
	eventTool    = "tool"
)

const (
	outcomeOK      = "ok"
	outcomeDenied  = "denied"
	outcomeStarted = "started" // another record has the result
	outcomeAllowed = "allowed" // the result is not recorded
)

// record is one line. Each string that a client can choose has passed through text.
type record struct {
	// The queue sets these.
	Format int    `json:"audit"`
	Time   string `json:"time"`
	Node   string `json:"node"`
	Seq    int64  `json:"seq"`

	Event    string `json:"event"`
	Outcome  string `json:"outcome"`
	User     string `json:"user,omitempty"`
	Addr     string `json:"addr,omitempty"`
	Port     string `json:"port,omitempty"`
	ClientID int64  `json:"client_id,omitempty"`
	LinkUser string `json:"link_user,omitempty"`
	LinkAddr string `json:"link_addr,omitempty"`

	Method  string   `json:"method,omitempty"`
	Reason  string   `json:"reason,omitempty"`
	DB      *int     `json:"db,omitempty"`
	Command string   `json:"command,omitempty"`
	Objects []string `json:"objects,omitempty"`
	Omitted int      `json:"objects_omitted,omitempty"`
	Script  bool     `json:"script,omitempty"`
	Count   int64    `json:"count,omitempty"`
	Version string   `json:"version,omitempty"`

	objectBytes int // the total length of Objects
}

// full reports whether further objects are only counted. appendLine may omit more.
func (r *record) full() bool { return len(r.Objects) == maxObjects || r.objectBytes > maxLineBytes }

func (r *record) addObject(name string) {
	if r.full() {
		r.Omitted++
		return
	}
	object := text(name)
	r.Objects = append(r.Objects, object)
	r.objectBytes += len(object)
}

// appendLine encodes r, without the last objects if the line would be too long. The other fields always fit, because text cuts them.
func (r record) appendLine(lines *bytes.Buffer) {
	start := lines.Len()
	encoder := json.NewEncoder(lines)
	encoder.SetEscapeHTML(false)
	for {
		_ = encoder.Encode(r) // strings and integers cannot fail
		if lines.Len()-start <= maxLineBytes || len(r.Objects) == 0 {
			return
		}
		lines.Truncate(start)
		r.Objects = r.Objects[:len(r.Objects)-1]
		r.Omitted++
	}
}

// addWord is addObject for an argument, of which it copies only the part that it keeps.
func (r *record) addWord(word []byte) { r.addObject(string(word[:min(len(word), maxNameBytes+1)])) }

// size estimates the memory of a queued record.
func (r *record) size() int {
	const fixedBytes, stringBytes = 384, 24
	n := fixedBytes + len(r.User) + len(r.Addr) + len(r.LinkUser) + len(r.Command)
	for _, object := range r.Objects {
		n += stringBytes + len(object)
	}
	return n
}

// text makes a name printable. It escapes backslashes, control characters and invalid UTF-8 as Go does, and marks a cut with "...".
func text(name string) string {
	if len(name) > maxNameBytes {
		end := maxNameBytes
		for end > maxNameBytes-utf8.UTFMax && !utf8.RuneStart(name[end]) {
			end--
		}
		return text(name[:end]) + "..."
	}
	needsEscape := func(r rune) bool { return r < ' ' || r > '~' || r == '\\' }
	if !strings.ContainsFunc(name, needsEscape) {
		return name
	}
	quoted := strconv.Quote(name)
	return strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`)
}
