package clustermode

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/endpoint"
	"github.com/sextantdb/sextant/cluster/membership/health"
	"github.com/sextantdb/sextant/cluster/membership/identity"
	"github.com/sextantdb/sextant/cluster/membership/shared"
	"github.com/sextantdb/sextant/cluster/node/internal/config"
	"github.com/sextantdb/sextant/cluster/node/internal/host"
	"github.com/sextantdb/sextant/cluster/node/internal/logging"
	"github.com/sextantdb/sextant/cluster/node/internal/overlay"
	"github.com/sextantdb/sextant/cluster/node/internal/process"
	"github.com/sextantdb/sextant/cluster/recovery/feedserver"
	"github.com/sextantdb/sextant/cluster/recovery/standby/applier"
	"github.com/sextantdb/sextant/cluster/search"
	"github.com/sextantdb/sextant/cluster/shard/keygroup/registry"
	"github.com/sextantdb/sextant/resp/acl"
	"github.com/sextantdb/sextant/resp/dispatch"
	"github.com/sextantdb/sextant/resp/server"
	"github.com/sextantdb/sextant/resp/session"
	"github.com/sextantdb/sextant/store/stat"
)

// This file connects the cluster's shared users, libraries and settings to the node. sharedcommands.go changes them.

// loginTimeout is how long a new connection waits for the node to catch up, before its login is refused.
const loginTimeout = 2 * time.Second

// sharedState is the node's shared.Host.
type sharedState struct {
	// Immutable.
	host.Env
	SavedSharedState
	agent    *clusterAgent
	links    pubLinks
	filling  func() bool
	groups   *registry.Service
	search   *search.Service
	endpoint *endpoint.Endpoint
	feed     *feedserver.Service
	standby  *applier.Service
	tickets  *identity.Tickets

	disp    *dispatch.Dispatcher           // set by attach
	replica atomic.Pointer[shared.Replica] // set by attach
	// mayLogInEarly selects the users that need not wait for the node to catch up. It is set by attach.
	mayLogInEarly func(*acl.User) bool
	// loginsFrom is the cluster whose users all endpoint clients have been checked against. It is set by attach.
	loginsFrom atomic.Pointer[bus.ClusterID]

	// Owned by the replica.
	cluster bus.ClusterID // of the applied register
	wasOpen bool          // logins were possible before the current suspension
}

func newSharedState(e host.Env, from SavedSharedState, a *clusterAgent, links pubLinks, filling func() bool) *sharedState {
	return &sharedState{Env: e, SavedSharedState: from, agent: a, links: links, filling: filling, cluster: from.saved.Cluster}
}

// SavedSharedState is the node's copy as it was at startup, and the overlay that has applied its settings.
type SavedSharedState struct {
	path    string
	saved   shared.Register
	overlay *overlay.Overlay
}

// LoadSharedState reads the node's copy and applies its settings, from which the node is then built. reservedFiles returns
// the number of descriptors that maxclients must leave to the node.
func LoadSharedState(cfg *config.Config, log *logging.Log, reservedFiles func(*config.Values) int64) (SavedSharedState, error) {
	v := cfg.Now()
	s := SavedSharedState{path: v.Path(v.ClusterConfigFile) + ".shared"}
	file, err := os.ReadFile(s.path)
	if err == nil {
		s.saved, err = shared.Decode(file)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("Cannot read %s: %w. Remove the file to fetch the shared state from the other nodes.", s.path, err)
	}
	s.overlay = overlay.New(cfg, s.saved.State)
	var names []string
	for _, e := range s.saved.State.Of(shared.Setting) {
		names = append(names, string(e.Name))
	}
	if len(names) == 0 {
		return s, nil
	}
	now := cfg.Now()
	if now.LogLevel != v.LogLevel || logging.FormatOf(now) != logging.FormatOf(v) {
		log.SetLevel(now.LogLevel.String())
		log.SetFormat(logging.FormatOf(now))
	}
	if now.MaxClients > v.MaxClients {
		process.CapMaxClients(cfg, log, reservedFiles(now))
	}
	log.Info("These directives were set through the cluster endpoint and override the configuration: {directives}", zap.String("directives", strings.Join(names, " ")))
	return s, nil
}

// attach applies the saved users and libraries, and suspends logins if the node has to catch up.
func (s *sharedState) attach(disp *dispatch.Dispatcher, isMember func(*acl.User) bool, to overlay.Node) {
	s.disp = disp
	s.mayLogInEarly = func(u *acl.User) bool { return isMember(u) || s.overlay.MayRecover(u) }
	s.overlay.Attach(to)
	s.loginsFrom.Store(new(bus.ClusterID))
	r := shared.NewReplica(s, shared.NewMachine(s.saved, host.RandomUint64()))
	s.wasOpen = !r.Status().CatchingUp
	if !s.wasOpen { // no client can log in before the node has caught up
		s.loginsFrom.Store(new(s.agent.nextView.Load().Cluster))
	}
	s.replica.Store(r)
}

func (s *sharedState) replicate() { s.replica.Load().Run(s.Quit) }

func (s *sharedState) receive(from bus.NodeID, part *bus.SharedPart) bool {
	return s.replica.Load().Receive(from, part)
}

func (s *sharedState) restoreLibraries() {
	if err := s.overlay.RestoreLibraries(); err != nil {
		s.Log.Warn("The shared function libraries conflict with those of the data set: {error}", zap.Error(err))
	}
}

// viewChanged may be called before attach.
func (s *sharedState) viewChanged() {
	if r := s.replica.Load(); r != nil {
		r.Wake()
		s.groups.Wake()
	}
}

func (s *sharedState) Membership() shared.Membership {
	return shared.MembershipOf(s.agent.nextView.Load(), NodeTimeout(s.Config.Now()), s.agent.absent)
}

// Send drops a message that the link cannot take, because the protocol repeats it.
func (s *sharedState) Send(to bus.NodeID, parts []*bus.SharedPart) {
	if _, member := s.agent.View().Find(to); !member {
		return
	}
	s.agent.Ping(to) // for Member.Absent
	frames := make([][]byte, len(parts))
	for i, part := range parts {
		frames[i] = s.links.Encode(part)
	}
	s.links.wire.net.QueueBounded(to, frames)
}

func (s *sharedState) Save(contents string) error { return config.ReplaceFile(s.path, contents) }

func (s *sharedState) Apply(r shared.Register) error {
	if r.Cluster != s.cluster { // reverting could lock out the operator who has reset the node
		s.cluster = r.Cluster
		s.overlay.Forget()
	}
	s.feed.Accepted(r.State)
	return cmp.Or(s.standby.Accepted(r.State), s.groups.Accepted(r.State), s.overlay.Apply(r.State), s.search.Accepted(r.State))
}

func (s *sharedState) Changed(old, now shared.Status) {
	if now.State.Version != old.State.Version {
		s.Log.Info("The shared users, libraries and settings are at version {version}.", zap.Uint64("version", now.State.Version))
	}
	if now.Problem != "" && now.Problem != old.Problem {
		s.Log.Warn("The shared state is not fully in effect: {error}", zap.String("error", now.Problem))
	}
	switch {
	case now.CatchingUp && !old.CatchingUp:
		s.disp.SuspendLogins(loginTimeout, s.mayLogInEarly)
	case old.CatchingUp && !now.CatchingUp:
		if s.wasOpen {
			s.closeEarlyLogins(now.State)
		}
		s.wasOpen = true
		defer s.disp.ResumeLogins()
	}
	if now.SyncedWith != old.SyncedWith {
		s.loginsFrom.Store(&now.SyncedWith)
	}
}

// mayForward reports false between a join and closeEarlyLogins. The owner of a key trusts the entry node's login, and until then
// a client may have logged in with a password that the cluster does not accept.
func (s *sharedState) mayForward() bool {
	v := s.agent.nextView.Load()
	return !v.Nodes[v.Me].Endpoint || v.VoterVer == 0 || *s.loginsFrom.Load() == v.Cluster
}

// closeEarlyLogins disconnects the endpoint clients that logged in before the node joined, as a user that the cluster defines.
func (s *sharedState) closeEarlyLogins(state shared.State) {
	s.disp.Each(func(sess *session.Session, c *server.Conn) bool {
		if account := sess.Account(); account != nil && sess.Endpoint() {
			if _, defined := state.Get(shared.User, account.Name); defined {
				c.CloseAsync(server.ErrClosedByServer)
			}
		}
		return true
	})
}

func (s *sharedState) status() *shared.Status { return s.replica.Load().Status() }

func (s *sharedState) findings() (findings []health.Finding) {
	if problem := s.status().Problem; problem != "" {
		findings = append(findings, health.Finding{
			Code: "shared-state-failed", Severity: health.Degraded, Summary: problem, Private: true,
			Advice: "Remove the cause, change the item through the endpoint, or release it with SHAREDSTATE RELEASE.",
		})
	}
	if s.overlay.IgnoresACLFile() {
		findings = append(findings, health.Finding{
			Code: "reload-failed", Severity: health.Warning, Summary: "an edit of a shared user in the aclfile is not in effect; ACL LOAD names the user",
			Advice: "Make the change with ACL SETUSER or ACL DELUSER, or release the user with SHAREDSTATE RELEASE.",
		})
	}
	return findings
}

func (s *sharedState) register(section *stat.Section) {
	section.Int("shared_state_version", "version of the shared users, libraries and settings", stat.Gauge, func() int64 { return int64(s.status().State.Version) })
	section.Int("shared_state_entries", "shared users, libraries and settings, including deleted ones", stat.Gauge, func() int64 { return int64(len(s.status().State.Entries)) })
	section.Int("shared_state_bytes", "size of their names and values", stat.Gauge, func() int64 { return int64(s.status().State.Bytes()) })
}
