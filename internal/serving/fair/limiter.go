package fair

import "time"

// Limit is what one account may use each second. A zero field means no limit.
type Limit struct {
	Requests float64
	Bytes    float64 // of requests and responses
}

// Limits assigns a Limit to every client.
type Limits struct {
	Users     map[string]Limit
	Default   Limit // for each user who is not in Users
	Anonymous Limit // for each host of clients without a user name
}

// Empty reports whether nobody is limited.
func (l *Limits) Empty() bool {
	for _, limit := range l.Users {
		if limit != (Limit{}) {
			return false
		}
	}
	return l.Default == Limit{} && l.Anonymous == Limit{}
}

func (l *Limits) of(a account) Limit {
	if a.user == "" {
		return l.Anonymous
	}
	if limit, ok := l.Users[a.user]; ok {
		return limit
	}
	return l.Default
}

// maxBuckets bounds the accounts that a Limiter tracks. Beyond it, new accounts are refused until
// Sweep has made room.
const maxBuckets = 1 << 17

// Limiter enforces Limits with token buckets that hold one second's allowance. The zero Limiter
// allows everything.
type Limiter struct {
	limits  Limits
	buckets map[account]*bucket
}

type bucket struct {
	limit           Limit
	requests, bytes float64 // left; bytes can be negative
	at              time.Time
}

// Set replaces the limits. An account whose limit stays the same keeps its balance.
func (l *Limiter) Set(limits Limits) {
	l.limits = limits
	for a, b := range l.buckets {
		if b.limit != limits.of(a) {
			delete(l.buckets, a)
		}
	}
}

// Allow charges a request and reports whether it may run. A refused request costs nothing. Any
// positive byte balance admits a request of any size, and later requests wait until the debt is paid.
func (l *Limiter) Allow(c Client, bytes int, now time.Time) bool {
	b, limited := l.bucket(c.account(), now)
	if !limited {
		return true
	}
	if b == nil || b.limit.Requests > 0 && b.requests < 1 || b.limit.Bytes > 0 && b.bytes <= 0 {
		return false
	}
	if b.limit.Requests > 0 {
		b.requests--
	}
	b.charge(bytes)
	return true
}

// Charge adds the bytes of a response, whose size was not known to Allow.
func (l *Limiter) Charge(c Client, bytes int, now time.Time) {
	if b, _ := l.bucket(c.account(), now); b != nil {
		b.charge(bytes)
	}
}

// Sweep forgets the accounts whose buckets are full.
func (l *Limiter) Sweep(now time.Time) {
	for a, b := range l.buckets {
		b.refill(now)
		if *b == fullBucket(b.limit, b.at) {
			delete(l.buckets, a)
		}
	}
}

// bucket returns an account's refilled bucket. It is nil if there is no limit, or no room.
func (l *Limiter) bucket(a account, now time.Time) (b *bucket, limited bool) {
	if b = l.buckets[a]; b != nil {
		b.refill(now)
		return b, true
	}
	limit := l.limits.of(a)
	if limited = limit != (Limit{}); !limited || len(l.buckets) >= maxBuckets {
		return nil, limited
	}
	if l.buckets == nil {
		l.buckets = map[account]*bucket{}
	}
	b = new(fullBucket(limit, now))
	l.buckets[a] = b
	return b, true
}

// fullBucket holds at least one request, so that a rate below one per second can be met.
func fullBucket(limit Limit, now time.Time) bucket {
	return bucket{limit: limit, requests: max(limit.Requests, 1), bytes: limit.Bytes, at: now}
}

func (b *bucket) refill(now time.Time) {
	seconds := now.Sub(b.at).Seconds()
	if seconds <= 0 {
		return
	}
	full := fullBucket(b.limit, now)
	b.requests = min(b.requests+seconds*b.limit.Requests, full.requests)
	b.bytes = min(b.bytes+seconds*b.limit.Bytes, full.bytes)
	b.at = now
}

func (b *bucket) charge(bytes int) {
	if b.limit.Bytes > 0 {
		b.bytes -= float64(bytes)
	}
}
