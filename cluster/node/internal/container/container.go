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
	"slices"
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

func inImage() bool { return os.Getenv(modeEnv) == "image" || os.Getenv(modeEnv) == "entrypoint" }

// Options returns the options for loading the configuration of this process.
func Options() config.LoadOptions {
	o := config.LoadOptions{Unprotected: inImage() && PasswordVariable() == ""}
	if os.Getenv(modeEnv) == "entrypoint" && os.Geteuid() == 0 && os.Getenv("SKIP_DROP_PRIVS") == "" {
		o.Prepare = dropRoot
	}
	return o
}

// Load loads the configuration of this process with Options, and with the flags in the environment.
func Load(args []string, cwd string, stdin io.Reader) (*config.Config, error) {
	c, err := load(withVariables(args), cwd, stdin)
	if err != nil {
		return nil, err
	}
	v := c.Now()
	mayHavePassword := v.RequirePass != "" || v.ACLFile != "" || len(c.Users) > 0
	if name := PasswordVariable(); name != "" && !mayHavePassword && !c.Sentinel {
		c.Warnings = append(c.Warnings, "WARNING: "+name+" sets no password in this image, and keeps protected mode on by default. Use --requirepass.")
	}
	return c, nil
}

// withVariables adds the flags that the images of Redis Stack and Bitnami take from the environment for a data node. They precede
// the command's own flags, which therefore win. A variable that the command has already expanded is not added again.
func withVariables(args []string) []string {
	if !inImage() || slices.Contains(args, "--sentinel") {
		return args
	}
	firstFlag := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--") })
	if firstFlag < 0 {
		firstFlag = min(len(args), 1) // after the configuration file
	}
	var flags []string
	for _, name := range []string{"REDIS_ARGS", "REDIS_EXTRA_FLAGS"} {
		words := strings.Fields(os.Getenv(name))
		if !strings.Contains(" "+strings.Join(args, " ")+" ", " "+strings.Join(words, " ")+" ") {
			flags = append(flags, words...)
		}
	}
	return slices.Concat(args[:firstFlag], flags, args[firstFlag:])
}

// load tries as serverID if root may not read the configuration, which is how the official images read it. Root is refused without
// the capability DAC_OVERRIDE, and on NFS with root squash.
func load(args []string, cwd string, stdin io.Reader) (*config.Config, error) {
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

// PasswordVariable returns the name of a variable that turns authentication on in Bitnami's images, or "". This image does not apply
// it, because a shared env_file often sets it for another server. Laravel's .env files spell an absent password as null.
func PasswordVariable() string {
	for _, prefix := range []string{"REDIS_", "VALKEY_"} {
		for _, suffix := range []string{"PASSWORD", "PASSWORD_FILE", "ACLFILE"} {
			if value := strings.ToLower(os.Getenv(prefix + suffix)); inImage() && !slices.Contains([]string{"", "null", "(null)"}, value) {
				return prefix + suffix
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
