package health

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The fields of INFO health. A setting is listed under its directive's name, so that CONFIG GET can stand in for the section.
const (
	FieldWriteError  = "health_write_error"
	FieldLinkError   = "health_link_error"
	FieldMemoryLimit = "health_memory_limit"
	FieldOpenSlots   = "health_open_slots"
	FieldUsers       = "health_users"
	FieldFinding     = "health_finding" // followed by a number; the value is a Finding in JSON

	FieldReplicasBehind = "health_replicas_behind"
	FieldCannotReach    = "health_cannot_reach"
	FieldEndpoint       = "health_endpoint"
)

// Sections are the arguments of an INFO command that returns all the fields that ParseReport reads.
var Sections = []string{"memory", "persistence", "replication", "health", "tls", "archive", "standby"}

// ComparedSettings are the directives that change the cluster's behavior after a failover or a slot migration if they differ.
// None may be a secret, because the metrics show their values.
var ComparedSettings = []string{
	"appendfsync", "appendonly", "cluster-allow-reads-when-down", "cluster-consistency", "cluster-node-timeout",
	"cluster-require-full-coverage", "cluster-strict-min-in-sync", "maxmemory-cache-databases", "maxmemory-policy", "min-replicas-max-lag",
	"min-replicas-to-write", "notify-keyspace-events", "proto-max-bulk-len", "save", "value-compression",
}

// Report is what a node says about itself. The zero value of a field never indicates a problem.
type Report struct {
	ClusterDown string // why cluster_state is not ok
	NotServing  string // why it does not serve as a primary
	Wait        string // see topology.ElectionWait.Text
	Loading     bool
	OpenSlots   int    // marked MIGRATING or IMPORTING
	WriteError  string // the error reply with which it refuses writes, or would as a primary
	SaveError   string // why its data is not being persisted
	AOF         bool   // it writes an AOF

	Replica  bool
	LinkDown bool
	Syncing  bool // a full sync is running, or the first one is about to begin
	NeverUp  bool // the link has not been up since the node started
	Diverged bool
	// LinkError says why the last attempt to connect to the primary failed.
	LinkError string
	// ReplicasBehind is true on a primary whose eligible replicas have all been too far behind for a handover for a node timeout.
	ReplicasBehind bool

	CannotReach  []string // the ids of the members that it has failed to reach for a node timeout
	Endpoint     bool     // it has a cluster endpoint
	StalledDisks []string // the ids of the running members that report a stalled disk

	UsedMemory  int64 // what counts toward MaxMemory
	MaxMemory   int64
	MemoryLimit int64 // of its container or host
	// On a node with cache databases, the estimated memory of those and of the other data. Otherwise both are 0.
	CacheMemory, ProtectedMemory int64

	Audits     bool   // it has an audit log
	AuditUsers string // see FieldAuditUsers

	Certificates []Certificate
	Settings     map[string]string // those of ComparedSettings that it revealed
	// UsersDigest covers the ACL users without their passwords. Users, if the collector may list them, has the full rules by name.
	UsersDigest string
	Users       map[string]string

	Archive   Archive
	Standby   *Standby // nil if the cluster accepts writes
	Published []Finding

	ArchiveProblem  string // why an archiver keeps failing
	StandbySettings string // the names of the settings that differ from the active cluster's shared ones
}

// Certificate is a TLS certificate in use.
type Certificate struct {
	Role      string // "server", "client" or "CA"
	ExpiresIn time.Duration
}

// ParseReport reads the fields of INFO, CLUSTER INFO and CONFIG GET. It accepts any subset, from any release, Redis or Valkey.
func ParseReport(f map[string]string) *Report {
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(f[name], 10, 64)
		return n
	}
	r := &Report{
		Loading: f["loading"] == "1", WriteError: f[FieldWriteError], OpenSlots: int(number(FieldOpenSlots)),
		Replica: f["role"] == "slave", LinkDown: f["master_link_status"] == "down", Syncing: f["master_sync_in_progress"] == "1",
		NeverUp: f["master_link_down_since_seconds"] == "-1", Diverged: f["slave_diverged"] == "1", LinkError: f[FieldLinkError],
		UsedMemory: number("used_memory") - number("mem_not_counted_for_evict"), MaxMemory: number("maxmemory"),
		MemoryLimit: cmp.Or(number(FieldMemoryLimit), number("total_system_memory")),
		CacheMemory: number("mem_cache_databases"), ProtectedMemory: number("mem_protected"),
		Settings: map[string]string{}, UsersDigest: f[FieldUsers], Wait: f["cluster_election_wait"],
		Archive: Archive{f[FieldArchiveID], number(FieldArchiveLag), number(FieldClockSkew), f[FieldArchiveWaiting]},

		ArchiveProblem: f[FieldArchiveProblem], ReplicasBehind: f[FieldReplicasBehind] == "1", Endpoint: f[FieldEndpoint] == "1",
	}
	r.AOF = f["aof_enabled"] == "1"
	r.Audits = f[FieldAudit] == "1"
	r.AuditUsers = f[FieldAuditUsers]
	if ids := f[FieldCannotReach]; ids != "" {
		r.CannotReach = strings.Split(ids, ",")
	}
	if ids := f["cluster_stalled_disks"]; ids != "" {
		r.StalledDisks = strings.Split(ids, ",")
	}
	if number(FieldStandbyReadOnly) == 1 {
		r.Standby = &Standby{f[FieldStandbyRole], number(FieldStandbyLag), number(FieldStandbyLoading) == 1, f[FieldStandbyProblem]}
		r.StandbySettings = f[FieldStandbySettings]
	}
	if _, reported := f[FieldLinkError]; reported && r.LinkError == "" && r.NeverUp { // the primary may be waiting out repl-diskless-sync-delay
		r.Syncing = true
	}
	if f["cluster_state"] == "fail" {
		r.ClusterDown = cmp.Or(f["cluster_fail_reason"], "cluster_state is fail")
	}
	if f["cluster_serving"] == "0" {
		r.NotServing = cmp.Or(f["cluster_not_serving_reason"], "cluster_serving is 0")
	}
	cannotEvict := f["maxmemory_policy"] == "noeviction" && r.CacheMemory == 0
	if _, reported := f[FieldWriteError]; !reported && r.MaxMemory > 0 && r.UsedMemory > r.MaxMemory && cannotEvict {
		r.WriteError = "OOM used memory is above maxmemory"
	}
	switch {
	case f["aof_last_write_status"] == "err":
		r.SaveError = "the last AOF write failed"
	case f["rdb_last_bgsave_status"] == "err" && number("rdb_saves_abandoned") != 1: // one pause of the disk needs no operator
		r.SaveError = "the last snapshot failed"
	}
	for _, role := range []string{"server", "client", "CA"} {
		if prefix := "tls_" + strings.ToLower(role) + "_cert_"; cmp.Or(f[prefix+"serial"], "none") != "none" {
			const century = 100 * 365 * 24 * 3600 // a Duration overflows at 292 years
			seconds := min(max(number(prefix+"expires_in_seconds"), 0), century)
			r.Certificates = append(r.Certificates, Certificate{role, time.Duration(seconds) * time.Second})
		}
	}
	for _, name := range ComparedSettings {
		if value, ok := f[name]; ok {
			r.Settings[name] = value
		}
	}
	for i := 0; f[FieldFinding+strconv.Itoa(i)] != ""; i++ {
		var finding Finding
		if json.Unmarshal([]byte(f[FieldFinding+strconv.Itoa(i)]), &finding) == nil && finding.Code != "" {
			r.Published = append(r.Published, finding)
		}
	}
	return r
}

// Encode returns f as the value of a FieldFinding.
func (f Finding) Encode() string {
	text, _ := json.Marshal(f) // strings cannot fail
	return string(text)
}

// ParseUsers reads the lines of ACL LIST. It sorts each user's password hashes, whose order has no meaning, and omits the payload
// flags, which have no effect and whose default depends on how the user was created.
func ParseUsers(lines []string) map[string]string {
	users := map[string]string{}
	for _, line := range lines {
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		var rules, hashes []string
		for _, word := range words[2:] {
			if word[0] == '#' {
				hashes = append(hashes, word)
			} else if !strings.HasSuffix(word, "sanitize-payload") {
				rules = append(rules, word)
			}
		}
		slices.Sort(hashes)
		users[words[1]] = strings.Join(append(rules, hashes...), " ")
	}
	return users
}

// DigestUsers returns the value of FieldUsers. It covers only the number of each user's passwords: the digest is public, and
// would otherwise allow guessing them offline.
func DigestUsers(users map[string]string) string {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(users)) {
		rules, hashes, _ := strings.Cut(users[name], " #")
		text = append(text, name+" "+rules+" "+strconv.Itoa(len(strings.Fields(hashes)))+"\n"...)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}
