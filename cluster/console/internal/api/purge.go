package api

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"net/http"
)

const (
	// One request makes at most purgeScanCalls calls of SCAN on a node, and stops early once it has deleted purgeBatch keys.
	purgeScanCalls = 20
	purgeBatch     = 1000
	purgeExamples  = 10
)

type purgeRequest struct {
	keysRequest
	Confirm string `json:"confirm"` // Match again; without it, the request only counts
}

type purgeStep struct {
	Matched  int64    `json:"matched"`
	Deleted  int64    `json:"deleted"`
	Skipped  int64    `json:"skipped"` // their slot is moving
	Examples []string `json:"examples"`
	Cursor   string   `json:"cursor"`            // "0" at the end
	Layout   uint32   `json:"layout"`            // changes when a slot moves, perhaps to a node that has scanned it already
	Failure  string   `json:"failure,omitempty"` // has ended the scan of this node; the counts still hold
}

// purge advances a deletion by pattern on every primary. Like the key list, it omits the keys that the user may not read.
func (s *server) purge(ctx context.Context, user credentials, in purgeRequest) ([]nodeResult[purgeStep], error) {
	if in.Match == "" || in.Confirm != "" && in.Confirm != in.Match {
		return nil, statusError{http.StatusBadRequest, "Enter a pattern, and confirm it exactly. The pattern * matches all keys."}
	}
	mayRead, layout := s.mayRead(user), slotLayout(s.primaries())
	return gatherScan(ctx, s, user, in.Cursors, func(c *conn, cursor string, _ int) (purgeStep, error) {
		step := purgeStep{Examples: []string{}, Cursor: cursor, Layout: layout}
		if err := c.selectDB(in.DB); err != nil {
			return step, err
		}
		for range purgeScanCalls {
			if err := step.advance(c, in, mayRead); err != nil {
				step.Cursor, step.Failure = "0", withUnknownOutcome(err).Error()
			}
			if step.Cursor == "0" || step.Deleted >= purgeBatch {
				break
			}
		}
		return step, nil
	}), nil
}

// slotLayout does not depend on the order of the primaries.
func slotLayout(primaries []member) (sum uint32) {
	for _, m := range primaries {
		sum += crc32.ChecksumIEEE(fmt.Append(nil, m.ID, m.Slots))
	}
	return sum
}

func (step *purgeStep) advance(c *conn, in purgeRequest, mayRead func([]byte) bool) error {
	reply, err := c.do(in.scanCommand(step.Cursor, namesScanCount)...)
	if err != nil {
		return err
	}
	step.Cursor = cmp.Or(elem(reply, 0).Text(), "0")
	var deletions [][]string
	for _, key := range elem(reply, 1).Elems {
		if !mayRead(key.Str) {
			continue
		}
		step.Matched++
		if len(step.Examples) < purgeExamples {
			step.Examples = append(step.Examples, abbreviate(key.Str))
		}
		if in.Confirm != "" {
			deletions = append(deletions, []string{"UNLINK", string(key.Str)})
		}
	}
	replies, err := c.pipeline(deletions...)
	for _, reply := range replies {
		switch refusal := reply.Err(); {
		case isRedirect(refusal) || errorCode(refusal) == "TRYAGAIN":
			step.Skipped++
		case refusal != nil:
			err = cmp.Or(err, refusal)
		default:
			step.Deleted += reply.Int
		}
	}
	return err
}
