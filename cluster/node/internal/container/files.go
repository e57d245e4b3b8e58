package container

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

var globEscaper = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`)

// serverFiles returns absolute glob patterns for the files that the server writes; see docs/internals/formats.md.
func serverFiles(c *config.Config, v *config.Values) []string {
	var patterns []string
	add := func(name string, suffixes ...string) {
		if name == "" {
			return
		}
		for _, suffix := range suffixes {
			patterns = append(patterns, globEscaper.Replace(filepath.Clean(v.Path(name)))+suffix)
		}
	}
	add(v.DBFilename, "", ".complete", ".graphs/*", ".replaced*/*/*")
	add("temp-", "*[0-9].rdb")
	add(v.AppendFilename, "", ".resume")
	add(filepath.Join(v.AppendDirname, v.AppendFilename), "", ".manifest", ".*.rdb", ".*.aof")
	add(filepath.Join(v.AppendDirname, "temp-"), "*")
	add("."+v.AppendDirname+"."+v.AppendFilename, ".lock")
	add(v.ClusterConfigFile, "", ".new", ".keys", ".shutdown", ".exports", ".shared", ".lastbackup")
	for _, name := range []string{v.LogFile, v.PIDFile, v.ACLFile, v.UnixSocket} {
		add(name, "")
	}
	if c.Sentinel { // it stores its state there
		add(c.File(), "")
	}
	return patterns
}

// leadsToMatch reports whether path matches a pattern, or one of a pattern's parent directories.
func leadsToMatch(path string, patterns []string) bool {
	for _, pattern := range patterns {
		for ; pattern != filepath.Dir(pattern); pattern = filepath.Dir(pattern) {
			if ok, _ := filepath.Match(pattern, path); ok { // the patterns are well formed
				return true
			}
		}
	}
	return false
}

// findMatches lists root and the matches below it that id does not own, parents first. It ignores symbolic links.
func findMatches(root *os.Root, patterns []string, id int) (names []string) {
	// The server reports an unreadable file when it needs that file.
	_ = fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return fs.SkipDir
		}
		wanted := name == "." || entry.Type() != fs.ModeSymlink && leadsToMatch(filepath.Join(root.Name(), name), patterns)
		if !wanted && entry.IsDir() {
			return fs.SkipDir
		}
		if info, err := entry.Info(); wanted && err == nil && int(info.Sys().(*syscall.Stat_t).Uid) != id {
			names = append(names, name)
		}
		return nil
	})
	return names
}

// chownMatches gives dir and the matches below it to user id, and keeps their groups. It continues after an error, and returns the first.
func chownMatches(dir string, patterns []string, id int) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	// Without CAP_DAC_OVERRIDE, root cannot enter a directory that it has given away.
	for _, name := range slices.Backward(findMatches(root, patterns, id)) {
		err = cmp.Or(err, root.Lchown(name, id, -1))
	}
	return err
}
