package search

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/sextantdb/sextant/cluster/search/ft"
	"github.com/sextantdb/sextant/cluster/timeseries"
	"github.com/sextantdb/sextant/resp"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/dist"
	"github.com/sextantdb/sextant/store/slot"
)

// This file runs the label queries of time series. They need no index definition, and share the coverage of slots, the memory budget
// and the turns with search queries.

const (
	errSeriesMemory resp.Error = "OOM The result of the label query does not fit into the memory for queries; use a narrower filter or range"
	errNestedSeries resp.Error = "ERR In a cluster, a label query cannot be part of a script or of a transaction with other commands"
)

func seriesCommands(s *Service) []command.Command {
	all := timeseries.QueryCommands(s.handler((*call).querySeries, (*call).querySeriesInline, planSeries))
	for i := range all {
		c := &all[i]
		c.Flags, c.Scope, c.Dist.Place = c.Flags|command.WholeDB, command.ScopeKeyCount, dist.Entry
		s.coordinate(c)
	}
	return all
}

func isSeriesQuery(cmd *command.Command) bool {
	return cmd.Group == command.TimeSeries && cmd.Flags&command.WholeDB != 0
}

// seriesArgv returns the call under its original name, which rename-command may have changed.
func (c *call) seriesArgv() [][]byte {
	return append(append(make([][]byte, 0, len(c.argv)), []byte(c.cmd.Name)), c.args...)
}

// namesSeriesQuery reports whether the arguments of a question may be those of a label query, without decoding the question.
func namesSeriesQuery(args [][]byte) bool {
	return len(args) > 0 && bytes.HasPrefix(args[0], []byte("TS."))
}

// admitSeries returns timeseries.Scope.Admit. include may be nil.
func (c *call) admitSeries(q *question, query *timeseries.Query, include func(key []byte) bool) func([]byte) (bool, error) {
	u := cmp.Or(q.caller, &c.caller)
	return func(key []byte) (bool, error) {
		if query.ReadsValues() && u.user != nil && !u.user.MayRead(key) {
			c.deny(u, acl.DeniedKey, string(key))
			return false, timeseries.ErrHiddenKey
		}
		return include == nil || include(key), nil
	}
}

func (c *call) querySeries() error {
	argv := c.seriesArgv()
	query, refusal := timeseries.ParseQuery(argv)
	if refusal != "" {
		return refusal
	}
	defer c.limit(0)()
	mark := c.out.Len()
	err := c.withMemory(c.s.queries, func() error {
		c.out.Truncate(mark)
		parts, err := c.gather(nil, question{Op: opSeries, DB: c.in.DB, Fold: true, args: argv})
		if err != nil {
			return err
		}
		results, size := make([][]byte, len(parts)), 0
		for i, p := range parts {
			results[i] = p.encoded
			size += len(p.encoded)
		}
		if c.txn == nil { // the call owns its writer, whose buffer would otherwise be copied many times as it grows
			c.out.Swap(make([]byte, 0, min(size+size/2, resp.ChunkBytes)))
		}
		if err = query.Write(c.out, results, c.budget.reserve); err == nil {
			err = c.admitResult(int64(c.out.Len() - mark))
		}
		if err != nil {
			c.out.Truncate(mark)
		}
		return err
	})
	if errors.Is(err, errQueryMemory) {
		return errSeriesMemory
	}
	return err
}

// answerSeries is answer for a label query. With a user, it fails for a selected key that the user may not read.
func (c *call) answerSeries(q *question, sc ft.Scope, p *part) error {
	query, refusal := timeseries.ParseQuery(q.args)
	if refusal != "" {
		return refusal
	} else if q.DB < 0 || q.DB >= c.s.deps.Store.Databases() {
		return nil
	}
	scope := timeseries.Scope{Store: c.s.deps.Store, Txn: c.txn, DB: q.DB, Now: sc.Now, Slots: sc.Slots, Open: q.Side != owner, Reserve: sc.Reserve}
	scope.Fold, scope.Admit = q.Fold, c.admitSeries(q, query, sc.Admit)
	collect := func(becomeLong func()) (err error) {
		scope.BecomeLong = becomeLong
		p.encoded, err = query.Collect(c.ctx, scope)
		return err
	}
	if c.txn != nil {
		return collect(nil)
	}
	if err := c.s.turns.with(sc.Done, collect); err != nil {
		return err
	}
	return c.awaitCommit()
}

// coverUnconfirmed keeps the target of a migration from answering with its stale copies.
func (c *call) coverUnconfirmed(db int, slots *slot.Set, p *part) {
	for s := range slots.All {
		p.Covered = append(p.Covered, c.s.cluster.Unconfirmed(db, s)...)
	}
}
