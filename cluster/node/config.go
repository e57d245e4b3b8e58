package node

import (
	"io"

	"github.com/sextantdb/sextant/cluster/node/internal/config"
)

// CompatVersion is the Redis version of the data files and of replication. Clients see the directive reported-redis-version.
const CompatVersion = config.CompatVersion

// ReportedVersion is the default of reported-redis-version.
const ReportedVersion = config.ReportedVersion

// Load parses redis-server style arguments: "[/path/to/redis.conf] [--directive value ...] [-]".
// A "-" reads more directives from stdin, and --sentinel selects Sentinel mode. Relative paths are
// resolved against cwd, which is also the default for dir. Any error is a *FatalError.
func Load(args []string, cwd string, stdin io.Reader) (*Config, error) {
	return config.Load(args, cwd, stdin)
}

// The configuration and the types of its values.
type (
	Config           = config.Config
	Values           = config.Values
	FatalError       = config.FatalError
	Description      = config.Description
	LogLevel         = config.LogLevel
	Supervised       = config.Supervised
	SyslogFacility   = config.SyslogFacility
	AppendFsync      = config.AppendFsync
	DisklessLoad     = config.DisklessLoad
	TLSAuthClients   = config.TLSAuthClients
	CertUserField    = config.CertUserField
	OOMScoreAdj      = config.OOMScoreAdj
	ACLPubsubDefault = config.ACLPubsubDefault
	SanitizeDump     = config.SanitizeDump
	Permission       = config.Permission
	EndpointType     = config.EndpointType
	PropagationError = config.PropagationError
	EvictionPolicy   = config.EvictionPolicy
	Consistency      = config.Consistency
	ReplicaReads     = config.ReplicaReads
	BusAuth          = config.BusAuth
	ShutdownFlags    = config.ShutdownFlags
	SavePoint        = config.SavePoint
	HostPort         = config.HostPort
	OutputLimits     = config.OutputLimits
	OutputLimit      = config.OutputLimit
)

// Values of LogLevel.
const (
	LogDebug   = config.LogDebug
	LogVerbose = config.LogVerbose
	LogNotice  = config.LogNotice
	LogWarning = config.LogWarning
	LogNothing = config.LogNothing
)

// Values of Supervised.
const (
	SupervisedNo      = config.SupervisedNo
	SupervisedUpstart = config.SupervisedUpstart
	SupervisedSystemd = config.SupervisedSystemd
	SupervisedAuto    = config.SupervisedAuto
)

// Values of AppendFsync.
const (
	FsyncEverySecond = config.FsyncEverySecond
	FsyncAlways      = config.FsyncAlways
	FsyncNo          = config.FsyncNo
)

// Values of DisklessLoad.
const (
	DisklessLoadDisabled  = config.DisklessLoadDisabled
	DisklessLoadOnEmptyDB = config.DisklessLoadOnEmptyDB
	DisklessLoadSwapDB    = config.DisklessLoadSwapDB
	DisklessLoadFlush     = config.DisklessLoadFlush
)

// Values of TLSAuthClients.
const (
	TLSAuthNo       = config.TLSAuthNo
	TLSAuthYes      = config.TLSAuthYes
	TLSAuthOptional = config.TLSAuthOptional
)

// Values of OOMScoreAdj.
const (
	OOMScoreNo       = config.OOMScoreNo
	OOMScoreRelative = config.OOMScoreRelative
	OOMScoreAbsolute = config.OOMScoreAbsolute
)

// Values of ACLPubsubDefault.
const (
	ACLResetChannels = config.ACLResetChannels
	ACLAllChannels   = config.ACLAllChannels
)

// Values of SanitizeDump.
const (
	SanitizeNo      = config.SanitizeNo
	SanitizeYes     = config.SanitizeYes
	SanitizeClients = config.SanitizeClients
)

// Values of EndpointType.
const (
	EndpointIP       = config.EndpointIP
	EndpointHostname = config.EndpointHostname
	EndpointUnknown  = config.EndpointUnknown
)

// Values of PropagationError.
const (
	PropagationIgnore          = config.PropagationIgnore
	PropagationPanic           = config.PropagationPanic
	PropagationPanicOnReplicas = config.PropagationPanicOnReplicas
)

// Values of Consistency.
const (
	ConsistencyAsync  = config.ConsistencyAsync
	ConsistencyStrict = config.ConsistencyStrict
)

// Values of ReplicaReads.
const (
	ReplicaReadsNo    = config.ReplicaReadsNo
	ReplicaReadsStale = config.ReplicaReadsStale
)

// Values of BusAuth.
const (
	BusAuthHMAC = config.BusAuthHMAC
	BusAuthTLS  = config.BusAuthTLS
	BusAuthNone = config.BusAuthNone
)

// Values of ShutdownFlags.
const (
	ShutdownSave     = config.ShutdownSave
	ShutdownNoSave   = config.ShutdownNoSave
	ShutdownNow      = config.ShutdownNow
	ShutdownForce    = config.ShutdownForce
	ShutdownSafe     = config.ShutdownSafe
	ShutdownFailover = config.ShutdownFailover
)

// Values of CertUserField.
const (
	CertUserOff = config.CertUserOff
	CertUserCN  = config.CertUserCN
	CertUserURI = config.CertUserURI
)
