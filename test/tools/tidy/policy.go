package tidy

// layers orders the tree, the lowest first. A package may import its own layer and those before it.
var layers = []string{
	"internal/base", // helpers that know nothing of etcd
	"internal/etcd", // etcd's API, versions and settings, for the server and the tools
	"config",

	// The server.
	"internal/storage",
	"internal/statemachine",
	"internal/consensus",
	"internal/serving",
	"embed",

	// The operator's tools.
	"internal/ops/output",
	"internal/ops/client",
	"internal/ops/host",
	"internal/ops/objectstore",
	"internal/ops/inventory",
	"internal/ops/observe",
	"internal/ops/judge",
	"internal/ops/run",
	"internal/ops/cli",
	"internal/ops/data",
	"internal/ops/backup",
	"internal/ops/review",
	"internal/ops/upgrade",
	"internal/ops/commands",

	"cmd",
	"test",
}

// stores must not import each other.
var stores = []string{
	"internal/statemachine/mvcc", "internal/statemachine/lease", "internal/statemachine/auth", "internal/statemachine/member",
}

// serverOnly are the layers of which the tools may import only sharedWithTools.
var serverOnly = []string{"internal/consensus", "internal/serving", "embed"}

var sharedWithTools = []string{
	"internal/consensus/startup/dataloss",                                          // salvage reads the birth record
	"internal/serving/fdlimit", "internal/serving/h2", "internal/serving/selfcert", // the proxy serves clients too
}

// pure lists the packages, with those below them, that may use no goroutine, clock, randomness, log or network.
var pure = []string{
	"internal/base/advice", "internal/base/lists", "internal/base/promtext", "internal/base/shellquote",
	"internal/etcd/api", "internal/etcd/facts", "internal/etcd/parse", "internal/etcd/raftpb", "internal/etcd/releases",
	"internal/etcd/samedata",
	"internal/etcd/secret", "internal/etcd/setting", "internal/etcd/version",
	"internal/storage/boltpage", "internal/storage/stall", "internal/storage/timeline",
	"internal/statemachine/auth", "internal/statemachine/authstate", "internal/statemachine/lease",
	"internal/statemachine/machine", "internal/statemachine/member", "internal/statemachine/mvcc",
	"internal/statemachine/rules", "internal/statemachine/space", "internal/statemachine/v2",
	"internal/consensus/leadership", "internal/consensus/startup/dataloss",
	"internal/serving/corruption/decide", "internal/serving/fair", "internal/serving/inflight",
	"internal/serving/leaseservice/timers", "internal/serving/v2/stats",
	"internal/ops/output/human", "internal/ops/host/bitnami", "internal/ops/host/launch", "internal/ops/judge",
	"internal/ops/data/salvage/merge", "internal/ops/backup/segment", "internal/ops/review",
	"internal/ops/upgrade/plan", "internal/ops/commands/pod/decide",
}

// bannedNames are package names that do not describe their contents.
var bannedNames = []string{"util", "utils", "common", "types", "helpers", "misc"}

// impure are the imports that a pure package must not have. Package time is
// allowed, because durations are plain data; only time.Now is rejected.
var impure = []string{"math/rand", "math/rand/v2", "log", "log/slog", "net", "net/http", "os/exec", "go.uber.org/zap"}

// Size limits, in lines.
const (
	maxFunctionLines = 70
	maxFileLines     = 800
)

// maxFields limits the fields of a struct.
const maxFields = 25

// flatTypes are exempt from maxFields. Each is a flat
// list of settings or facts that grows by one field per flag. The key is
// "folder.Type".
var flatTypes = []string{
	"config.Config", "internal/consensus/node.Options", "internal/serving/server.Options", "internal/etcd/facts.Member",
	"internal/ops/backup/manifest.Manifest", "internal/ops/upgrade/rollout.RunOptions",
}

// longFunctions are the exceptions to maxFunctionLines: the loop, the dispatch
// switch, and tables that are code. The key is "folder.Function".
var longFunctions = map[string]string{}

// longFiles are the exceptions to maxFileLines.
var longFiles = map[string]string{}

// errorTextFiles are the only files that may decide on the text of an error. Each is the boundary
// to something that offers nothing but text, and turns that into a typed value.
var errorTextFiles = map[string]string{
	"internal/etcd/api/etcderr.go":                   "etcd's errors, after the network",
	"internal/ops/client/remote/cause.go":            "health checks, gRPC's connection errors, and facts without a cause",
	"internal/consensus/peer/client.go":              "the HTTP responses of peers",
	"internal/ops/objectstore/gcs.go":                "Google Cloud Storage has one code for a missing bucket and a missing object",
	"internal/ops/host/executor/container/docker.go": "the errors of Docker's API",
	"internal/ops/host/hostshell/ssh.go":             "package ssh has no type for a failed login",
	"internal/ops/review/formats/yaml.go":            "the YAML library gives the line number only in its message",
	"internal/ops/review/rules/refused.go":           "finds the line of the flag that the server's own message names",
	"internal/ops/upgrade/rehearsal/load.go":         "gRPC reports a broken connection, and etcd a dropped proposal, only as text",
}
