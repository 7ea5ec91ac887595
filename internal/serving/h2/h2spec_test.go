package h2

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/summerwind/h2spec/config"
	"github.com/summerwind/h2spec/generic"
	"github.com/summerwind/h2spec/hpack"
	h2http2 "github.com/summerwind/h2spec/http2"
	"github.com/summerwind/h2spec/spec"
)

// allowed are the cases of h2spec that are answered otherwise than it wants, each with the
// part of RFC 9113 that allows it. There is none.
var allowed = map[string]string{}

// TestH2spec runs the conformance tests of h2spec, the strict ones too, against a front
// without and with TLS.
func TestH2spec(t *testing.T) {
	for name, tc := range map[string]*tls.Config{"plain": nil, "TLS": {Certificates: []tls.Certificate{selfSigned(t)}, NextProtos: []string{"h2"}}} {
		t.Run(name, func(t *testing.T) {
			s := New(Options{MaxConcurrentStreams: 100, HTTP: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if _, err := io.Copy(io.Discard, r.Body); err == nil {
					w.Write(make([]byte, 100))
				}
			})})
			host, port, err := net.SplitHostPort(serve(t, s, tc))
			if err != nil {
				t.Fatal(err)
			}
			c := &config.Config{Host: host, Path: "/", Timeout: 2 * time.Second, MaxHeaderLen: 4000, Strict: true, TLS: tc != nil, Insecure: true}
			if c.Port, err = strconv.Atoi(port); err != nil {
				t.Fatal(err)
			}
			t.Run("all", func(t *testing.T) { // until all have run
				for _, g := range []*spec.TestGroup{generic.Spec(), h2http2.Spec(), hpack.Spec()} {
					runGroup(t, c, g)
				}
			})
		})
	}
}

func runGroup(t *testing.T, c *config.Config, g *spec.TestGroup) {
	for i, tc := range append(g.Tests, g.StrictTests...) {
		id := g.ID() + "/" + strconv.Itoa(i+1)
		t.Run(strings.ReplaceAll(id, "/", "-"), func(t *testing.T) {
			t.Parallel()
			conn, err := spec.Dial(c)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			err = tc.Run(c, conn)
			switch {
			case errors.Is(err, spec.ErrSkipped):
				t.Errorf("%s was not tried", tc.Desc)
			case allowed[id] != "" && err == nil:
				t.Errorf("%s passes: take it out of what is allowed", tc.Desc)
			case allowed[id] == "" && err != nil:
				t.Errorf("%s: %s\n%v", tc.Desc, tc.Requirement, err)
			}
		})
	}
	for _, sub := range g.Groups {
		runGroup(t, c, sub)
	}
}
