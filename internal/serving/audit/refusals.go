package audit

import (
	"encoding/json"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"
)

// A request that is refused needs no permission, so anyone could fill the log's disk with them. This
// file bounds what they add.

const (
	// maxFieldBytes and maxListItems bound each text and each list in the record of a refused request.
	maxFieldBytes = 256
	maxListItems  = 8

	// In each refusalWindow, such records may take clientRefusalBytes for one client and allRefusalBytes
	// in all. Further requests are only counted.
	refusalWindow      = time.Minute
	clientRefusalBytes = 256 << 10
	allRefusalBytes    = 1 << 20

	// The counts are written at most once in summaryEvery, as at most maxSummaries records and one
	// more for the rest.
	summaryEvery = time.Second
	maxSummaries = 16
)

// various stands for the fields of the summary that counts all remaining requests.
const various = "*"

// shortened returns a copy of r with every field bounded. It shares no long string with r.
func shortened(r *Record) *Record {
	out := new(*r)
	cut := func(s *string) {
		if len(*s) <= maxFieldBytes {
			return
		}
		end := maxFieldBytes
		for end > maxFieldBytes-utf8.UTFMax && !utf8.RuneStart((*s)[end]) {
			end--
		}
		*s, out.Truncated = strings.Clone((*s)[:end]), true
	}
	for _, s := range []*string{&out.User, &out.Address, &out.Result, &out.TargetUser, &out.Role, &out.Action} {
		cut(s)
	}
	out.Keys, out.PeerURLs = slices.Clone(r.Keys[:min(len(r.Keys), maxListItems)]), nil
	for i := range out.Keys {
		cut(&out.Keys[i].Key)
		cut(&out.Keys[i].End)
	}
	for _, u := range r.PeerURLs {
		if len(u) <= maxFieldBytes && len(out.PeerURLs) < maxListItems { // the password of a cut URL could not be hidden
			out.PeerURLs = append(out.PeerURLs, u)
		}
	}
	out.KeysOmitted = len(r.Keys) - len(out.Keys)
	out.Truncated = out.Truncated || out.KeysOmitted > 0 || len(out.PeerURLs) < len(r.PeerURLs)
	return out
}

// client is a user at a host.
type client struct{ user, host string }

// refusals decides which records of refused requests are written. It is safe for concurrent use.
type refusals struct {
	mu        sync.Mutex
	since     time.Time      // the start of the window
	bytes     map[client]int // written in the window; allRefusalBytes bounds the entries
	allBytes  int
	summaries []*Record
}

// admit reports whether r is to be written. If not, a summary counts it.
func (f *refusals) admit(r *Record, now time.Time) bool {
	c := client{r.User, r.Address}
	if host, _, err := net.SplitHostPort(r.Address); err == nil {
		c.host = host
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.bytes == nil || now.Sub(f.since) >= refusalWindow {
		f.since, f.bytes, f.allBytes = now, map[client]int{}, 0
	}
	if f.allBytes >= allRefusalBytes || f.bytes[c] >= clientRefusalBytes {
		summary := f.summaryOf(c, r)
		summary.Time = r.Time
		summary.Suppressed++
		return false
	}
	line, _ := json.Marshal(r) // strings and numbers: it cannot fail
	f.bytes[c] += len(line)
	f.allBytes += len(line)
	return true
}

func (f *refusals) summaryOf(c client, r *Record) *Record {
	for _, s := range f.summaries {
		if (client{s.User, s.Address}) == c && s.Method == r.Method && s.Result == r.Result {
			return s
		}
	}
	switch {
	case len(f.summaries) < maxSummaries:
		f.summaries = append(f.summaries, &Record{User: c.user, Address: c.host, Method: r.Method, Result: r.Result})
	case len(f.summaries) == maxSummaries:
		f.summaries = append(f.summaries, &Record{User: various, Address: various, Method: various, Result: various})
	}
	return f.summaries[len(f.summaries)-1]
}

// takeSummaries returns the counts since the last call.
func (f *refusals) takeSummaries() []*Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := f.summaries
	f.summaries = nil
	return all
}
