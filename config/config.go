package config

import (
	"iter"
	"net"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Config is the configuration of one member. Create it with [New] or [Parse].
//
// The tags of a field give its flag name, default and description, and the field
// order is the order of --help. Sizes are in bytes; TickMs and ElectionMs are in
// milliseconds. Later releases may add fields.
type Config struct {
	// The member.
	Name                 string        `group:"Member" flag:"name" default:"default" help:"Name of this member, unique within the cluster."`
	DataDir              string        `flag:"data-dir" help:"Data directory. Empty means <name>.etcd in the working directory."`
	WALDir               string        `flag:"wal-dir" help:"Separate directory for the write-ahead log (WAL). Empty means inside the data directory."`
	SnapshotCount        uint64        `flag:"snapshot-count" default:"10000" help:"Number of applied Raft entries between two snapshots."`
	CatchUpEntries       uint64        `flag:"snapshot-catchup-entries" default:"5000" help:"Number of Raft entries kept in memory for slow followers. Older entries are read from the WAL, unless this flag or --snapshot-count is below its default."`
	TickMs               uint          `flag:"heartbeat-interval" default:"100" help:"Interval between leader heartbeats, in milliseconds."`
	ElectionMs           uint          `flag:"election-timeout" default:"1000" help:"Time without a heartbeat after which a follower starts an election, in milliseconds. At least 5 heartbeat intervals, at most 50000."`
	TickAdvance          bool          `flag:"initial-election-tick-advance" default:"true" help:"Shorten the first election timeout after startup, so that a leader is elected sooner."`
	ListenPeerURLs       []url.URL     `flag:"listen-peer-urls" default:"http://localhost:2380" help:"Comma-separated URLs to listen on for traffic from other members."`
	ListenClientURLs     []url.URL     `flag:"listen-client-urls" default:"http://localhost:2379" help:"Comma-separated URLs to listen on for client traffic (gRPC and HTTP)."`
	ListenClientHTTPURLs []url.URL     `flag:"listen-client-http-urls" help:"Comma-separated URLs to listen on for client HTTP traffic. If set, --listen-client-urls serves only gRPC."`
	MaxSnapshots         uint          `flag:"max-snapshots" default:"5" help:"Number of snapshot files to keep. 0 keeps all."`
	MaxWALs              uint          `flag:"max-wals" default:"5" help:"Number of WAL files to keep. 0 keeps all. A leader keeps more while a follower needs them."`
	MemoryMlock          bool          `flag:"memory-mlock" help:"Lock the database pages in RAM."`
	MemoryBudget         Size          `flag:"memory-budget" help:"Memory target for cached values, Raft entries, responses and the Go heap, such as 512MB or 4GB. Data that does not fit is read from disk. 0 means one third of the memory of the machine or cgroup. Theseus only."`
	QuotaBytes           int64         `flag:"quota-backend-bytes" help:"Database size, in bytes, above which the NOSPACE alarm is raised. 0 means 2 GiB; a negative value means no limit."`
	KeepFreePages        bool          `flag:"keep-free-pages" help:"Turn off background defragmentation below the quota, so that the database shrinks only on 'ctl defrag', as in etcd. By default it shrinks when the file reaches 1.5 times the size in use. Theseus only."`
	KeepNoSpaceAlarm     bool          `flag:"keep-nospace-alarm" help:"Keep the NOSPACE alarm raised until 'ctl alarm disarm', as etcd does. By default, in a cluster of only Theseus members, transactions that free space are allowed during the alarm, and it clears once a tenth of the quota is free. Theseus only."`
	FreelistType         string        `flag:"backend-bbolt-freelist-type" default:"map" help:"'array' or 'map'. Accepted for compatibility; it has no effect."`
	BatchInterval        time.Duration `flag:"backend-batch-interval" help:"Maximum time between two database flushes. 0 means 100ms."`
	BatchLimit           int           `flag:"backend-batch-limit" help:"Maximum number of operations between two database flushes. 0 means 10000."`
	MaxTxnOps            uint          `flag:"max-txn-ops" default:"128" help:"Maximum number of operations in a transaction."`
	MaxRequestBytes      uint          `flag:"max-request-bytes" default:"1572864" help:"Maximum size of a client request, in bytes."`
	MaxStreams           uint32        `flag:"max-concurrent-streams" default:"4294967295" help:"Maximum number of concurrent streams on one client connection."`
	KeepAliveMinTime     time.Duration `flag:"grpc-keepalive-min-time" default:"5s" help:"Minimum interval that a client must leave between keepalive pings. It is enforced only if the flag is given; otherwise only a flood of pings ends a connection."`
	KeepAliveInterval    time.Duration `flag:"grpc-keepalive-interval" default:"2h" help:"Interval at which the server pings an idle client connection. 0 disables pings."`
	KeepAliveTimeout     time.Duration `flag:"grpc-keepalive-timeout" default:"20s" help:"Time to wait for a ping response before closing the connection. 0 means 20s."`
	ReusePort            bool          `flag:"socket-reuse-port" help:"Set SO_REUSEPORT on listening sockets."`
	ReuseAddress         bool          `flag:"socket-reuse-address" help:"Set SO_REUSEADDR on listening sockets."`
	RaftReadTimeout      time.Duration `flag:"raft-read-timeout" default:"5s" help:"Accepted for compatibility; it has no effect. Peer connections use fixed timeouts."`
	RaftWriteTimeout     time.Duration `flag:"raft-write-timeout" default:"5s" help:"Accepted for compatibility; it has no effect. Peer connections use fixed timeouts."`
	EnableV2             bool          `flag:"enable-v2" help:"Serve etcd's v2 API. If the flag is not given, the API is served only in a cluster that has v2 data from etcd 3.3 or older."`
	Console              string        `flag:"console" help:"Address on which to serve the web console, such as 127.0.0.1:8379. See 'theseus console'. Theseus only."`
	EnableGateway        bool          `flag:"enable-grpc-gateway" default:"true" help:"Serve the gRPC API as JSON over HTTP under /v3."`

	// Bootstrapping or joining a cluster.
	AdvertisePeerURLs   []url.URL `group:"Clustering" flag:"initial-advertise-peer-urls" default:"http://localhost:2380" help:"Comma-separated URLs at which other members reach this one."`
	InitialCluster      string    `flag:"initial-cluster" help:"Members of the cluster at first start, as name=peer-url,name=peer-url. Empty means this member alone. Ignored once the member has data."`
	Discovery           Discovery
	ClusterState        string        `flag:"initial-cluster-state" default:"new" help:"'new' to bootstrap a cluster, 'existing' to join a running one."`
	ClusterToken        string        `flag:"initial-cluster-token" default:"etcd-cluster" help:"Token from which a new cluster's ID is derived. Use a different token for each cluster."`
	AdvertiseClientURLs []url.URL     `flag:"advertise-client-urls" default:"http://localhost:2379" help:"Comma-separated URLs at which clients reach this member. Required with --listen-client-urls."`
	StrictReconfigCheck bool          `flag:"strict-reconfig-check" default:"true" help:"Reject membership changes that would cause a loss of quorum."`
	PreVote             bool          `flag:"pre-vote" default:"true" help:"Use Raft's pre-vote phase, so that a rejoining member does not disrupt the leader."`
	ForceNewCluster     bool          `flag:"force-new-cluster" help:"Start a one-member cluster from this member's data, removing all other members. For disaster recovery; remove it after one start. Refused while the old cluster can have a quorum."`
	OnDataLoss          string        `flag:"on-data-loss" default:"refuse" help:"What to do when this member has lost its data: 'refuse' (stay blocked from starting and report not ready), 'replace' (rejoin as a learner, then get promoted) or 'exit'. Theseus only."`
	BirthRecord         string        `flag:"birth-record" default:"auto" help:"Path of the identity marker file that distinguishes a wiped member from a new one. 'auto' means <data-dir>.birth, or a file inside the data directory if that location is not writable or not persistent. Empty disables it. Theseus only."`
	BirthWait           time.Duration `flag:"birth-wait" default:"30s" help:"How long a quorum of new members waits for the remaining members before it bootstraps the cluster. 0 waits indefinitely. Theseus only."`
	BirthArchive        string        `flag:"birth-archive" help:"Backup archive to check before bootstrapping, as dir:PATH. If it has a backup of this cluster, the member is blocked from starting an empty one. Theseus only."`
	MaxLearners         int           `flag:"max-learners" default:"1" help:"Maximum number of learners in the cluster."`
	LeaderPriority      int           `flag:"leader-priority" default:"1" help:"Leadership moves to the healthy voter with the highest priority, from 0 to 1000. A member with 0 leads only when no other can. Theseus only."`

	// Compaction.
	CompactionRetention string        `group:"Compaction" flag:"auto-compaction-retention" default:"0" help:"History to keep under automatic compaction. In periodic mode a duration, or a number of hours; in revision mode a number of revisions. 0 disables automatic compaction."`
	CompactionMode      string        `flag:"auto-compaction-mode" default:"periodic" help:"Unit of --auto-compaction-retention: 'periodic' (time) or 'revision'."`
	CompactionBatch     int           `flag:"compaction-batch-limit" help:"Maximum number of revisions deleted in one compaction batch. 0 means 1000."`
	CompactionSleep     time.Duration `flag:"compaction-sleep-interval" help:"Pause between two compaction batches. 0 means 10ms, shortened during a long compaction."`

	// Security.
	ClientTLS         TLS      // --cert-file and related flags
	PeerTLS           TLS      // --peer-cert-file and related flags
	ClientAllowedHost []string // --client-cert-allowed-hostname
	ClientAllowedCN   []string // client-transport-security.allowed-cn in the file; it has no flag
	PeerAllowedCN     []string // --peer-cert-allowed-cn
	PeerAllowedHost   []string // --peer-cert-allowed-hostname
	PeerSkipSAN       bool     // --peer-skip-client-san-verification

	SelfSignedYears uint     `group:"Security" flag:"self-signed-cert-validity" default:"1" help:"Validity of the certificates generated by --auto-tls and --peer-auto-tls, in years."`
	CipherSuites    []string `flag:"cipher-suites" help:"Comma-separated TLS cipher suites allowed on client and peer connections. Empty means Go's defaults."`
	TLSMinVersion   string   `flag:"tls-min-version" default:"TLS1.2" help:"Minimum TLS version: TLS1.2 or TLS1.3."`
	TLSMaxVersion   string   `flag:"tls-max-version" help:"Maximum TLS version: TLS1.2 or TLS1.3. Empty means the highest that Go supports."`
	CORS            []string `flag:"cors" default:"*" help:"Comma-separated origins allowed to make cross-origin (CORS) requests. * allows all."`
	HostWhitelist   []string `flag:"host-whitelist" default:"*" help:"Comma-separated host names accepted in client HTTP requests on ports without TLS. * allows all."`
	RateLimitsFile  string   `flag:"rate-limits-file" help:"YAML file with limits on the requests and bytes per second of each user. Changes to the file take effect within a second. Empty means no limits. Theseus only."`
	AuditLog        string   `flag:"audit-log" help:"File to which one JSON line is appended for each write, authentication change and membership change that this member serves; or 'stdout' or 'stderr'. Empty disables the audit log. Theseus only."`
	AuthToken       string   `flag:"auth-token" default:"simple" help:"Type of authentication token: 'simple', or 'jwt' with options, as in jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256."`
	BcryptCost      uint     `flag:"bcrypt-cost" default:"10" help:"Cost factor of bcrypt password hashes, from 4 to 31."`
	AuthTokenTTL    uint     `flag:"auth-token-ttl" default:"300" help:"Lifetime of a simple token, in seconds."`

	// Logging, metrics and tracing.
	LogOutputs        []string  `group:"Logging and profiling" flag:"log-outputs" default:"default" help:"Comma-separated log destinations: 'default' (standard error), 'stderr', 'stdout', 'systemd/journal' or file paths."`
	LogLevel          string    `flag:"log-level" default:"info" help:"Minimum level to log: debug, info, warn, error, panic or fatal."`
	LogFormat         string    `flag:"log-format" default:"json" help:"Log format: json or console."`
	RotateLogs        bool      `flag:"enable-log-rotation" help:"Rotate the log file. --log-outputs must name exactly one file."`
	RotateConfig      string    `flag:"log-rotation-config-json" default:"{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}" help:"Log rotation settings as JSON: maxsize (MB), maxage (days), maxbackups, localtime, compress."`
	EnablePprof       bool      `flag:"enable-pprof" help:"Serve Go runtime profiles at /debug/pprof/ on the client URLs."`
	Metrics           string    `flag:"metrics" default:"basic" help:"Level of detail of metrics: 'basic', or 'extensive' to add gRPC latency histograms."`
	ListenMetricsURLs []url.URL `flag:"listen-metrics-urls" help:"Comma-separated additional URLs that serve only metrics and health checks."`
	Tracing           Tracing

	// Consistency checks and tuning.
	CorruptCheckTime     time.Duration `group:"Checks and tuning" flag:"corrupt-check-time" default:"10m" help:"Interval between corruption checks, which compare the hash of the whole store across members. 0 disables them, which is etcd's default. A corrupt etcd member raises the CORRUPT alarm only if this flag is set explicitly; otherwise it is only reported."`
	CompactHashCheckTime time.Duration `flag:"compact-hash-check-time" default:"1m" help:"Interval between comparisons of compaction hashes across members. They run unless --corrupt-check-time is 0."`
	WatchProgress        time.Duration `flag:"watch-progress-notify-interval" help:"Interval between progress notifications to watchers that request them. 0 means 10m."`
	DowngradeCheckTime   time.Duration `flag:"downgrade-check-time" default:"5s" help:"Interval between checks of whether a downgrade has finished."`
	WarnApply            time.Duration `flag:"warning-apply-duration" default:"100ms" help:"Log a warning when applying a request takes longer than this."`
	WarnUnary            time.Duration `flag:"warning-unary-request-duration" default:"300ms" help:"Log a warning when a unary request takes longer than this."`
	DefragThresholdMB    uint          `flag:"bootstrap-defrag-threshold-megabytes" help:"Defragment at startup if that frees at least this many megabytes. 0 disables it."`
	UnsafeNoFsync        bool          `flag:"unsafe-no-fsync" help:"Do not sync writes to disk. A crash can lose acknowledged data; use only in tests."`
	FeatureGates         string        `flag:"feature-gates" help:"Comma-separated etcd feature gates, as Name=true or Name=false."`
	EmulateVersion       string        `flag:"emulate-version" help:"Behave as this etcd version, such as 3.4, and keep the data directory readable by it. Theseus only."`

	// Warnings are collected by Parse and logged by embed.Start: environment
	// variables that were used, deprecated flags, and unknown variables and keys.
	Warnings []Warning

	olderGates map[string]bool // feature gates that older flags switched
	set        map[string]bool // flags given on the command line or by environment
}

// DefaultCorruptCheck is the default of --corrupt-check-time. etcd's default is 0.
const DefaultCorruptCheck = 10 * time.Minute

// AsksForCorruptAlarm reports whether the corruption check was enabled explicitly,
// by giving --corrupt-check-time or by changing CorruptCheckTime from its default.
// Only then does a corrupt etcd member raise the CORRUPT alarm, which stops writes
// in the whole cluster.
func (c *Config) AsksForCorruptAlarm() bool {
	return c.CorruptCheckTime > 0 && (c.set["corrupt-check-time"] || c.CorruptCheckTime != DefaultCorruptCheck)
}

// TLS holds the TLS settings of either the client ports or the peer ports. The
// strings are paths of PEM files. The files are read again for each new
// connection, so they can be replaced without a restart.
type TLS struct {
	Cert, Key             string // presented on incoming connections
	ClientCert, ClientKey string // presented on outgoing connections; empty means Cert and Key
	TrustedCA             string // CA certificates that verify the other side
	CRL                   string // certificate revocation list, PEM or DER
	ClientCertAuth        bool   // require a client certificate signed by TrustedCA
	Auto                  bool   // generate a self-signed certificate if Cert is empty
}

// Empty reports whether no certificate is configured or generated.
func (t TLS) Empty() bool { return t.Cert == "" && t.Key == "" && !t.Auto }

// Warning is a log message produced while parsing, before a logger exists.
type Warning struct {
	Info    bool // log at info level instead of warn
	Message string
	Fields  []any // alternating names and values
}

// New returns a Config with the default of every flag. The defaults are those of
// etcd 3.7, except for [DefaultCorruptCheck].
func New() *Config {
	c := &Config{set: map[string]bool{}}
	for _, f := range c.fields() {
		if f.preset == "" {
			continue
		}
		if err := f.value.Set(f.preset); err != nil {
			panic("config: the default of --" + f.name + ": " + err.Error())
		}
	}
	return c
}

// ResolvedDataDir returns DataDir, or <name>.etcd if it is empty.
func (c *Config) ResolvedDataDir() string {
	if c.DataDir != "" {
		return c.DataDir
	}
	return c.Name + ".etcd"
}

// DialFrom returns the source IP address for connections to other members, or ""
// to let the system choose. It is set only with the feature gate
// SetMemberLocalAddr, and is then the first IP address in AdvertisePeerURLs that is
// neither loopback nor unspecified.
func (c *Config) DialFrom() string {
	if gates, err := c.Gates(); err != nil || !gates["SetMemberLocalAddr"] {
		return ""
	}
	for _, u := range c.AdvertisePeerURLs {
		if ip := net.ParseIP(u.Hostname()); ip != nil && !ip.IsLoopback() && !ip.IsUnspecified() {
			return ip.String()
		}
	}
	return ""
}

// LogsToJournal reports whether logs go to the systemd journal.
func (c *Config) LogsToJournal() bool { return slices.Contains(c.LogOutputs, "systemd/journal") }

// Settings yields the flag name and value of each field that has a flag tag, in the
// order of --help. It omits the TLS, discovery and tracing settings.
func (c *Config) Settings() iter.Seq2[string, any] {
	return func(yield func(string, any) bool) {
		v := reflect.ValueOf(c).Elem()
		for i := range v.NumField() {
			name := v.Type().Field(i).Tag.Get("flag")
			if name != "" && !yield(name, v.Field(i).Interface()) {
				return
			}
		}
	}
}

// Private reports whether all peer and client listeners are on loopback addresses
// or Unix sockets, so that no other machine can reach the member.
func (c *Config) Private() bool {
	for _, u := range slices.Concat(c.ListenPeerURLs, c.ListenClientURLs, c.ListenClientHTTPURLs) {
		ip := net.ParseIP(u.Hostname())
		if !strings.HasPrefix(u.Scheme, "unix") && u.Hostname() != "localhost" && (ip == nil || !ip.IsLoopback()) {
			return false
		}
	}
	return true
}

// ResolvedInitialCluster returns InitialCluster or, if it is empty, a cluster of
// only this member.
func (c *Config) ResolvedInitialCluster() string {
	if c.InitialCluster != "" {
		return c.InitialCluster
	}
	var all []string
	for _, u := range c.AdvertisePeerURLs {
		all = append(all, c.Name+"="+u.String())
	}
	return strings.Join(all, ",")
}
