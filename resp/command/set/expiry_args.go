package set

import (
	"math"

	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/internal/expiry"
	"github.com/sextantdb/sextant/store/value"
)

// The parsers report false once they have failed the call. The texts are Redis's.
const (
	errMembersTwice    resp.Error = "ERR MEMBERS keyword specified multiple times"
	errMembersMissing  resp.Error = "ERR missing MEMBERS argument"
	errMembersTooFew   resp.Error = "ERR wrong number of arguments"
	errMembersPosition resp.Error = "ERR Mandatory argument MEMBERS is missing or not at the right position"
)

func fail(c *command.Ctx, err resp.Error) bool {
	c.Fail(err)
	return false
}

// parseMembers reads "MEMBERS nummembers member..." as the only argument after the key.
func parseMembers(c *command.Ctx) (members [][]byte, ok bool) {
	switch n, isInt := value.ParseInt(c.Argv[3]); {
	case !command.Is(c.Argv[2], "MEMBERS"):
		return nil, fail(c, errMembersPosition)
	case !isInt || n < 1:
		return nil, fail(c, "ERR Number of members must be a positive integer")
	case n != int64(len(c.Argv)-4):
		return nil, fail(c, "ERR The `nummembers` parameter must match the number of arguments")
	}
	return c.Argv[4:], true
}

// countedAt reads "nummembers member..." at argument i. Options may follow.
func countedAt(c *command.Ctx, i int, badCount resp.Error) (members [][]byte, ok bool) {
	n, isInt := value.ParseInt(c.Argv[i])
	switch rest := c.Argv[i+1:]; {
	case !isInt || n < 1 || n > math.MaxInt32:
		return nil, fail(c, badCount)
	case n > int64(len(rest)):
		return nil, fail(c, errMembersTooFew)
	default:
		return rest[:n], true
	}
}

// expireCall is the options of SEXPIRE and its relatives.
type expireCall struct {
	at        int64
	condition command.ExpiryCondition
}

func (x *expireCall) parse(c *command.Ctx, scale timeScale) (members [][]byte, ok bool) {
	x.at, ok = expiry.Time(c, 2, scale.base(c), scale.unit)
	several := false
	for i := 3; ok && i < len(c.Argv); i++ {
		var single command.ExpiryCondition
		switch word := c.Argv[i]; {
		case single.Take(word):
			several = several || x.condition != command.ExpiryCondition{} && x.condition != single
			x.condition = single
		case !command.Is(word, "MEMBERS"):
			return nil, fail(c, resp.Errorf("ERR unknown argument: %s", word))
		case members != nil:
			return nil, fail(c, errMembersTwice)
		case i+2 >= len(c.Argv):
			return nil, fail(c, "ERR MEMBERS requires at least nummembers and one member argument")
		default:
			members, ok = countedAt(c, i+1, "ERR Parameter `numMembers` should be greater than 0")
			i += 1 + len(members)
		}
	}
	switch {
	case !ok:
		return nil, false
	case members == nil:
		return nil, fail(c, errMembersMissing)
	case several:
		return nil, fail(c, "ERR Multiple condition flags specified")
	}
	return members, true
}

// addCall is the arguments of SADDEX.
type addCall struct {
	members        [][]byte
	at             int64 // 0 without a time
	keep, mnx, mxx bool
}

func (a *addCall) parse(c *command.Ctx) (ok bool) {
	for i := 2; i < len(c.Argv); i++ {
		switch word := c.Argv[i]; {
		case command.Is(word, "MEMBERS"):
			if a.members != nil {
				return fail(c, errMembersTwice)
			}
			if i+1 == len(c.Argv) {
				return fail(c, resp.ErrWrongArgs(c.Cmd.LowerName()))
			}
			a.members, ok = countedAt(c, i+1, "ERR invalid number of members")
			if !ok {
				return false
			}
			i += 1 + len(a.members)
		case command.TimeWordOf(word) != command.NoTime, command.Is(word, "KEEPTTL"):
			if a.at != 0 || a.keep {
				return fail(c, resp.ErrFieldTimeTwice)
			}
			at, timed, bad := expiry.Option(c, i)
			if bad {
				return false
			}
			a.at, a.keep = at, !timed
			if timed {
				i++
			}
		case command.Is(word, "MNX"), command.Is(word, "MXX"):
			if a.mnx || a.mxx {
				return fail(c, "ERR Only one of MXX or MNX arguments can be specified")
			}
			a.mnx = command.Is(word, "MNX")
			a.mxx = !a.mnx
		default:
			return fail(c, resp.Errorf("ERR unknown argument: %s", word))
		}
	}
	return a.members != nil || fail(c, errMembersMissing)
}

// allows reports whether s meets the condition.
func (a *addCall) allows(s *value.SetView) bool {
	if !a.mnx && !a.mxx {
		return true
	}
	for _, m := range a.members {
		if s.Has(m) == a.mnx {
			return false
		}
	}
	return true
}
