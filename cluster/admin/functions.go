package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp"
)

// libraries returns the code of a node's function libraries by name.
func (r *remote) libraries(ctx context.Context) (map[string]string, error) {
	list, err := r.call(ctx, replyTimeout, "FUNCTION", "LIST", "WITHCODE")
	if err != nil && !strings.HasPrefix(err.Error(), "ERR unknown command") { // Redis 6 has no functions
		return nil, fmt.Errorf("%s: FUNCTION LIST: %w", r.addr, err)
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
func compareLibraries(ctx context.Context, from, to *remote) (missing, different []string, err error) {
	want, err := from.libraries(ctx)
	if err != nil || len(want) == 0 {
		return nil, nil, err
	}
	have, err := to.libraries(ctx)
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

// copyLibraries loads the libraries that to lacks, so that FCALL keeps working on the keys that move there.
func copyLibraries(ctx context.Context, from, to *remote) error {
	missing, _, err := compareLibraries(ctx, from, to)
	if errorCode(err) == resp.NoPerm {
		return nil // see warnOfLibraries
	}
	for _, code := range missing {
		if err := to.do(ctx, "FUNCTION", "LOAD", code); err != nil {
			return fmt.Errorf("copying a function library from %s to %s: %w", from.addr, to.addr, err)
		}
	}
	return err
}

// warnOfLibraries reports what copyLibraries will leave out.
func (p *Plan[R]) warnOfLibraries(ctx context.Context, from, to *remote) {
	_, different, err := compareLibraries(ctx, from, to)
	if errorCode(err) == resp.NoPerm {
		p.warnf("function libraries are not copied: %v", err)
	}
	for _, name := range different {
		p.warnf("function library %q differs between %s and %s; each keeps its version", name, from.addr, to.addr)
	}
}
