package facts

import "strings"

// Cause is the kind of a failure. Programs decide on it; the text beside it is for people. The
// values are stored as JSON and must not change. The zero value means that there is no failure, or
// that the facts come from a release which recorded only the text.
type Cause string

// Failures to connect.
const (
	Unreachable       Cause = "unreachable"  // the address is invalid, or the connection was refused or closed
	NoResponse        Cause = "no-response"  // within the time limit
	TLSMismatch       Cause = "tls-mismatch" // only one side uses TLS, or they share no version or cipher suite
	BadCertificate    Cause = "bad-certificate"
	ServerCertExpired Cause = "server-certificate-expired"
	ClientCertExpired Cause = "client-certificate-expired"
	CACertExpired     Cause = "ca-certificate-expired"
	PeerPort          Cause = "peer-port"      // the endpoint is not for clients
	OtherCluster      Cause = "other-cluster"  // the endpoint belongs to another cluster
	NotStarted        Cause = "not-started"    // the member was added and has never run
	ForwardBroken     Cause = "forward-broken" // the way through Kubernetes or SSH failed; the member may be well
	LookupFailed      Cause = "lookup-failed"  // DNS gave no answer; a name that does not exist is Unreachable
	ProxyFailed       Cause = "proxy-failed"   // the proxy in HTTPS_PROXY did not pass the connection on
)

// Failures to log in.
const (
	LoginRequired Cause = "login-required" // there is no login, or it has ended or lacks the permission
	LoginRejected Cause = "login-rejected" // the user name or the password is wrong
	LoginWithheld Cause = "login-withheld" // the login was not sent, because the URL has no TLS
	LoginSlow     Cause = "login-slow"     // the member responds and has a leader, but the login timed out
)

// Conditions that a member reports.
const (
	Blocked       Cause = "blocked" // from starting
	Fenced        Cause = "fenced"  // its data differs from the quorum's
	DiskStalled   Cause = "disk-stalled"
	NoReplication Cause = "no-replication" // heartbeats pass, but entries do not
	NoLeader      Cause = "no-leader"
	AlarmActive   Cause = "alarm" // on any member of the cluster
	NotForLearner Cause = "not-for-learner"
	ServerError   Cause = "server-error" // any other error of the server, such as a request that timed out
)

// Other is a failure of none of the kinds above.
const Other Cause = "other"

// Denied reports whether the member understood the request and refused it because of the login.
func (c Cause) Denied() bool { return c == LoginRequired || c == LoginRejected }

// Barred reports whether the member runs, and this client's login or TLS settings keep it from being asked. That says
// nothing about its quorum, and no wait changes it.
func (c Cause) Barred() bool {
	return c.Denied() || c == LoginWithheld || c == BadCertificate || c == ClientCertExpired || c == TLSMismatch
}

// Unknown reports whether the failure leaves the member's state unknown: it may be serving other clients.
func (c Cause) Unknown() bool {
	return c == ForwardBroken || c == LookupFailed || c == ProxyFailed || c == LoginSlow
}

// Expired reports whether a certificate has expired.
func (c Cause) Expired() bool {
	return c == ServerCertExpired || c == ClientCertExpired || c == CACertExpired
}

// Certificate reports whether a certificate is at fault.
func (c Cause) Certificate() bool { return c == BadCertificate || c.Expired() }

// Result is a value, or the reason why it could not be learned.
type Result struct {
	Text   string
	Failed bool // Text is the reason
}

// failedPrefix marks a failed Result in JSON, where it is a single string.
const failedPrefix = "error: "

// ParseResult decodes the stored form of a Result.
func ParseResult(stored string) Result {
	text, failed := strings.CutPrefix(stored, failedPrefix)
	return Result{Text: text, Failed: failed}
}

// String returns the stored form.
func (r Result) String() string {
	if r.Failed {
		return failedPrefix + r.Text
	}
	return r.Text
}
