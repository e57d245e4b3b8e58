package config

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sextantdb/sextant/cluster/textfile"
	"github.com/sextantdb/sextant/resp/command/admin"
)

// ReadPassword returns the whole text of a password file. An empty file is an error, because it would turn authentication off.
func ReadPassword(path string) (string, error) {
	contents, err := textfile.Read(path)
	if err == nil && strings.TrimSpace(contents) == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return contents, err
}

func masterAuthFollows(v *Values) bool { return v.MasterAuth == "" || v.MasterAuth == v.RequirePass }

func (c *Config) loadPasswordFile(v *Values) error {
	if c.Sentinel && (v.RequirePassFile != "" || v.ACLFileAutoReload) {
		return errors.New("requirepass-file and aclfile-auto-reload are not supported in Sentinel mode")
	}
	if v.RequirePassFile == "" {
		return nil
	}
	password, err := ReadPassword(v.Path(v.RequirePassFile))
	if err != nil {
		return fmt.Errorf("Cannot read requirepass-file: %w", err)
	}
	if masterAuthFollows(v) {
		v.MasterAuth = password
	}
	v.RequirePass, v.filePassword = password, password
	return nil
}

// SetPassword applies new contents of requirepass-file.
func SetPassword(c *Config, password string) error {
	params := []admin.Param{{Name: "requirepass", Value: password}}
	if masterAuthFollows(c.Now()) {
		params = append(params, admin.Param{Name: "masterauth", Value: password})
	}
	if refusal := c.Set(params, false, false); refusal != "" {
		return refusal
	}
	c.Change(func(v *Values) { v.filePassword = password })
	return nil
}

// comesFromPasswordFile reports whether CONFIG REWRITE must omit a directive, because a start takes its value from requirepass-file.
func comesFromPasswordFile(v *Values, name string) bool {
	if v.RequirePassFile == "" {
		return false
	}
	return name == "requirepass" || name == "masterauth" && (masterAuthFollows(v) || v.MasterAuth == v.filePassword)
}
