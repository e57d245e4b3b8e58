package gather

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/endpoint/scancursor"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/store/feature"
	"github.com/sextantdb/sextant/store/value"
)

// maxScanHops bounds the ranges of slots that one SCAN visits while it has fewer keys than COUNT.
const maxScanHops = 64

// parseScan checks the arguments of SCAN. matchless is true if TYPE names no type.
func parseScan(argv [][]byte) (cursor uint64, count int64, matchless bool, err error) {
	digits, negative := strings.CutPrefix(string(argv[1]), "-")
	if cursor, err = strconv.ParseUint(strings.TrimPrefix(digits, "+"), 10, 64); err != nil && len(argv[1]) > 0 {
		return 0, 0, false, resp.ErrInvalidCursor
	}
	if negative { // a client that keeps the cursor in a signed integer
		cursor = -cursor
	}
	count = 10
	for option := range slices.Chunk(argv[2:], 2) {
		var ok bool
		switch {
		case len(option) < 2:
		case command.Is(option[0], "COUNT"):
			count, ok = value.ParseInt(option[1])
			if !ok {
				return 0, 0, false, resp.ErrNotInteger
			}
			ok = count > 0
		case command.Is(option[0], "TYPE"):
			_, known := value.ParseType(option[1])
			matchless, ok = !known, true
		default:
			ok = command.Is(option[0], "MATCH")
		}
		if !ok {
			return 0, 0, false, resp.ErrSyntax
		}
	}
	return cursor, count, matchless, nil
}

// GroupCommits returns the number of changes of the key groups, and whether another is in progress. A change can move keys to a
// slot that a scan has passed, so the scan must start over.
type GroupCommits func() (count uint64, changing bool)

// changedSince waits for the outcome of a change in progress.
func (g GroupCommits) changedSince(ctx context.Context, c *endpoint.Client, before uint64) (bool, error) {
	for backoff := c.Backoff(); ; {
		if count, changing := g(); !changing {
			return count != before, nil
		}
		if backoff.Wait(ctx) != nil {
			return false, resp.Error("TRYAGAIN The key groups are being changed")
		}
	}
}

// scan is CLUSTERSCAN with a numeric cursor. The cursor has all the state, so each call may come through another entry node.
func (g GroupCommits) scan(ctx context.Context, c *endpoint.Client, u *endpoint.Unit, out *resp.Writer) error {
	argv := u.Commands[0].Argv
	var filter [][]byte
	if u.Commands[0].Cmd.FullName() == "BLESS|SCAN" {
		if !c.View().Supports(feature.Release012) {
			return command.ErrFeatureLevel
		}
		count, refusal := command.BlessScanCount(argv)
		if refusal != "" {
			return refusal
		}
		argv, filter = words("SCAN", string(argv[2]), "COUNT", strconv.FormatInt(count, 10)), words("FLAG", "NO-EVICT")
	}
	number, count, done, err := parseScan(argv)
	if err != nil {
		return err
	}
	argv = slices.Concat(argv, filter)
	commits, _ := g()
	number = scancursor.Unstamp(number, commits)
	var keys elements
	for hops, cursor := 0, scancursor.FromNumber(number); !done; hops++ {
		var page endpoint.Reply
		if page, cursor, done, err = scanPage(ctx, c, u.Commands[0].Cmd, cursor, argv[2:]); err != nil {
			return err
		}
		if !keys.add(page) {
			return errMalformed
		}
		// A cursor with an origin means that the shard has used up COUNT.
		number = cursor.Number()
		if number != 0 && (cursor.Origin != "" || int64(keys.count) >= count || hops >= maxScanHops) {
			break
		}
	}
	if done {
		changed, err := g.changedSince(ctx, c, commits)
		if err != nil {
			return err
		}
		number = 0
		if changed {
			number = 1 // any cursor with the old stamp
		}
	}
	if number != 0 {
		number = scancursor.Stamp(number, commits)
	}
	out.Array(2)
	out.BulkUint(number)
	keys.write(out)
	return nil
}

// scanPage runs one CLUSTERSCAN. keys is an array.
func scanPage(ctx context.Context, c *endpoint.Client, cmd *command.Command, at scancursor.Cursor, options [][]byte) (keys endpoint.Reply, next scancursor.Cursor, done bool, err error) {
	reply, err := c.ToSlot(ctx, at.Slot, endpoint.Call{Argv: append(words("CLUSTERSCAN", at.String()), options...), AsNode: true, For: cmd, Redirects: true})
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		return nil, next, false, err
	}
	lines := bytes.SplitN(reply, []byte("\r\n"), 4) // the header, the cursor's length, the cursor, the keys
	if len(lines) != 4 || string(lines[0]) != "*2" {
		return nil, next, false, errMalformed
	}
	next, valid := scancursor.Parse(lines[2])
	done = string(lines[2]) == scancursor.Edge
	if !done && !valid {
		return nil, next, false, errMalformed
	}
	return lines[3], next, done, nil
}
