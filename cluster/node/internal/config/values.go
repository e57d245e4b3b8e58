package config

import (
	"net/netip"

	"github.com/sextantdb/sextant/resp/command"
	"github.com/sextantdb/sextant/resp/command/admin"
	"github.com/sextantdb/sextant/store"
	"github.com/sextantdb/sextant/store/series"
	"github.com/sextantdb/sextant/store/slot"
)

// Values is an immutable snapshot of the configuration, with one field per directive.
type Values struct {
	Explicit     Explicit
	filePassword string // the last content of requirepass-file

	// Clients

	Bind                    []string
	Port                    int64
	TLSPort                 int64
	UnixSocket              string
	UnixSocketGroup         string
	UnixSocketPerm          int64
	ReportedRedisVersion    string
	TCPBacklog              int64
	TCPKeepalive            int64
	Timeout                 int64
	MaxClients              int64
	ProtectedMode           bool
	BindSourceAddr          string
	SocketMarkID            int64
	EventLoops              int64
	IOThreads               int64
	IOUring                 bool
	IOThreadsDoReads        bool
	ProtoMaxBulkLen         int64
	ClientQueryBufferLimit  int64
	ClientOutputBufferLimit OutputLimits
	MaxMemoryClients        int64

	// TLS

	TLSCluster             bool
	TLSReplication         bool
	TLSAuthClients         TLSAuthClients
	TLSAuthClientsUser     CertUserField
	TLSAutoReloadInterval  int64
	TLSCertFile            string
	TLSKeyFile             string
	TLSKeyFilePass         string
	TLSClientCertFile      string
	TLSClientKeyFile       string
	TLSClientKeyFilePass   string
	TLSDHParamsFile        string
	TLSCACertFile          string
	TLSCACertDir           string
	TLSProtocols           string
	TLSCiphers             string
	TLSCiphersuites        string
	TLSPreferServerCiphers bool
	TLSSessionCaching      bool
	TLSSessionCacheSize    int64
	TLSSessionCacheTimeout int64

	// The process

	AvailabilityZone     string
	Daemonize            bool
	Supervised           Supervised
	PIDFile              string
	LogLevel             LogLevel
	LogFormat            LogFormat
	LogTimestampFormat   LogTimestampFormat
	LogFile              string
	AuditLogFile         string
	AuditUsers           []string
	SyslogEnabled        bool
	SyslogIdent          string
	SyslogFacility       SyslogFacility
	CrashLogEnabled      bool
	CrashMemcheckEnabled bool
	AlwaysShowLogo       bool
	SetProcTitle         bool
	ProcTitleTemplate    string
	LocaleCollate        string
	HugePages            bool
	DisableTHP           bool
	OOMScoreAdj          OOMScoreAdj
	OOMScoreAdjValues    [3]int
	ServerCPUList        string
	BioCPUList           string
	AOFRewriteCPUList    string
	BgsaveCPUList        string
	IgnoreWarnings       string
	ShutdownTimeout      int64
	ShutdownOnSigint     ShutdownFlags
	ShutdownOnSigterm    ShutdownFlags
	Hz                   int64
	DynamicHz            bool
	WatchdogPeriod       int64
	UseExitOnPanic       bool

	// Security

	RequirePass            string
	RequirePassFile        string
	RequirePassOverlap     int64
	ACLFileAutoReload      bool
	MasterAuth             string
	MasterUser             string
	ACLFile                string
	ACLPubsubDefault       ACLPubsubDefault
	ACLLogMaxLen           int64
	EnableProtectedConfigs Permission
	EnableDebugCommand     Permission
	EnableModuleCommand    Permission
	HideUserDataFromLog    bool
	EnableDebugAssert      Permission

	// Data

	Databases                     int64
	MaxMemory                     int64
	MaxMemoryPolicy               EvictionPolicy
	MaxMemoryCacheDatabases       store.DatabaseSet
	MaxMemoryCachePolicy          EvictionPolicy
	MaxMemorySamples              int64
	MaxMemoryEvictionTenacity     int64
	LFULogFactor                  int64
	LFUDecayTime                  int64
	ValueCompression              bool
	ImportMode                    bool
	ActiveExpireEffort            int64
	LazyfreeLazyEviction          bool
	DualChannelReplicationEnabled bool
	LazyfreeLazyExpire            bool
	LazyfreeLazyServerDel         bool
	LazyfreeLazyUserDel           bool
	LazyfreeLazyUserFlush         bool
	ActiveRehashing               bool
	JemallocBgThread              bool
	ActiveDefrag                  bool
	ActiveDefragCycleMin          int64
	ActiveDefragCycleMax          int64
	ActiveDefragThresholdLower    int64
	ActiveDefragThresholdUpper    int64
	ActiveDefragMaxScanFields     int64
	ActiveDefragIgnoreBytes       int64
	HashMaxListpackEntries        int64
	HashMaxListpackValue          int64
	SetMaxIntsetEntries           int64
	SetMaxListpackEntries         int64
	SetMaxListpackValue           int64
	ZSetMaxListpackEntries        int64
	ZSetMaxListpackValue          int64
	ListMaxListpackSize           int64
	ListCompressDepth             int64
	StreamNodeMaxBytes            int64
	StreamNodeMaxEntries          int64
	Filters                       admin.FilterDefaults
	Series                        series.Settings
	SeriesThreads                 int64
	SeriesCompactionPolicy        string
	seriesProtocol                string
	seriesTopologyEvents          bool
	SearchDialect                 int64
	SearchTimeout                 int64
	ignoredSearch                 [len(ignoredSearchOptions)]string
	StreamIdmpDuration            int64
	StreamIdmpMaxSize             int64
	HLLSparseMaxBytes             int64
	TrackingTableMaxKeys          int64
	NotifyKeyspaceEvents          command.EventClass
	BusyReplyThreshold            int64
	ScriptMemoryLimit             int64

	// Watching

	SlowlogLogSlowerThan           int64
	SlowlogMaxLen                  int64
	CommandlogRequestLargerThan    int64
	CommandlogLargeRequestMaxLen   int64
	CommandlogReplyLargerThan      int64
	CommandlogLargeReplyMaxLen     int64
	ClusterSlotStatsEnabled        SlotStats
	LatencyMonitorThreshold        int64
	LatencyTracking                bool
	LatencyTrackingInfoPercentiles []float64

	// Persistence

	Save                              []SavePoint
	Dir                               string
	DBFilename                        string
	RDBCompression                    bool
	RDBChecksum                       bool
	RDBDialect                        RDBDialect
	RDBSkipModuleKeys                 bool
	RDBVersionCheck                   VersionCheck
	RDBDelSyncFiles                   bool
	SnapshotMemoryLimit               int64
	RDBSaveIncrementalFsync           bool
	RDBKeySaveDelay                   int64
	KeyLoadDelay                      int64
	LoadingProcessEventsIntervalBytes int64
	StopWritesOnBgsaveError           bool
	SanitizeDumpPayload               SanitizeDump
	AppendOnly                        bool
	AppendFilename                    string
	AppendDirname                     string
	AppendFsync                       AppendFsync
	NoAppendfsyncOnRewrite            bool
	AutoAOFRewritePercentage          int64
	AutoAOFRewriteMinSize             int64
	AOFLoadTruncated                  bool
	AOFUseRDBPreamble                 bool
	AOFRewriteIncrementalFsync        bool
	AOFChecksums                      bool
	AOFTimestampEnabled               bool
	AOFDisableAutoGC                  bool

	// Replication

	ReplicaOf                    HostPort
	ReplicaServeStaleData        bool
	ReplicaReadOnly              bool
	ReplicaIgnoreMaxMemory       bool
	ReplicaLazyFlush             bool
	ReplicaPriority              int64
	ReplicaAnnounced             bool
	ReplicaAnnounceIP            string
	ReplicaAnnouncePort          int64
	ReplicaIgnoreDiskWriteErrors bool
	PropagationErrorBehavior     PropagationError
	ReplTimeout                  int64
	ReplPingReplicaPeriod        int64
	ReplDisklessSync             bool
	ReplDisklessSyncDelay        int64
	ReplDisklessSyncMaxReplicas  int64
	ReplDisklessLoad             DisklessLoad
	ReplDisableTCPNodelay        bool
	ReplBacklogSize              int64
	ReplBacklogTTL               int64
	ReplTail                     bool
	ReplTailSize                 int64
	MinReplicasToWrite           int64
	MinReplicasMaxLag            int64

	// Cluster

	ClusterEnabled                  bool
	ClusterConfigFile               string
	ClusterNodeTimeout              int64
	ClusterPort                     int64
	ClusterEndpointPort             int64
	ClusterEndpointTLSPort          int64
	ClusterEndpointReaderPort       int64
	ClusterEndpointReaderTLSPort    int64
	ClusterKeyGroups                *slot.Groups
	ClusterEndpointParallel         bool
	ClusterEndpointParallelUsers    []string
	ClusterEndpointTrustedProxies   []netip.Prefix
	ClusterEndpointRetryTimeout     int64
	ClusterDatabases                int64
	ClusterPingInterval             int64
	ClusterAnnounceIP               string
	ClusterAnnouncePort             int64
	ClusterAnnounceTLSPort          int64
	ClusterAnnounceBusPort          int64
	ClusterAnnounceClientIPv4       string
	ClusterAnnounceClientIPv6       string
	ClusterAnnounceClientPort       int64
	ClusterAnnounceClientTLSPort    int64
	ClusterBlacklistTTL             int64
	ClusterManualFailoverTimeout    int64
	ClusterAnnounceHostname         string
	ClusterAnnounceHumanNodename    string
	ClusterPreferredEndpointType    EndpointType
	ClusterReplicaValidityFactor    int64
	ClusterReplicaNoFailover        bool
	ClusterMigrationBarrier         int64
	ClusterAllowReplicaMigration    bool
	ClusterRequireFullCoverage      bool
	ClusterAllowReadsWhenDown       bool
	ClusterAllowPubsubshardWhenDown bool
	ClusterLinkSendbufLimit         int64

	// Cluster, directives of our own

	ClusterConsistency        Consistency
	ClusterVoters             string
	ClusterName               string
	ClusterSeeds              []string
	ClusterShards             int64
	ClusterReplicas           int64
	ClusterDisposableData     bool
	ClusterWitness            bool
	ClusterIdentityLogin      bool
	ClusterCrossShardMaxSize  int64
	ClusterCrossShardSplit    bool
	ClusterStrictMinInSync    int64
	ClusterStrictAckTimeout   int64
	ClusterStrictReplicaReads ReplicaReads
	ClusterMaxClockDriftPPM   int64
	ClusterBusAuth            BusAuth
	ClusterBusSecret          string
	HTTPPort                  int64
	HTTPConsoleWrites         bool
	HTTPTLS                   bool
	HTTPAllowedHosts          string
	HTTPBind                  string

	later [len(laterDirectives)]string // by index
}
