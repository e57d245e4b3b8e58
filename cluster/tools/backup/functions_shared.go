package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/tools/session"
)

// sharedLibraries returns the names of the shared libraries, including the deleted ones.
func sharedLibraries(ctx context.Context, c *session.Cluster) (names []string, err error) {
	r, err := newestShared(ctx, c)
	if r == nil {
		return nil, err
	}
	list, err := r.Call(ctx, session.ReplyTimeout, "SHAREDSTATE", "LIST")
	if err != nil {
		return nil, fmt.Errorf("%s: SHAREDSTATE LIST: %w", r.Addr, err)
	}
	for _, entry := range list.Elems {
		if kind, _ := entry.Get("kind"); kind.Text() == string(shared.Library) {
			name, _ := entry.Get("name")
			names = append(names, name.Text())
		}
	}
	return names, nil
}

// CheckSharedLibraries adds a warning if the user cannot find out whether the cluster has shared libraries.
func CheckSharedLibraries[R any](ctx context.Context, p *session.Plan[R], c *session.Cluster) error {
	_, err := sharedLibraries(ctx, c)
	if Unavailable(err) {
		p.Warnf("function libraries that were changed through the endpoint will return when a node restarts: %v", err)
		return nil
	}
	return err
}

// ReleaseSharedLibraries releases the shared entries that would override libraries, or with flush all of them. It reports whether
// there were any. A rollback does not restore the entries.
func ReleaseSharedLibraries(ctx context.Context, c *session.Cluster, libraries map[string]string, flush bool) (released bool, _ error) {
	names, err := sharedLibraries(ctx, c)
	if Unavailable(err) {
		return false, nil // see CheckSharedLibraries
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !flush && libraries[name] == "" })
	_, primaries := c.Primaries()
	for _, name := range names {
		if _, err := primaries[0].Call(ctx, session.LoadTimeout, "SHAREDSTATE", "RELEASE", "LIBRARY", name); err != nil {
			return false, fmt.Errorf("releasing the shared library %q: %w", name, err)
		}
	}
	return len(names) > 0, err
}

// replaceSharedLibraries calls ReleaseSharedLibraries. It then corrects the libraries that differ, because a node may have applied
// the entries since the last load.
func replaceSharedLibraries(ctx context.Context, c *session.Cluster, libraries map[string]string, flush bool) error {
	if released, err := ReleaseSharedLibraries(ctx, c, libraries, flush); !released {
		return err
	}
	_, primaries := c.Primaries()
	return session.OnAll(primaries, func(_ int, r *session.Remote) error {
		want := map[string]string{}
		if !flush {
			have, err := r.Libraries(ctx)
			if err != nil {
				return err
			}
			maps.Copy(want, have)
		}
		maps.Copy(want, libraries)
		return session.SetLibraries(ctx, r, want)
	})
}
