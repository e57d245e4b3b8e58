package session

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/sextantdb/sextant/resp"
)

// Libraries returns the code of a node's function libraries by name.
func (r *Remote) Libraries(ctx context.Context) (map[string]string, error) {
	list, err := r.Call(ctx, ReplyTimeout, "FUNCTION", "LIST", "WITHCODE")
	if err != nil && !Unsupported(err) { // Redis 6 has no functions
		return nil, fmt.Errorf("%s: FUNCTION LIST: %w", r.Addr, err)
	}
	libraries := map[string]string{}
	for _, library := range list.Elems {
		name, _ := library.Get("library_name")
		code, _ := library.Get("library_code")
		libraries[name.Text()] = code.Text()
	}
	return libraries, nil
}

// compareLibraries returns the code of the libraries that only from has, and the names of those that differ.
func compareLibraries(ctx context.Context, from, to *Remote) (missing, different []string, err error) {
	want, err := from.Libraries(ctx)
	if err != nil || len(want) == 0 {
		return nil, nil, err
	}
	have, err := to.Libraries(ctx)
	if err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if code, ok := have[name]; !ok {
			missing = append(missing, want[name])
		} else if code != want[name] {
			different = append(different, name)
		}
	}
	return missing, different, nil
}

// CopyLibraries loads the libraries that to lacks, so that FCALL keeps working on the keys that move there.
func CopyLibraries(ctx context.Context, from, to *Remote) error {
	missing, _, err := compareLibraries(ctx, from, to)
	if ErrorCode(err) == resp.NoPerm {
		return nil // see WarnOfLibraries
	}
	for _, code := range missing {
		if err := to.Do(ctx, "FUNCTION", "LOAD", code); err != nil {
			return fmt.Errorf("copying a function library from %s to %s: %w", from.Addr, to.Addr, err)
		}
	}
	return err
}

// WarnOfLibraries reports what CopyLibraries will leave out.
func (p *Plan[R]) WarnOfLibraries(ctx context.Context, from, to *Remote) {
	_, different, err := compareLibraries(ctx, from, to)
	if ErrorCode(err) == resp.NoPerm {
		p.Warnf("function libraries are not copied: %v", err)
	}
	for _, name := range different {
		p.Warnf("function library %q differs between %s and %s; each keeps its version", name, from.Addr, to.Addr)
	}
}

// SetLibraries gives a primary and its healthy replicas exactly these libraries.
func SetLibraries(ctx context.Context, r *Remote, want map[string]string) error {
	have, err := r.Libraries(ctx)
	if err != nil {
		return err
	}
	var commands [][]string
	for name, code := range have {
		if want[name] != code {
			commands = append(commands, []string{"FUNCTION", "DELETE", name})
		}
	}
	for name, code := range want {
		if have[name] != code {
			commands = append(commands, []string{"FUNCTION", "LOAD", "REPLACE", code})
		}
	}
	if _, err := r.Pipeline(ctx, commands); err != nil || len(commands) == 0 {
		return err
	}
	return AwaitReplicas(ctx, r)
}
