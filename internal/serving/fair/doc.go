// Package fair makes the scheduling decisions of request admission: which waiting request runs
// next ([Queue]), how much write work may be in flight ([Window]), and whether a user is within
// their rate limits ([Limiter]).
//
// The package is pure. Time is an argument, and no type is safe for concurrent use; package
// admission supplies the locks and the clock.
//
// The queue is hierarchical self-clocked fair queueing (Golestani, "A self-clocked fair queueing
// scheme for broadband applications", 1994), with a bound on how long cost alone can delay a request.
package fair

// Client identifies the sender of a request.
type Client struct {
	User string // empty for an anonymous client
	Host string
	Conn uint64 // the connection
}

// account is what shares and limits belong to: a user, or the host of an anonymous client.
type account struct{ user, host string }

func (c Client) account() account {
	if c.User != "" {
		return account{user: c.User}
	}
	return account{host: c.Host}
}
