package standbyctl

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/tools/archive"
	"github.com/sextantdb/sextant/cluster/tools/backup"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// settingsInterval is the time between a follower's comparisons. The nodes show a result for a minute.
const settingsInterval = 15 * time.Second

// settings are the values of directives by name.
type settings map[string]string

func settingsIn(items []archive.Item) settings {
	values := settings{}
	for _, item := range items {
		if item.Kind == shared.Setting {
			values[string(item.Name)] = string(item.Value)
		}
	}
	return values
}

// read returns a node's own values of these settings.
func (s settings) read(ctx context.Context, r *session.Remote) (settings, error) {
	values := session.Vitals{}
	if len(s) == 0 {
		return settings(values), nil
	}
	reply, err := r.Call(ctx, session.QueryTimeout, slices.AppendSeq([]string{"CONFIG", "GET"}, maps.Keys(s))...)
	values.Add(reply)
	return settings(values), err
}

// differing returns the values of the standby's primaries that differ from those of the active cluster.
func (s settings) differing(ctx context.Context, standby *session.Cluster) (settings, error) {
	_, rs := standby.Primaries()
	found := settings{}
	for _, r := range rs {
		own, err := s.read(ctx, r)
		if err != nil {
			return nil, fmt.Errorf("%s: CONFIG GET: %w", r.Addr, err)
		}
		for name, value := range s {
			if own[name] != value {
				found[name] = own[name]
			}
		}
	}
	return found, nil
}

// describe returns one warning for each result of differing.
func (s settings) describe(differing settings) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(differing)) {
		warnings = append(warnings, fmt.Sprintf("setting %q is %q on the standby, and %q on the active cluster", name, differing[name], s[name]))
	}
	return warnings
}

// settingsWatch compares a standby's settings with the shared ones in the archive. The follower's goroutine owns it.
type settingsWatch struct {
	active    settings // nil until they have been read
	stated    int64    // Header.Stated at the last comparison
	compared  time.Time
	differing settings
	denied    bool // the user may not read the standby's settings
}

// compareSettings shows the differing settings in the nodes' INFO, when that is due. A failure does not stop the follower.
func (f *standbyFollower) compareSettings(ctx context.Context, c *session.Cluster) {
	w, head := &f.settings, &f.log.Last
	if w.stated != head.Stated {
		w.active = nil
	} else if time.Since(w.compared) < settingsInterval {
		return
	}
	w.stated, w.compared = head.Stated, time.Now()
	if w.denied {
		return
	}
	differing, err := w.compare(ctx, f.log.Log, head, c)
	if err != nil {
		w.denied = backup.Unavailable(err)
		f.warn("the settings are not compared with those of the active cluster: " + err.Error())
		return
	}
	if !maps.Equal(differing, w.differing) {
		for _, warning := range w.active.describe(differing) {
			f.warn(warning)
		}
	} else if len(differing) == 0 {
		return
	}
	w.differing = differing
	_, rs := c.Primaries()
	names := strings.Join(slices.Sorted(maps.Keys(differing)), ", ")
	_ = session.OnAll(rs, func(_ int, r *session.Remote) error { return r.Do(ctx, "CLUSTER", "STANDBY", "SETTINGS", names) }) // older nodes refuse it
}

func (w *settingsWatch) compare(ctx context.Context, log archive.Log, head *archive.Header, c *session.Cluster) (settings, error) {
	if w.active == nil {
		items, err := log.SharedAt(ctx, head)
		if err != nil {
			return nil, err
		}
		w.active = settingsIn(items)
	}
	return w.active.differing(ctx, c)
}

// settingsWarnings names the shared settings that a promotion would change for clients. It delays a promotion only briefly.
func (p *promoter) settingsWarnings(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, session.QueryTimeout)
	defer cancel()
	var differing settings
	active, err := p.activeSettings(ctx)
	if err == nil {
		differing, err = active.differing(ctx, p.target.cluster)
	}
	if err != nil {
		return []string{"the settings are not compared with those of the active cluster: " + err.Error()}
	} else if len(differing) == 0 {
		return nil
	}
	return append(active.describe(differing), health.StandbySettingsAdvice)
}

// activeSettings returns the active cluster's shared settings. If that cluster is reachable, they include its values of those that
// only the standby shares.
func (p *promoter) activeSettings(ctx context.Context) (settings, error) {
	if p.source.cluster == nil {
		items, err := p.log.SharedAt(ctx, &p.log.Last)
		return settingsIn(items), err
	}
	var all []archive.Item
	for _, c := range []*session.Cluster{p.source.cluster, p.target.cluster} {
		items, err := backup.SharedItems(ctx, c)
		if err != nil {
			return nil, err
		}
		all = append(all, items...)
	}
	return settingsIn(all).read(ctx, p.source.cluster.Entry)
}
