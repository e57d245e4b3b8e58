package repl

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	respclient "github.com/sextantdb/sextant/resp/client"
	"github.com/sextantdb/sextant/store/value"
)

// Redis replicates the command that creates a time series, but not the settings and the rules that its ts-* directives add. Nor does
// it replicate a change of those directives, so the link compares them again for later series.

// defaultsInterval is the least time between two comparisons.
const defaultsInterval = time.Second

// defaultsCheck is safe for concurrent use.
type defaultsCheck struct {
	// unchecked counts the series that were created since the last comparison began. It stays positive once no further one is needed.
	unchecked atomic.Int64
}

// NoteNewSeries tells a standalone replica that its primary's stream has created a time series. defaults returns this node's ts-*
// directives. It does not block, and the caller may hold stripes.
func (e *Engine) NoteNewSeries(defaults func() map[string]string) {
	if e.deps.ClusterMode {
		return
	}
	if l := e.asReplica.currentLink(); l != nil && l.inexact.defaults.unchecked.Add(1) == 1 {
		l.inexact.pending.Add(1)
		go l.checkDefaults(defaults)
	}
}

// checkDefaults ends with the link at the latest.
func (l *link) checkDefaults(defaults func() map[string]string) {
	defer l.inexact.pending.Add(-1)
	unchecked := &l.inexact.defaults.unchecked
	for {
		covered := unchecked.Load()
		sextant, err := l.primaryIsSextant()
		if err == nil && !sextant {
			err = l.askPrimary(func(ctx context.Context, c *respclient.Client) error { return compareDefaults(ctx, c, defaults()) })
		}
		if sextant || l.ctx.Err() != nil {
			return
		} else if err != nil {
			l.e.warn(EvLink, "New time series may lack the settings and rules that the primary gives them: %v.", err)
			l.noteInexact(value.TimeSeries)
			return
		}
		select {
		case <-l.ctx.Done():
			return
		case <-time.After(defaultsInterval): // no signal exists, because this only limits the rate
		}
		if unchecked.Add(-covered) == 0 {
			return
		}
	}
}

func compareDefaults(ctx context.Context, c *respclient.Client, own map[string]string) error {
	reply, err := c.DoContext(ctx, "CONFIG", "GET", "ts-*")
	if err == nil {
		err = reply.Err()
	}
	if err != nil {
		return fmt.Errorf("cannot read its ts-* directives: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(own)) {
		switch theirs := fieldOf(reply, name); {
		case !slices.Contains(reply.Texts(), name):
			return fmt.Errorf("it does not show %s", name)
		case !sameSetting(theirs.Text(), own[name]):
			return fmt.Errorf("its %s is %.100q, and this replica's is %q", name, theirs.Text(), own[name])
		}
	}
	return nil
}

func sameSetting(a, b string) bool {
	x, badA := strconv.ParseFloat(a, 64)
	y, badB := strconv.ParseFloat(b, 64)
	return strings.EqualFold(a, b) || badA == nil && badB == nil && x == y
}
