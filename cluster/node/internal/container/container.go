// Package container makes the server in the compat image start as the official Redis and Valkey images do. The server changes
// owners itself, because only the parsed configuration names its files. The package has no effect outside that image.
package container

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

const (
	// modeEnv is private to the image. The Dockerfile sets it to "image", and the entry point to "entrypoint" if it starts the server.
	modeEnv = "SEXTANT_COMPAT"
	volume  = "/data"
	// serverID is the user and the group of the official images.
	serverID = 999
)

// Options returns the options for loading the configuration of this process.
func Options() config.LoadOptions {
	mode := os.Getenv(modeEnv)
	o := config.LoadOptions{Unprotected: mode == "image" || mode == "entrypoint", PasswordVariable: passwordVariable()}
	if mode == "entrypoint" && os.Geteuid() == 0 && os.Getenv("SKIP_DROP_PRIVS") == "" {
		o.Prepare = dropRoot
	}
	return o
}

// Load loads the configuration of this process with Options. If root may not read it, Load tries as serverID, which is how the official
// images read it. Root is refused without the capability DAC_OVERRIDE, and on NFS with root squash.
func Load(args []string, cwd string, stdin io.Reader) (*config.Config, error) {
	o := Options()
	var consumed bytes.Buffer
	c, err := o.Load(args, cwd, io.TeeReader(stdin, &consumed))
	stillRoot := o.Prepare != nil && os.Geteuid() == 0
	if !errors.Is(err, fs.ErrPermission) || !stillRoot || borrowUser(serverID) != nil {
		return c, err
	}
	o.Prepare = func(c *config.Config, v *config.Values) error {
		if err := restoreRoot(); err != nil {
			return fmt.Errorf("cannot switch back to root: %w", err)
		}
		return dropRoot(c, v)
	}
	return o.Load(args, cwd, io.MultiReader(&consumed, stdin))
}

// passwordVariable returns the name of a variable that turns authentication on in Bitnami's images or Redis Stack's, or "".
func passwordVariable() string {
	for _, prefix := range []string{"REDIS_", "VALKEY_"} {
		for _, suffix := range []string{"PASSWORD", "PASSWORD_FILE", "ACLFILE"} {
			if os.Getenv(prefix+suffix) != "" {
				return prefix + suffix
			}
		}
	}
	for _, name := range []string{"REDIS_ARGS", "REDIS_EXTRA_FLAGS"} {
		for _, flag := range []string{"--requirepass", "--aclfile", "--user"} {
			if strings.Contains(os.Getenv(name), flag) {
				return name
			}
		}
	}
	return ""
}

// dataVolume returns the directory in which owners change. As in the official images, a container's working directory can replace /data.
func dataVolume(v *config.Values) string {
	if cwd, err := os.Getwd(); err == nil && cwd == v.Dir && cwd != "/" && !strings.HasPrefix(cwd, volume+"/") {
		return cwd
	}
	return volume
}

// dropRoot gives the server's files to serverID and switches to that user. As in Redis's image, a container that lacks the
// capability for either step still starts.
func dropRoot(c *config.Config, v *config.Values) error {
	if err := probeUser(serverID); err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: The server runs as root, because it cannot switch to user %d: %v. "+
			`Set 'user: "%[1]d:%[1]d"', or add the capabilities SETUID, SETGID and CHOWN.`, serverID, err))
		return nil
	}
	if os.Getenv("SKIP_FIX_PERMS") == "" {
		fixOwners(c, v)
	}
	if err := switchUser(serverID); err != nil {
		return fmt.Errorf("cannot switch to user %d: %w", serverID, err)
	}
	return nil
}

// fixOwners gives the server's files in the data volume to serverID, and also a Sentinel's configuration.
func fixOwners(c *config.Config, v *config.Values) {
	dir := dataVolume(v)
	if err := chownMatches(dir, serverFiles(c, v), serverID); err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: Cannot give the server's files in %s to user %d: %v", dir, serverID, err))
	}
	if !c.Sentinel || c.File() == "" {
		return
	}
	if err := grantLoneFile(c.File(), serverID); err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: Cannot give %s to user %d: %v", c.File(), serverID, err))
	}
}
