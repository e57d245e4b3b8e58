package api

import (
	"slices"
	"strings"

	"github.com/sextantdb/sextant/resp/command/dist"
)

// A program that embeds the console may describe a call without Command.Dist, as in release 0.3.0. These lists keep that release's
// rules for it. They are frozen, and the server does not use them.
var legacyTraits = map[dist.Traits]string{
	dist.Reports: `ping echo time info role lastsave command
		acl|cat acl|dryrun acl|genpass acl|getuser acl|list acl|users acl|whoami client|getname client|id client|info client|list
		cluster|count-failure-reports cluster|countkeysinslot cluster|getkeysinslot cluster|getslotmigrations cluster|info cluster|keyslot
		cluster|links cluster|myid cluster|myshardid cluster|nodes cluster|replicas cluster|shards cluster|slaves cluster|slot-stats cluster|slots
		command|count command|docs command|getkeys command|getkeysandflags command|info command|list commandlog|get commandlog|len config|get
		function|dump function|list function|stats hotkeys|get latency|doctor latency|graph latency|histogram latency|history latency|latest
		memory|doctor memory|malloc-stats memory|stats module|list pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels
		pubsub|shardnumsub script|exists script|show sharedstate|list slowlog|get slowlog|len`,
	dist.Session: `auth hello reset quit select asking readonly readwrite multi exec discard watch unwatch wait waitaof
		subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe monitor sync psync replconf script|debug
		client|caching client|capa client|import-source client|import-stream client|no-evict client|no-touch client|reply client|setinfo
		client|setname client|tracking`,
	dist.Text: `info lolwut client|info client|list cluster|info cluster|nodes latency|doctor latency|graph memory|doctor memory|malloc-stats`,
}

func legacySpec(name string) *dist.Spec {
	var spec dist.Spec
	for trait, names := range legacyTraits {
		if slices.Contains(strings.Fields(names), name) {
			spec.Traits |= trait
		}
	}
	if strings.HasSuffix(name, "|help") {
		spec.Traits |= dist.Reports
	}
	spec.Script = map[string]dist.Script{"eval_ro": dist.ByText, "evalsha_ro": dist.ByDigest, "fcall_ro": dist.ByFunction}[name]
	return &spec
}
