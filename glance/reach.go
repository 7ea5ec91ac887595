package glance

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"theseus/internal/drain"
	"theseus/internal/textfile"
)

// Reach is how a cluster is reached.
type Reach struct {
	Endpoints []string // client URLs
	TLS       transport.TLSInfo
	As        Login   // who looks: where authentication is on, members since 3.5 tell nobody else how they are
	Archive   Archive // whose last backup an Eye reports
}

// Login is who asks: a user with a password, a token, or nobody.
type Login struct{ User, Password, Token string }

// ReachUsage are the flags that Flags defines, for a page of help.
const ReachUsage = `  --endpoints URL,...     client URLs; other members are discovered (default http://127.0.0.1:2379)
  --cacert, --cert, --key FILE
                          CA bundle, client certificate and client key for https
  --insecure-skip-tls-verify
                          do not verify the members' certificates (for testing only)
`

// Flags defines the flags of a Reach; call Complete when they are parsed. What is not given is
// taken from the variables that etcdctl reads.
func (r *Reach) Flags(fs *flag.FlagSet) {
	fs.Func("endpoints", "", func(s string) error { r.Endpoints = strings.Split(s, ","); return nil })
	fs.StringVar(&r.TLS.TrustedCAFile, "cacert", os.Getenv("ETCDCTL_CACERT"), "")
	fs.StringVar(&r.TLS.CertFile, "cert", os.Getenv("ETCDCTL_CERT"), "")
	fs.StringVar(&r.TLS.KeyFile, "key", os.Getenv("ETCDCTL_KEY"), "")
	fs.BoolVar(&r.TLS.InsecureSkipVerify, "insecure-skip-tls-verify", os.Getenv("ETCDCTL_INSECURE_SKIP_TLS_VERIFY") == "true", "")
}

// LoginUsage is the flag that LoginFlag defines, for a page of help.
const LoginUsage = `  --user NAME:PASSWORD    user to log in as, if authentication is enabled
`

// LoginFlag defines the flag of who asks.
func (r *Reach) LoginFlag(fs *flag.FlagSet) {
	set := func(s string) error {
		name, password, ok := strings.Cut(s, ":")
		if s != "" && (!ok || name == "") {
			return errors.New("use NAME:PASSWORD, here or in ETCDCTL_USER")
		}
		r.As = Login{User: name, Password: password}
		return nil
	}
	if user, password := os.Getenv("ETCDCTL_USER"), os.Getenv("ETCDCTL_PASSWORD"); user != "" && password != "" {
		r.As = Login{User: user, Password: password}
	} else {
		_ = set(user) // a name alone is for who is asked for the password
	}
	fs.Func("user", "", set)
}

// Complete fills in what was not given, and says what is wrong with what was.
func (r *Reach) Complete() error {
	if len(r.Endpoints) == 0 {
		r.Endpoints = strings.Split(cmp.Or(os.Getenv("ETCDCTL_ENDPOINTS"), "http://127.0.0.1:2379"), ",")
	}
	if (r.TLS.CertFile == "") != (r.TLS.KeyFile == "") {
		return errors.New("--cert and --key must be used together")
	}
	for i, e := range r.Endpoints {
		e = strings.TrimSuffix(strings.TrimSpace(e), "/")
		if !strings.Contains(e, "://") {
			scheme := "http://"
			if r.TLS.CertFile != "" || r.TLS.TrustedCAFile != "" {
				scheme = "https://"
			}
			e = scheme + e
		}
		if u, err := url.Parse(e); err != nil || u.Port() == "" || u.Path != "" || u.Scheme != "http" && u.Scheme != "https" {
			return fmt.Errorf("--endpoints %q: use client URLs, such as https://10.0.0.1:2379", r.Endpoints[i])
		}
		r.Endpoints[i] = e
	}
	return r.Archive.validate()
}

// Downgrades reports whether a discovered endpoint lacks the TLS that a given one has. A
// password or token must not be sent to it.
func (r *Reach) Downgrades(endpoint string) bool {
	secure := func(u string) bool { return strings.HasPrefix(u, "https://") }
	return !secure(endpoint) && !slices.Contains(r.Endpoints, endpoint) && slices.ContainsFunc(r.Endpoints, secure)
}

// maxReply bounds one answer, in bytes: the largest value with room to spare, and what
// a hundred ordinary ones come to.
const maxReply = 32 << 20

// Client makes a client of the given endpoints, or of all. With a user it logs in first. A
// member that was started again is seen at once; a call that fails is soon given up.
func (r *Reach) Client(as Login, endpoints ...string) (*clientv3.Client, error) {
	if len(endpoints) == 0 {
		endpoints = r.Endpoints
	}
	conf := clientv3.Config{
		Endpoints: endpoints, Username: as.User, Password: as.Password, Token: as.Token, Logger: zap.NewNop(), MaxUnaryRetries: 3, MaxCallRecvMsgSize: maxReply,
		DialTimeout: 5 * time.Second, DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 3 * time.Second,
		DialOptions: drain.DialOptions(grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.5, MaxDelay: time.Second}, MinConnectTimeout: 2 * time.Second})),
	}
	if strings.HasPrefix(endpoints[0], "https://") {
		var err error
		if conf.TLS, err = textfile.ClientTLS(r.TLS); err != nil {
			return nil, fmt.Errorf("read the client certificates: %w", err)
		}
	}
	return clientv3.New(conf)
}

// HTTP makes a client for the members' HTTP paths. It follows no redirect, so it asks only the
// URLs that it is given.
func (r *Reach) HTTP() (*http.Client, error) {
	conf, err := textfile.ClientTLS(r.TLS)
	if err != nil {
		return nil, fmt.Errorf("read the client certificates: %w", err)
	}
	return &http.Client{
		Transport:     &http.Transport{TLSClientConfig: conf, IdleConnTimeout: drain.IdleTimeout, MaxIdleConnsPerHost: 2},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}
