// Package remedy words the advice for failures that the server's environment causes: a file that its user may not use, and protected
// mode in a container. It only explains failures, and never decides whether the server starts.
package remedy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/sextantdb/sextant/cluster/node/internal/container"
	"github.com/sextantdb/sextant/resp"
)

// inContainer checks the conventional variable, which the Dockerfile sets because Docker does not.
func inContainer() bool { return os.Getenv("container") != "" }

// ProtectedMode returns the reply to a client that protected mode refuses. Clients match its first sentence, which is always Redis's.
func ProtectedMode() resp.Error {
	first, _, _ := strings.Cut(string(resp.ErrDenied), ". ")
	if name := container.PasswordVariable(); name != "" {
		first += ". " + name + " is set, but this image does not take a password from it"
	} else if !inContainer() {
		return resp.ErrDenied
	}
	return resp.Error(first + ". This server runs in a container, so connections from other containers and through published ports are not local. " +
		"Add '--requirepass PASSWORD' to the container's command ('command:' in a Compose file), and give clients that password. " +
		"If only trusted clients can reach the port, you can add '--protected-mode no' instead, which is the default of the Redis and Valkey images.")
}

// Unwritable explains why the server cannot create files in dataDir. It returns "" if it can, or if permissions are not the reason.
func Unwritable(dataDir string) string {
	// Without AT_EACCESS, the kernel ignores the capabilities of users other than root.
	err := unix.Faccessat(unix.AT_FDCWD, dataDir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	return For(&fs.PathError{Op: "access", Path: dataDir, Err: err}, dataDir)
}

// For returns the cause and the remedy if err is about a file's permissions, a read-only file system or a mounted file, and
// otherwise "". dataDir is "" if the configuration has not been loaded.
func For(err error, dataDir string) string {
	rename, isRename := errors.AsType[*os.LinkError](err)
	if isRename && errors.Is(err, syscall.EBUSY) {
		return "Sextant cannot replace " + rename.New + " if that file is a mount point. Mount its directory instead."
	}
	readOnly := errors.Is(err, syscall.EROFS)
	if !readOnly && !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	var path string
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		path = e.Path
	} else if isRename {
		path = rename.New
	} else {
		return ""
	}
	f, ok := nearestFile(path)
	if !ok {
		return ""
	}
	s := server{user: owner{os.Geteuid(), os.Getegid()}, dataDir: dataDir, container: inContainer()}
	if readOnly {
		return s.explainReadOnly(f.path)
	}
	if dir, _ := nearestFile(filepath.Dir(path)); isRename && dir.mode&fs.ModeSticky != 0 && f.owner.uid != s.user.uid {
		return fmt.Sprintf("Sextant runs as user %v, and cannot replace %s, which belongs to %v, because its directory has the sticky bit. "+
			"To fix that, %s", s.user, f.path, f.owner, s.grant(f.path))
	}
	return s.explainDenied(f)
}

type owner struct{ uid, gid int }

func (o owner) String() string { return fmt.Sprintf("%d:%d", o.uid, o.gid) }

type file struct {
	path  string
	owner owner
	mode  fs.FileMode
}

// nearestFile describes path or, if that is missing or out of reach, the closest directory above it. That directory refused the access.
func nearestFile(path string) (file, bool) {
	if !filepath.IsAbs(path) {
		cwd, err := syscall.Getwd() // os.Getwd needs access to the directory
		if err != nil {
			return file{}, false
		}
		path = filepath.Join(cwd, path)
	}
	for ; ; path = filepath.Dir(path) {
		if info, err := os.Stat(path); err == nil {
			stat := info.Sys().(*syscall.Stat_t)
			return file{path, owner{int(stat.Uid), int(stat.Gid)}, info.Mode()}, true
		}
		if path == "/" {
			return file{}, false
		}
	}
}

// server holds the facts about this process that the advice depends on.
type server struct {
	user      owner
	dataDir   string
	container bool
}

func (s server) explainReadOnly(path string) string {
	remedy := "Configure a path on a writable one. Under systemd, the unit must list it in ReadWritePaths."
	if s.container {
		remedy = "Mount a writable volume there, without ':ro'."
	}
	return path + " is on a read-only file system. " + remedy
}

func (s server) explainDenied(f file) string {
	cause := fmt.Sprintf("Sextant runs as user %v, and %s belongs to %v with mode %04o. ", s.user, f.path, f.owner, f.mode.Perm())
	needed := fs.FileMode(0o6)
	if f.mode.IsDir() {
		needed = 0o7
	}
	switch {
	case s.permissions(f)&needed == needed && s.container:
		return cause + "That mode allows access, so check the host's security policy. With SELinux, add ':z' to the volume."
	case s.permissions(f)&needed == needed:
		return cause + "That mode allows access, so check the file's attributes and the security policy, such as SELinux or AppArmor."
	case f.owner.uid == s.user.uid:
		return cause + "Run 'chmod u+rwX " + f.path + "'."
	case f.owner.uid == 0: // never advise running as root
		return cause + "To fix that, " + s.grant(f.path)
	case s.container:
		return cause + fmt.Sprintf(`Run the container as that owner, with 'user: "%v"' in a Compose file or '--user %[1]v'. Or `, f.owner) + s.grant(f.path)
	}
	return cause + "Run Sextant as that owner, or " + s.grant(f.path)
}

// permissions returns the three bits of f's mode that apply to the server's user. It ignores supplementary groups.
func (s server) permissions(f file) fs.FileMode {
	switch {
	case f.owner.uid == s.user.uid:
		return f.mode >> 6 & 0o7
	case f.owner.gid == s.user.gid:
		return f.mode >> 3 & 0o7
	}
	return f.mode & 0o7
}

// grant says how to give the server's user access to path. It suggests a recursive change only for the data directory, because
// other paths may be shared, like /var/log. The data directory defaults to the working directory, which may be shared too.
func (s server) grant(path string) string {
	switch {
	case s.dataDir == "/" && path == "/":
		return fmt.Sprintf("set 'dir' to a directory that user %d may write.", s.user.uid)
	case s.dataDir == "" || !strings.HasPrefix(path+"/", s.dataDir+"/"):
		return fmt.Sprintf("give user %d access to it with chown or chmod, or configure another path.", s.user.uid)
	case s.container:
		return fmt.Sprintf("run 'chown -R %v' on the host directory or volume that is mounted at %s.", s.user, s.dataDir)
	}
	return fmt.Sprintf("run 'chown -R %v %s' if that directory is only for this server, and otherwise set 'dir' to another.", s.user, s.dataDir)
}
