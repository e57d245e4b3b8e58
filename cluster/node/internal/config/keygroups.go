package config

import (
	"strings"

	"github.com/sextantdb/sextant/cluster/shard/keygroup"
)

// keyGroupDirective returns cluster-key-group. Each line adds to the earlier ones.
func keyGroupDirective() *directive {
	return &directive{
		name: "cluster-key-group", flags: fixed | multi | unlisted, accepts: "name [prefix ...]",
		doc:     "Keep all keys with these prefixes in one slot. A name alone selects a preset. May be repeated. The node adds the groups that its cluster lacks.",
		initial: func(v *Values) { v.ClusterKeyGroups = nil },
		get:     func(v *Values) string { return strings.Join(v.ClusterKeyGroups.Lines(), "\n") },
		set: func(v *Values, words []string, _ setting) (err error) {
			words = strings.Fields(strings.Join(words, " "))
			if len(words) == 0 {
				v.ClusterKeyGroups = nil
				return nil
			}
			v.ClusterKeyGroups, err = keygroup.Add(v.ClusterKeyGroups, words)
			return err
		},
		lines: func(v *Values) (lines []string, force bool) {
			for _, line := range v.ClusterKeyGroups.Lines() {
				lines = append(lines, JoinArgs(keygroup.Configured(line)...))
			}
			return lines, len(lines) > 0
		},
	}
}
