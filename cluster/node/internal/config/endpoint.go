package config

import (
	"slices"
	"strings"
)

func parallelUsersDirective() *directive {
	d := &directive{
		name: "cluster-endpoint-parallel-users", flags: mutable | multi | unlisted, accepts: "user ...",
		doc:     "Like cluster-endpoint-parallel, only for the connections of these ACL users.",
		initial: func(v *Values) { v.ClusterEndpointParallelUsers = nil },
		get:     func(v *Values) string { return strings.Join(v.ClusterEndpointParallelUsers, " ") },
		set: func(v *Values, words []string, _ setting) error {
			v.ClusterEndpointParallelUsers = slices.Collect(strings.FieldsSeq(strings.Join(words, " ")))
			return nil
		},
		lines: func(v *Values) ([]string, bool) {
			if len(v.ClusterEndpointParallelUsers) == 0 {
				return nil, false
			}
			line := JoinArgs(v.ClusterEndpointParallelUsers...)
			if len(v.ClusterEndpointParallelUsers) == 1 { // the parser splits a lone argument again
				line = JoinArgs(line)
			}
			return []string{line}, true
		},
	}
	return d.needs(5)
}
