// Package container makes the server in the compat image start as the official Redis and Valkey images do. The server changes
// owners itself, because only the parsed configuration names its files. The package has no effect outside that image.
package container

import (
	"fmt"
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
	if mode == "entrypoint" && os.Geteuid() == 0 {
		o.Prepare = dropRoot
	}
	return o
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
	dir := dataVolume(v)
	if err := chownMatches(dir, serverFiles(c, v), serverID); err != nil {
		c.Warnings = append(c.Warnings, fmt.Sprintf("WARNING: Cannot give the server's files in %s to user %d: %v", dir, serverID, err))
	}
	if err := switchUser(serverID); err != nil {
		return fmt.Errorf("cannot switch to user %d: %w", serverID, err)
	}
	return nil
}
