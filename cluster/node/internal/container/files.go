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
	add(filepath.Join(v.AppendDirname, v.AppendFilename), "", ".manifest", ".*.rdb", ".*.aof", "@*.owner")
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

// grantLoneFile lets user id replace a file, if that is alone in its directory and its path has no symbolic link. Like Redis's image,
// it changes the owner and the mode of the file and of the directory, unless the user may already write them.
func grantLoneFile(path string, id int) error {
	path = filepath.Clean(path)
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil || resolved != path {
		return nil // the server reports a file that it cannot use
	}
	root, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return nil // as above; root may lack access to a directory that the user already has
	}
	defer func() { _ = root.Close() }()
	entries, err := fs.ReadDir(root.FS(), ".")
	if err != nil || len(entries) != 1 || !entries[0].Type().IsRegular() {
		return nil
	}
	return cmp.Or(grant(root, entries[0].Name(), 0o6, id), grant(root, ".", 0o7, id))
}

// grant makes user id the owner of name, with at least the given three permission bits, unless the user has them already.
func grant(root *os.Root, name string, needed fs.FileMode, id int) error {
	info, err := root.Lstat(name)
	if err != nil {
		return err
	}
	stat, mode := info.Sys().(*syscall.Stat_t), info.Mode()
	granted := mode
	switch id {
	case int(stat.Uid):
		granted = mode >> 6
	case int(stat.Gid):
		granted = mode >> 3
	}
	if granted&needed == needed {
		return nil
	}
	if wanted := mode | needed<<6; wanted != mode {
		err = root.Chmod(name, wanted)
	}
	return cmp.Or(err, root.Lchown(name, id, -1))
}
