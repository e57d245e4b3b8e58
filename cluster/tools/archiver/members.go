package archiver

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sextantdb/sextant/cluster/atomicfile"
	"github.com/sextantdb/sextant/cluster/membership/nodelist"
	"github.com/sextantdb/sextant/cluster/tools/session"
	"github.com/sextantdb/sextant/store/disk"
)

// membersRefreshInterval bounds the age of the addresses that a waiting tool knows.
const membersRefreshInterval = 30 * time.Second

// sourceMembers is immutable.
type sourceMembers struct {
	cluster string
	addrs   []string
	seen    time.Time
}

// encode returns the contents of Options.MembersFile: the cluster's ID, and then the addresses, one on each line.
func (m *sourceMembers) encode() string {
	return m.cluster + "\n" + strings.Join(slices.Compact(slices.Sorted(slices.Values(m.addrs))), "\n") + "\n"
}

// remember makes now the known members. The file is only a fallback, so a failure to write it is ignored. An empty node at
// the entry's address does not replace it.
func (a *Source) remember(now *sourceMembers, nodes []nodelist.Node) {
	path := a.Opts.MembersFile
	if old := a.known.Swap(now); path == "" || !hasSlots(nodes) || old != nil && !old.seen.IsZero() && old.encode() == now.encode() {
		return
	}
	_ = os.MkdirAll(filepath.Dir(path), 0o700)
	_ = atomicfile.Write(atomicfile.Target{FS: disk.OS{}, Path: path, Temp: path + ".tmp-" + rand.Text()}, atomicfile.CreatePrivate, func(f *os.File) error {
		_, err := io.WriteString(f, now.encode())
		return err
	})
}

func hasSlots(nodes []nodelist.Node) bool {
	return slices.ContainsFunc(nodes, func(n nodelist.Node) bool { return !n.Slots.Empty() })
}

// Recall returns the address at which to start. That is Entry, unless its node is gone or has left the cluster, and a member that
// an earlier run has saved still answers. REQUIRES: Use has not been called.
func (a *Source) Recall(ctx context.Context, events *EventLog) (addr string) {
	text, _ := os.ReadFile(a.Opts.MembersFile) // a first run has none
	saved := strings.Fields(string(text))
	if len(saved) < 2 {
		return a.Entry
	}
	s := &session.Session{Options: a.Opts}
	defer s.Disconnect()
	if entry, err := s.Resolve(ctx, a.Entry); err == nil {
		if nodes, _ := entry.Nodes(ctx); hasSlots(nodes) {
			return a.Entry
		}
	}
	a.known.Store(&sourceMembers{cluster: saved[0], addrs: saved[1:]})
	err := a.Use(ctx, func(_ *session.Session, c *session.Cluster) error {
		addr = c.Entry.Endpoint()
		return nil
	})
	if err != nil {
		a.known.Store(nil)
		return a.Entry
	}
	events.Add(fmt.Sprintf("%s is unavailable; continuing with %s of the same cluster", a.Entry, addr))
	return addr
}

// KeepMembersCurrent is for a caller that stays inside one call of Use, while the cluster's nodes may be replaced.
func (a *Source) KeepMembersCurrent(ctx context.Context) {
	if known := a.known.Load(); time.Since(known.seen) > membersRefreshInterval {
		a.known.CompareAndSwap(known, &sourceMembers{known.cluster, known.addrs, time.Now()}) // a failure is not retried at once
		_ = a.Use(ctx, func(*session.Session, *session.Cluster) error { return nil })
	}
}
