package api

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"

	"github.com/sextantdb/sextant/resp"
)

// maxElementBytes is the largest value that can be edited. Its base64 form fits in maxBodyBytes.
const maxElementBytes = 512 << 10

var (
	errWritesOff = statusError{http.StatusForbidden, "The console is read-only. Set http-console-writes to yes on the node that serves it."}
	errNoKey     = statusError{http.StatusNotFound, "the key does not exist"}
	errNoElement = statusError{http.StatusNotFound, "the element does not exist"}
	errNoParent  = statusError{http.StatusNotFound, "the path does not lead into an existing object; nothing was written"}
	errNoArray   = statusError{http.StatusNotFound, "the path does not lead to exactly one array; nothing was written"}
	errChanged   = statusError{http.StatusConflict, "another client changed this value after it was loaded; nothing was written"}
	errExists    = statusError{http.StatusConflict, "the name is already in use; nothing was written"}
	errBusyKey   = statusError{http.StatusConflict, "other clients keep modifying this key, so the change needs permission to run EVAL; nothing was written"}
	errTruncated = statusError{http.StatusRequestEntityTooLarge, "a value over 512 KiB cannot be edited in the console"}
	errBadEdit   = statusError{http.StatusBadRequest, "the console does not support this change for this type"}
)

// element is a string, or one part of a collection. id is its field, member, index or entry ID.
type element struct{ key, id, value string }

// editor has the commands that change the elements of one type. A nil function is an unsupported change.
// No command may reset the expiry of the key or of the element.
type editor struct {
	editForm
	// read returns the element's value, the fields of a stream entry, or null if it does not exist.
	read         func(*conn, element) (resp.Value, error)
	replace, add func(element) []string
	remove       func(element) [][]string
	unique       bool // add requires an unused id
}

// editForm tells the page how to address and add elements.
type editForm struct {
	IDColumn int    `json:"id_column"`
	AddID    string `json:"add_id,omitempty"` // the labels of the inputs for a new element
	AddValue string `json:"add_value,omitempty"`
}

// editors is indexed by the reply to TYPE. A key of any other type can only be deleted or given an expiry.
var editors = map[string]editor{
	jsonType: jsonEditor,
	"string": {
		editForm: editForm{AddValue: "Value"},
		read: func(c *conn, e element) (resp.Value, error) {
			return c.do("GETRANGE", e.key, "0", decimal(maxElementBytes))
		},
		replace: func(e element) []string { return []string{"SET", e.key, e.value, "XX", "KEEPTTL"} },
		add:     func(e element) []string { return []string{"SET", e.key, e.value, "NX"} },
		unique:  true,
	},
	"hash": {
		editForm: editForm{AddID: "Field", AddValue: "Value"},
		read:     readWith("HGET"),
		replace: func(e element) []string {
			return []string{"HSETEX", e.key, "FXX", "KEEPTTL", "FIELDS", "1", e.id, e.value}
		},
		add:    func(e element) []string { return []string{"HSET", e.key, e.id, e.value} },
		remove: removeWith("HDEL"),
		unique: true,
	},
	"list": {
		editForm: editForm{AddValue: "Element"},
		read:     readWith("LINDEX"),
		replace:  func(e element) []string { return []string{"LSET", e.key, e.id, e.value} },
		add:      func(e element) []string { return []string{"RPUSH", e.key, e.value} },
		remove: func(e element) [][]string { // no command removes by index
			marker := rand.Text()
			return [][]string{{"LSET", e.key, e.id, marker}, {"LREM", e.key, "1", marker}}
		},
	},
	"set": {
		editForm: editForm{AddID: "Member"},
		read: func(c *conn, e element) (resp.Value, error) {
			if found, err := c.do("SISMEMBER", e.key, e.id); err != nil || found.Int == 0 {
				return resp.Value{Kind: resp.KindNull}, err
			}
			return resp.Value{Kind: resp.KindBulk, Str: []byte(e.id)}, nil
		},
		add:    func(e element) []string { return []string{"SADD", e.key, e.id} },
		remove: removeWith("SREM"),
		unique: true,
	},
	"zset": {
		editForm: editForm{IDColumn: 1, AddID: "Member", AddValue: "Score"},
		read:     readWith("ZSCORE"),
		replace:  func(e element) []string { return []string{"ZADD", e.key, "XX", e.value, e.id} },
		add:      func(e element) []string { return []string{"ZADD", e.key, e.value, e.id} },
		remove:   removeWith("ZREM"),
		unique:   true,
	},
	"stream": {
		editForm: editForm{AddID: "Field", AddValue: "Value"},
		read: func(c *conn, e element) (resp.Value, error) {
			entries, err := c.do("XRANGE", e.key, e.id, e.id, "COUNT", "1")
			if err != nil || len(entries.Elems) == 0 {
				return resp.Value{Kind: resp.KindNull}, err
			}
			return resp.Value{Kind: resp.KindArray, Elems: elem(entries.Elems[0], 1).Elems}, nil
		},
		add:    func(e element) []string { return []string{"XADD", e.key, "*", e.id, e.value} },
		remove: removeWith("XDEL"),
	},
}

func readWith(command string) func(*conn, element) (resp.Value, error) {
	return func(c *conn, e element) (resp.Value, error) { return c.do(command, e.key, e.id) }
}

func removeWith(command string) func(element) [][]string {
	return func(e element) [][]string { return [][]string{{command, e.key, e.id}} }
}

func editForms() map[string]editForm {
	forms := map[string]editForm{}
	for name, e := range editors {
		forms[name] = e.editForm
	}
	return forms
}

// versionOf identifies the contents of an element. All stream entries have the same version, because they are immutable.
func versionOf(v resp.Value) string {
	sum := sha256.Sum256(v.Str)
	return hex.EncodeToString(sum[:])
}

// elementRequest has its bytes in base64, so that JSON cannot alter them.
type elementRequest struct {
	DB   int    `json:"db"`
	Key  []byte `json:"key"`
	Type string `json:"type"` // as the page last saw it
	ID   []byte `json:"id"`
	// Anchor is set if ID is an index, or a path through one.
	Anchor *anchor `json:"anchor"`
}

type elementReply struct {
	Value     []byte   `json:"value"`
	Fields    [][]byte `json:"fields,omitempty"` // of a stream entry: name, value, name, ...
	Truncated bool     `json:"truncated"`
	Version   string   `json:"version"`
}

// element reads one element in full, up to maxElementBytes.
func (s *server) element(ctx context.Context, user credentials, in elementRequest) (elementReply, error) {
	ed, ok := editors[in.Type]
	if !ok {
		return elementReply{}, errBadEdit
	}
	reply, _, err := visitOwner(ctx, s, user, in.DB, in.Key, func(c *conn) (elementReply, error) {
		c.keepEvictionOrder()
		if err := expectType(c, string(in.Key), in.Type); err != nil {
			return elementReply{}, err
		}
		v, err := ed.read(c, element{key: string(in.Key), id: string(in.ID)})
		if err == nil {
			err = in.Anchor.check(c, ed, in.Key)
		}
		if err == nil && v.IsNull() {
			err = errNoElement
		}
		out, room := elementReply{Version: versionOf(v), Truncated: len(v.Elems) > 2*pageSize}, maxElementBytes
		clip := func(b []byte) []byte {
			n := min(len(b), room)
			room, out.Truncated = room-n, out.Truncated || n < len(b)
			return append([]byte{}, b[:n]...)
		}
		out.Value = clip(v.Str)
		for _, part := range v.Elems[:min(len(v.Elems), 2*pageSize)] {
			out.Fields = append(out.Fields, clip(part.Str))
		}
		return out, err
	})
	return reply, err
}

func expectType(c *conn, key, want string) error {
	switch got, err := c.do("TYPE", key); {
	case err != nil || got.Text() == want:
		return err
	case got.Text() == "none":
		return errNoKey
	case want == "none":
		return errExists
	}
	return errChanged
}

type editRequest struct {
	elementRequest
	Action  string `json:"action"` // create, delete or expire for a key; add, replace or remove for an element; append for a JSON array
	Value   []byte `json:"value"`
	TTL     int64  `json:"ttl"`     // milliseconds, for create and expire; 0 means no expiry
	Version string `json:"version"` // from elementReply, or valuePage.Expiry for expire
}

// edit applies one change if the key is still as the page saw it.
func (s *server) edit(ctx context.Context, user credentials, in editRequest) (none, error) {
	if in.TTL < 0 || in.TTL > 1<<53 {
		return none{}, statusError{http.StatusBadRequest, "invalid TTL"}
	}
	_, _, err := visitOwner(ctx, s, user, in.DB, in.Key, func(c *conn) (none, error) {
		results, err := c.applyAtomically(string(in.Key), func() ([][]string, error) { return planEdit(c, in) })
		if err == nil && in.Type == "hash" && in.Action == "replace" && elem(results, 0).Int == 0 { // the field has just expired
			err = errChanged
		}
		if err == nil && in.Type == jsonType && len(results.Elems) > 0 && results.Elems[0].IsNull() {
			err = errNoParent
		}
		if err == nil && in.Action == "append" && elem(elem(results, 0), 0).Int == 0 { // compareAndWrite does not compare the type
			err = errNoArray
		}
		return none{}, err
	})
	return none{}, withUnknownOutcome(err)
}

// planEdit checks the preconditions of a change and returns its commands.
func planEdit(c *conn, in editRequest) ([][]string, error) {
	e, ed := element{string(in.Key), string(in.ID), string(in.Value)}, editors[in.Type]
	wantType, expire := in.Type, []string{"PEXPIRE", e.key, decimal(in.TTL)}
	if in.Action == "create" {
		wantType = "none"
	}
	if err := expectType(c, e.key, wantType); err != nil {
		return nil, err
	}
	if err := in.Anchor.check(c, ed, in.Key); err != nil {
		return nil, err
	}
	switch {
	case in.Action == "delete":
		return [][]string{{"UNLINK", e.key}}, nil
	case in.Action == "expire":
		current, err := c.do("PEXPIRETIME", e.key)
		if err == nil && current.Text() != in.Version {
			err = errChanged
		}
		if in.TTL == 0 {
			expire = []string{"PERSIST", e.key}
		}
		return [][]string{expire}, err
	case in.Action == "create" && ed.add != nil:
		if in.TTL == 0 {
			return [][]string{ed.add(e)}, nil
		}
		return [][]string{ed.add(e), expire}, nil
	case in.Action == "add" && ed.add != nil:
		if !ed.unique {
			return [][]string{ed.add(e)}, nil
		}
		current, err := ed.read(c, e)
		if err == nil && !current.IsNull() {
			err = errExists
		}
		return [][]string{ed.add(e)}, err
	case in.Action == "append" && in.Type == jsonType:
		return planAppend(c, e)
	case in.Action == "replace" && ed.replace != nil:
		current, err := readVersion(c, ed, e, in.Version)
		if err == nil && max(len(current.Str), len(e.value)) > maxElementBytes {
			err = errTruncated
		}
		return [][]string{ed.replace(e)}, err
	case in.Action == "remove" && ed.remove != nil:
		_, err := readVersion(c, ed, e, in.Version)
		return ed.remove(e), err
	}
	return nil, errBadEdit
}

func readVersion(c *conn, ed editor, e element, version string) (resp.Value, error) {
	current, err := ed.read(c, e)
	if err == nil && (current.IsNull() || versionOf(current) != version) {
		err = errChanged
	}
	return current, err
}

// withUnknownOutcome adds a warning to the error of a write for which the node's reply is missing.
func withUnknownOutcome(err error) error {
	if _, refused := errors.AsType[statusError](err); err == nil || refused || errorCode(err) != "" || errors.Is(err, errUnreachable) {
		return err
	}
	return statusError{http.StatusBadGateway, err.Error() + "; the command may have run"}
}
