package suggestion

import (
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/value"
)

const (
	maxAddWords = 7
	// missingArgument ends the error for an option without its value.
	missingArgument = "Expected an argument, but none provided"
)

func parseAddOptions(args [][]byte) (payload []byte, increment bool, err resp.Error) {
	for ; len(args) > 0; args = args[1:] {
		switch {
		case command.Is(args[0], "INCR"):
			increment = true
		case !command.Is(args[0], "PAYLOAD"):
			return nil, false, resp.Errorf("Unknown argument `%.128s`", args[0])
		case len(args) == 1:
			return nil, false, "Invalid payload: " + missingArgument
		default:
			payload, args = args[1], args[1:]
		}
	}
	return payload, increment, ""
}

// add ignores a text beyond the limits, but creates the key even then, as RediSearch does.
func add(c *command.Ctx) {
	if len(c.Argv) > maxAddWords {
		c.Fail(resp.ErrWrongArgs(c.Cmd.Name))
		return
	}
	payload, increment, refusal := parseAddOptions(c.Argv[4:])
	if refusal != "" {
		c.Fail(refusal)
		return
	}
	d, ok := open(c)
	if !ok {
		return
	}
	score, ok := value.ParseScore(c.Argv[3])
	if !ok {
		c.Fail("ERR invalid score")
		return
	}
	key := c.Argv[1]
	text, storable := value.SuggestionText(c.Argv[2])
	switch {
	case !d.found:
		d.SuggestionDictionary = value.NewSuggestionDictionary()
	case storable:
		c.Txn.AmendEntry(d.entry, key)
	default:
		c.Out.Int(d.size())
		return
	}
	if storable {
		if err := d.Put(value.Suggestion{Text: text, Payload: payload, Weight: float32(score)}, increment); err != nil {
			c.Fail(resp.Errorf("ERR %v", err))
			return
		}
	}
	if d.found {
		c.Txn.AmendedEntry(d.entry, key)
	} else {
		c.Txn.SetObject(key, d.SuggestionDictionary, store.NoExpire)
		c.Created(key)
	}
	c.Notify(command.EventModule, c.Cmd.LowerName(), key)
	c.Out.Int(int64(d.Len()))
}

func remove(c *command.Ctx) {
	d, ok := open(c)
	if !ok {
		return
	}
	var rank int
	var removed int64
	if text, storable := value.SuggestionText(c.Argv[2]); storable && d.found {
		rank, ok = d.Find(text)
		if ok {
			removed = 1
		}
	}
	switch key := c.Argv[1]; {
	case d.found && d.size() == removed: // an empty dictionary is deleted too
		c.Txn.Delete(key)
		c.Notify(command.EventModule, c.Cmd.LowerName(), key)
		c.Notify(command.EventGeneric, "del", key)
	case removed > 0:
		c.Txn.EditEntry(d.entry, key)
		d.Remove(rank)
		c.Notify(command.EventModule, c.Cmd.LowerName(), key)
	}
	c.Out.Int(removed)
}
