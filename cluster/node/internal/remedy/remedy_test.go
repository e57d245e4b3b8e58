package remedy

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/resp"
)

func TestProtectedModeKeepsTheFirstSentence(t *testing.T) {
	t.Setenv("container", "")
	assert.Equal(t, resp.ErrDenied, ProtectedMode())
	t.Setenv("container", "oci")
	first, advice, _ := strings.Cut(string(ProtectedMode()), ". ")
	assert.Equal(t, "DENIED Redis is running in protected mode because protected mode is enabled and no password is set for the default user", first)
	assert.Contains(t, advice, "'--requirepass PASSWORD' to the container's command")
	t.Setenv("SEXTANT_COMPAT", "image")
	t.Setenv("REDIS_PASSWORD", "secret")
	assert.Contains(t, ProtectedMode(), first+". REDIS_PASSWORD is set")
}

func TestAdviceForADeniedFile(t *testing.T) {
	user, redis, root := owner{65532, 65532}, owner{999, 1000}, owner{}
	host, container := server{user, "/data", false}, server{user, "/data", true}
	const (
		chownVolume = "run 'chown -R 65532:65532' on the host directory or volume that is mounted at /data."
		giveAccess  = "To fix that, give user 65532 access to it with chown or chmod, or configure another path."
	)
	for name, c := range map[string]struct {
		server server
		file   file
		want   string
	}{
		"volume of Redis": {container, file{"/data", redis, fs.ModeDir | 0o755},
			`Sextant runs as user 65532:65532, and /data belongs to 999:1000 with mode 0755. Run the container as that owner, with 'user: "999:1000"' ` +
				"in a Compose file or '--user 999:1000'. Or " + chownVolume},
		"volume of root":       {container, file{"/data", root, fs.ModeDir | 0o755}, "0755. To fix that, " + chownVolume},
		"file on a host":       {host, file{"/data/dump.rdb", redis, 0o600}, "Run Sextant as that owner, or run 'chown -R 65532:65532 /data' if"},
		"shared directory":     {host, file{"/var/log", root, fs.ModeDir | 0o755}, giveAccess},
		"similar name":         {host, file{"/database", root, fs.ModeDir | 0o755}, giveAccess},
		"started in the root":  {server{user, "/", false}, file{"/", root, fs.ModeDir | 0o755}, "To fix that, set 'dir' to a directory that user 65532 may write."},
		"no configuration yet": {server{user, "", true}, file{"/data/redis.conf", root, 0o600}, giveAccess},
		"own file":             {container, file{"/data/nodes.conf", user, 0o400}, "Run 'chmod u+rwX /data/nodes.conf'."},
		"own directory":        {host, file{"/data", user, fs.ModeDir | 0o600}, "Run 'chmod u+rwX /data'."},
		"SELinux":              {container, file{"/data", user, fs.ModeDir | 0o700}, "add ':z' to the volume."},
		"group has access":     {host, file{"/data", owner{0, 65532}, fs.ModeDir | 0o770}, "That mode allows access"},
	} {
		assert.Contains(t, c.server.explainDenied(c.file), c.want, name)
	}
}

func TestForNamesTheFileThatRefused(t *testing.T) {
	t.Setenv("container", "oci")
	dir := t.TempDir()
	t.Chdir(dir)
	missing := filepath.Join(dir, "appendonlydir", "manifest")
	assert.Contains(t, For(fmt.Errorf("loading: %w", &fs.PathError{Path: missing, Err: syscall.EACCES}), dir), dir+" belongs to")
	assert.Contains(t, For(&os.LinkError{New: "dump.rdb", Err: syscall.EPERM}, dir), dir+" belongs to")
	assert.Equal(t, dir+" is on a read-only file system. Mount a writable volume there, without ':ro'.", For(&fs.PathError{Path: missing, Err: syscall.EROFS}, dir))
	for _, err := range []error{nil, syscall.EACCES, &fs.PathError{Path: missing, Err: syscall.ENOSPC}} {
		assert.Empty(t, For(err, dir), err)
	}
	assert.Empty(t, Unwritable(dir))
}

func TestAdviceForAFailedRename(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "dump.rdb")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	assert.Contains(t, For(&os.LinkError{New: path, Err: syscall.EBUSY}, dir), "Mount its directory instead.")
	assert.Empty(t, For(&fs.PathError{Path: path, Err: syscall.EBUSY}, dir))

	if os.Geteuid() != 0 {
		t.Skip("only root can give a file to another user")
	}
	require.NoError(t, os.Chown(path, 999, 999))
	denied := &os.LinkError{New: path, Err: syscall.EPERM}
	assert.NotContains(t, For(denied, dir), "sticky")
	require.NoError(t, os.Chmod(dir, fs.ModeSticky|0o777))
	assert.Contains(t, For(denied, dir), "its directory has the sticky bit. To fix that, run 'chown -R")
}
