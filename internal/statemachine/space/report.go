// Package space adds up what fills a database: live data and history, by Kubernetes resource and namespace, by
// prefix and by key. A member, a snapshot file and a sample of a running etcd all feed the same [Tally].
package space

// Method is the gRPC stream on which a Theseus member sends one [Report], as JSON in a BytesValue. The request
// is an Empty. It needs the root role.
const Method = "/theseus.Space/Measure"

// Usage is what some keys take. A record counts as stored: its revision and its encoded KeyValue.
type Usage struct {
	Keys         int64 `json:"keys"` // that exist
	LiveBytes    int64 `json:"liveBytes"`
	OldRevisions int64 `json:"oldRevisions"` // replaced or deleted values, and tombstones
	HistoryBytes int64 `json:"historyBytes"`
}

// Bytes is the sum of live data and history.
func (u Usage) Bytes() int64 { return u.LiveBytes + u.HistoryBytes }

func (u Usage) plus(v Usage, times int64) Usage {
	u.Keys += times * v.Keys
	u.LiveBytes += times * v.LiveBytes
	u.OldRevisions += times * v.OldRevisions
	u.HistoryBytes += times * v.HistoryBytes
	return u
}

// Row is the usage of a key, a prefix or a namespace.
type Row struct {
	// Name is quoted as in Go unless it is printable, and ends in [Clipped] if it was too long.
	Name string `json:"name"`
	Usage
}

// The names of rows that are no prefix or namespace.
const (
	Others        = "(others)"
	ClusterScoped = "(cluster-scoped)"
	NotRead       = "(not read)"
)

// Clipped ends a name that was too long.
const Clipped = "…"

// Report says what fills one database. Its lists are in descending order.
type Report struct {
	Source string `json:"source"` // the member, file or backup
	// Exact is false if Total, OtherBytes and the rows are estimates. Notes then says why.
	Exact    bool  `json:"exact"`
	Revision int64 `json:"revision"`

	FileBytes  int64 `json:"fileBytes"`
	FreeBytes  int64 `json:"freeBytes"`
	OtherBytes int64 `json:"otherBytes"` // page overhead, leases, users, and what an estimate has missed
	Total      Usage `json:"total"`
	// MissedKeys exist beyond Total. A sample has not reached their prefixes, so their size is in OtherBytes.
	MissedKeys int64 `json:"missedKeys,omitempty"`

	Prefixes    []Row `json:"prefixes,omitempty"`    // one for each Kubernetes resource; they add up to Total
	Namespaces  []Row `json:"namespaces,omitempty"`  // only of Kubernetes objects
	ByNamespace []Row `json:"byNamespace,omitempty"` // the prefixes of one resource in one namespace
	LargestKeys []Row `json:"largestKeys,omitempty"` // a deleted key has Keys == 0
	MostChanged []Row `json:"mostChanged,omitempty"`

	Notes []string `json:"notes,omitempty"`
}

// File is the size of a database. InUseBytes is zero if it is unknown, as for etcd 3.3.
type File struct{ Bytes, InUseBytes int64 }

// Fold returns the first n rows, and a row named [Others] with the sum of the rest.
func Fold(rows []Row, n int) []Row {
	if len(rows) <= n+1 {
		return rows
	}
	rest := Row{Name: Others}
	for _, r := range rows[n:] {
		rest.Usage = rest.plus(r.Usage, 1)
	}
	return append(rows[:n:n], rest)
}
