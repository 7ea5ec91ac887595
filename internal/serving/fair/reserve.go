package fair

import "time"

// Reserve is Allow for a request that can wait. It charges the request and returns 0, or returns how
// long to wait before the next try, at most a second.
//
// Such a request may overdraw the account by one request, or by one second's bytes. So it gets its
// turn although the client's other requests take every token as it arrives.
func (l *Limiter) Reserve(c Client, bytes int, now time.Time) time.Duration {
	b, limited := l.bucket(c.account(), now)
	if !limited {
		return 0
	}
	if b == nil {
		return time.Second
	}
	var seconds float64
	if b.limit.Requests > 0 {
		seconds = -b.requests / b.limit.Requests
	}
	if b.limit.Bytes > 0 {
		seconds = max(seconds, -b.bytes/b.limit.Bytes-1)
	}
	if seconds > 0 {
		return max(time.Duration(min(seconds, 1)*float64(time.Second)), time.Millisecond)
	}
	if b.limit.Requests > 0 {
		b.requests--
	}
	b.charge(bytes)
	return 0
}
