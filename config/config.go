// Package config is the one description of how a member is configured: every
// flag that etcd 3.7 has, under the same name on the command line, in the
// environment (ETCD_*) and in the YAML file, with etcd's defaults, precedence
// and texts.
//
// Parse reads arguments and environment, or the file alone when --config-file
// is given, and Validate checks what came of it. Only cmd and embed read a
// Config; they hand each room its own Options. Nothing is
// ignored in silence.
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

// Config says how one member runs. Sizes are in bytes, TickMs and ElectionMs in
// milliseconds. New returns etcd's defaults. The tags are etcd's flag table: the order of
// the fields is that of --help.
type Config struct {
	// The member.
	Name                 string        `group:"Member" flag:"name" default:"default" help:"Human-readable name for this member."`
	DataDir              string        `flag:"data-dir" help:"Path to the data directory; empty means <name>.etcd."`
	WALDir               string        `flag:"wal-dir" help:"Path to the dedicated wal directory."`
	SnapshotCount        uint64        `flag:"snapshot-count" default:"10000" help:"Committed transactions that trigger a snapshot to disk."`
	CatchUpEntries       uint64        `flag:"snapshot-catchup-entries" default:"5000" help:"Entries kept in memory for a slow follower to catch up. Older ones are read from the wal files, unless this or --snapshot-count is below its default."`
	TickMs               uint          `flag:"heartbeat-interval" default:"100" help:"Time (in milliseconds) of a heartbeat interval."`
	ElectionMs           uint          `flag:"election-timeout" default:"1000" help:"Time (in milliseconds) for an election to time out."`
	TickAdvance          bool          `flag:"initial-election-tick-advance" default:"true" help:"Whether to fast-forward initial election ticks on boot."`
	ListenPeerURLs       []url.URL     `flag:"listen-peer-urls" default:"http://localhost:2380" help:"URLs to listen on for peer traffic."`
	ListenClientURLs     []url.URL     `flag:"listen-client-urls" default:"http://localhost:2379" help:"URLs to listen on for client gRPC and HTTP traffic."`
	ListenClientHTTPURLs []url.URL     `flag:"listen-client-http-urls" help:"URLs to listen on for HTTP only client traffic."`
	MaxSnapshots         uint          `flag:"max-snapshots" default:"5" help:"Snapshot files to retain (0 is unlimited)."`
	MaxWALs              uint          `flag:"max-wals" default:"5" help:"Wal files to retain (0 is unlimited). A leader retains more while a follower needs them."`
	MemoryMlock          bool          `flag:"memory-mlock" help:"Keep the backend's pages in RAM."`
	MemoryBudget         Size          `flag:"memory-budget" help:"Memory that values, the log, answers and the Go heap are to stay within, such as 512MB or 4GB. What does not fit is read from the file. 0 means a third of what the machine or the control group has. Theseus only."`
	QuotaBytes           int64         `flag:"quota-backend-bytes" help:"Alarm when the backend exceeds this size; 0 means 2 GiB, negative no limit."`
	KeepFreePages        bool          `flag:"keep-free-pages" help:"Leave the free pages of a database below its quota to 'ctl defrag', as etcd does. Without this flag a file that is half as large again as what is in use shrinks in the background. Theseus only."`
	KeepNoSpaceAlarm     bool          `flag:"keep-nospace-alarm" help:"Leave the NOSPACE alarm, which stops writes, to 'ctl alarm disarm', as etcd does. Without this flag it ends by itself once there is room below the quota, and lets transactions pass that make room. Theseus only."`
	FreelistType         string        `flag:"backend-bbolt-freelist-type" default:"map" help:"array or map, as in etcd; it makes no difference here."`
	BatchInterval        time.Duration `flag:"backend-batch-interval" help:"Longest time between two flushes of the backend; 0 means 100ms."`
	BatchLimit           int           `flag:"backend-batch-limit" help:"Most operations between two flushes of the backend; 0 means 10000."`
	MaxTxnOps            uint          `flag:"max-txn-ops" default:"128" help:"Most operations permitted in a transaction."`
	MaxRequestBytes      uint          `flag:"max-request-bytes" default:"1572864" help:"Largest client request the server accepts, in bytes."`
	MaxStreams           uint32        `flag:"max-concurrent-streams" default:"4294967295" help:"Most concurrent streams a client connection may open."`
	KeepAliveMinTime     time.Duration `flag:"grpc-keepalive-min-time" default:"5s" help:"Shortest interval a client may ping at."`
	KeepAliveInterval    time.Duration `flag:"grpc-keepalive-interval" default:"2h" help:"How often the server pings an idle client (0 to disable)."`
	KeepAliveTimeout     time.Duration `flag:"grpc-keepalive-timeout" default:"20s" help:"Wait before closing a connection that does not answer (0 to disable)."`
	ReusePort            bool          `flag:"socket-reuse-port" help:"Set SO_REUSEPORT on listeners."`
	ReuseAddress         bool          `flag:"socket-reuse-address" help:"Set SO_REUSEADDR on listeners."`
	RaftReadTimeout      time.Duration `flag:"raft-read-timeout" default:"5s" help:"Read timeout of peer connections; values below 5s are raised."`
	RaftWriteTimeout     time.Duration `flag:"raft-write-timeout" default:"5s" help:"Write timeout of peer connections; values below 5s are raised."`
	EnableV2             bool          `flag:"enable-v2" help:"Serve etcd's old v2 API to be read: members, statistics, and the v2 keys that the data directory still has."`
	Console              string        `flag:"console" help:"Address (such as 127.0.0.1:8379) where browsers see the cluster, as with 'theseus console'. Theseus only."`
	EnableGateway        bool          `flag:"enable-grpc-gateway" default:"true" help:"Serve the gRPC API as JSON under /v3."`

	// The cluster it is born into or joins.
	AdvertisePeerURLs   []url.URL `group:"Clustering" flag:"initial-advertise-peer-urls" default:"http://localhost:2380" help:"This member's peer URLs to advertise to the rest of the cluster."`
	InitialCluster      string    `flag:"initial-cluster" help:"Initial cluster configuration for bootstrapping."`
	Discovery           Discovery
	ClusterState        string        `flag:"initial-cluster-state" default:"new" help:"Initial cluster state ('new' when bootstrapping, 'existing' when joining)."`
	ClusterToken        string        `flag:"initial-cluster-token" default:"etcd-cluster" help:"Initial cluster token; it keeps clusters of the same URLs apart."`
	AdvertiseClientURLs []url.URL     `flag:"advertise-client-urls" default:"http://localhost:2379" help:"This member's client URLs to advertise to the public."`
	StrictReconfigCheck bool          `flag:"strict-reconfig-check" default:"true" help:"Reject reconfiguration requests that would cause quorum loss."`
	PreVote             bool          `flag:"pre-vote" default:"true" help:"Enable the raft Pre-Vote algorithm."`
	ForceNewCluster     bool          `flag:"force-new-cluster" help:"Make a one-member cluster of this member's data."`
	OnDataLoss          string        `flag:"on-data-loss" default:"refuse" help:"What to do without data that the cluster knows of: 'refuse' (serve not ready), 'replace' (come back as a learner, be promoted) or 'exit'. Theseus only."`
	BirthRecord         string        `flag:"birth-record" default:"auto" help:"File that tells a wiped member from a new one; 'auto' is <data-dir>.birth, or in the data directory where that cannot be kept, empty is none. Theseus only."`
	BirthWait           time.Duration `flag:"birth-wait" default:"30s" help:"How long a quorum of new members waits for the others before it founds their cluster; 0 is for ever. Theseus only."`
	BirthArchive        string        `flag:"birth-archive" help:"Archive of backups (dir:PATH): a cluster that has one there is not founded again. Theseus only."`
	MaxLearners         int           `flag:"max-learners" default:"1" help:"Most learners a cluster may have."`

	// Compaction.
	CompactionRetention string        `group:"Compaction" flag:"auto-compaction-retention" default:"0" help:"Auto compaction retention: '0' disables, a bare number is hours or revisions."`
	CompactionMode      string        `flag:"auto-compaction-mode" default:"periodic" help:"Interpret retention as 'periodic' or 'revision'."`
	CompactionBatch     int           `flag:"compaction-batch-limit" help:"Most revisions deleted in one step; 0 means 1000."`
	CompactionSleep     time.Duration `flag:"compaction-sleep-interval" help:"Pause between two steps; 0 means 10ms, and less in a long compaction."`

	// Security.
	ClientTLS, PeerTLS                                TLS
	ClientAllowedHost, PeerAllowedCN, PeerAllowedHost []string
	PeerSkipSAN                                       bool
	SelfSignedYears                                   uint     `group:"Security" flag:"self-signed-cert-validity" default:"1" help:"Validity of generated certificates, in years."`
	CipherSuites                                      []string `flag:"cipher-suites" help:"Supported TLS cipher suites between client/server and peers."`
	TLSMinVersion                                     string   `flag:"tls-min-version" default:"TLS1.2" help:"Lowest TLS version: TLS1.2 or TLS1.3."`
	TLSMaxVersion                                     string   `flag:"tls-max-version" help:"Highest TLS version; empty leaves it to Go."`
	CORS                                              []string `flag:"cors" default:"*" help:"Origins for CORS; * allows all."`
	HostWhitelist                                     []string `flag:"host-whitelist" default:"*" help:"Acceptable host names of HTTP client requests on plain ports."`
	AuthToken                                         string   `flag:"auth-token" default:"simple" help:"'simple', or 'jwt' with its options."`
	BcryptCost                                        uint     `flag:"bcrypt-cost" default:"10" help:"Cost of the bcrypt algorithm for passwords: 4 to 31."`
	AuthTokenTTL                                      uint     `flag:"auth-token-ttl" default:"300" help:"Life of a simple token, in seconds."`

	// Logs and measurements.
	LogOutputs        []string  `group:"Logging and profiling" flag:"log-outputs" default:"default" help:"'stdout', 'stderr', 'default' or file paths."`
	LogLevel          string    `flag:"log-level" default:"info" help:"debug, info, warn, error, panic or fatal."`
	LogFormat         string    `flag:"log-format" default:"json" help:"json or console."`
	RotateLogs        bool      `flag:"enable-log-rotation" help:"Rotate a single log output file."`
	RotateConfig      string    `flag:"log-rotation-config-json" default:"{\"maxsize\": 100, \"maxage\": 0, \"maxbackups\": 0, \"localtime\": false, \"compress\": false}" help:"Log rotation: maxsize (MB), maxage (days), maxbackups, localtime, compress."`
	EnablePprof       bool      `flag:"enable-pprof" help:"Serve runtime profiles at /debug/pprof/."`
	Metrics           string    `flag:"metrics" default:"basic" help:"'basic', or 'extensive' with request histograms."`
	ListenMetricsURLs []url.URL `flag:"listen-metrics-urls" help:"URLs to listen on for /metrics and /health alone."`
	Tracing           Tracing

	// Checks and clocks.
	CorruptCheckTime     time.Duration `group:"Checks and tuning" flag:"corrupt-check-time" default:"10m" help:"Time between comparisons of the whole store with the other members'; 0 is off. etcd's default is 0. If it is given, a wrong member that runs etcd gets etcd's CORRUPT alarm; without it such a member is only named."`
	CompactHashCheckTime time.Duration `flag:"compact-hash-check-time" default:"1m" help:"Time between checks of compaction hashes, which run unless --corrupt-check-time is 0."`
	WatchProgress        time.Duration `flag:"watch-progress-notify-interval" help:"Interval of watch bookmarks; 0 means 10m."`
	DowngradeCheckTime   time.Duration `flag:"downgrade-check-time" default:"5s" help:"Time between checks whether a downgrade is done."`
	WarnApply            time.Duration `flag:"warning-apply-duration" default:"100ms" help:"Log a request that takes longer to apply."`
	WarnUnary            time.Duration `flag:"warning-unary-request-duration" default:"300ms" help:"Log a unary request that takes longer."`
	DefragThresholdMB    uint          `flag:"bootstrap-defrag-threshold-megabytes" help:"Defragment at start when that much can be freed; 0 is off."`
	UnsafeNoFsync        bool          `flag:"unsafe-no-fsync" help:"Do not sync files: data can be lost, for tests only."`
	FeatureGates         string        `flag:"feature-gates" help:"Name=true|false pairs of experimental features."`
	EmulateVersion       string        `flag:"emulate-version" help:"Serve as this etcd version (such as 3.4): the data directory stays one that it opens. Theseus only."`

	// Warnings are for the log: what was taken from the environment, unknown
	// variables and unknown keys.
	Warnings []Warning

	olderGates map[string]bool // feature gates that older flags switched
	set        map[string]bool // flags given on the command line or by environment
}

// DefaultCorruptCheck is --corrupt-check-time when it is not given; etcd's is 0.
const DefaultCorruptCheck = 10 * time.Minute

// AsksForCorruptAlarm tells whether the operator asked for etcd's own check, and with it
// for the alarm that stops a cluster's writes.
func (c *Config) AsksForCorruptAlarm() bool {
	return c.CorruptCheckTime > 0 && (c.set["corrupt-check-time"] || c.CorruptCheckTime != DefaultCorruptCheck)
}

// TLS is one port's side of TLS; paths are of PEM files.
type TLS struct {
	Cert, Key             string
	ClientCert, ClientKey string // what the member shows when it dials
	TrustedCA             string
	CRL                   string
	ClientCertAuth        bool
	Auto                  bool
}

// Empty reports whether no certificate is configured.
func (t TLS) Empty() bool { return t.Cert == "" && t.Key == "" && !t.Auto }

// Warning is a line for the log, with fields as alternating names and values.
type Warning struct {
	Info    bool
	Message string
	Fields  []any
}

// New returns the defaults of etcd 3.7.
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

// ResolvedDataDir is --data-dir, or etcd's default of <name>.etcd.
func (c *Config) ResolvedDataDir() string {
	if c.DataDir != "" {
		return c.DataDir
	}
	return c.Name + ".etcd"
}

// DialFrom is the IP address that connections to other members come from, "" if the system
// chooses: with the gate SetMemberLocalAddr the first of --initial-advertise-peer-urls that
// is one of this machine's on a network, which is the one that its certificate names.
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

// LogsToJournal tells whether the log goes to systemd's journal.
func (c *Config) LogsToJournal() bool { return slices.Contains(c.LogOutputs, "systemd/journal") }

// Settings are the flags that have a field, with their values, in the order of --help.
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

// Private reports whether nobody but this machine can reach the member.
func (c *Config) Private() bool {
	for _, u := range slices.Concat(c.ListenPeerURLs, c.ListenClientURLs, c.ListenClientHTTPURLs) {
		ip := net.ParseIP(u.Hostname())
		if !strings.HasPrefix(u.Scheme, "unix") && u.Hostname() != "localhost" && (ip == nil || !ip.IsLoopback()) {
			return false
		}
	}
	return true
}

// ResolvedInitialCluster is --initial-cluster, or this member alone.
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
