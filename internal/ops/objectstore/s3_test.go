package objectstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"theseus/internal/ops/objectstore"
	"theseus/test/harness/cluster"
)

func TestS3(t *testing.T) {
	endpoint, _ := cluster.S3(t, minio.MakeBucketOptions{})
	testStore(t, "s3://etcd?endpoint="+endpoint)
	testStore(t, "s3://etcd/a/prefix?endpoint="+endpoint)
	s := openURL(t, "s3://other?endpoint="+endpoint)
	if _, err := s.List(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "bucket other does not exist") {
		t.Errorf("a bucket that is not there: %v", err)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
	if _, err := openURL(t, "s3://etcd?endpoint="+endpoint).List(t.Context(), ""); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("with a wrong key: %v", err)
	}
}

func openURL(t *testing.T, url string) objectstore.Store {
	t.Helper()
	s, err := objectstore.Open(url)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestS3Large sends an object in parts and reads it again, with little memory.
func TestS3Large(t *testing.T) {
	endpoint, api := cluster.S3(t, minio.MakeBucketOptions{})
	s, ctx := openURL(t, "s3://etcd?endpoint="+endpoint), t.Context()
	image := make([]byte, 50<<20+7)
	r := rand.NewChaCha8([32]byte{1})
	_, _ = r.Read(image)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if err := s.Create(ctx, "image.db", bytes.NewReader(image)); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > 24<<20 {
		t.Errorf("to send %d bytes %d were allocated", len(image), used)
	}
	if got, err := objectstore.ReadAll(ctx, s, "image.db", 1<<30); err != nil || !bytes.Equal(got, image) {
		t.Errorf("it came back as %d bytes, %v", len(got), err)
	}
	if err := s.Create(ctx, "image.db", bytes.NewReader(image)); !errors.Is(err, fs.ErrExist) {
		t.Errorf("a name that is taken: %v", err)
	}
	if err := s.Create(ctx, "broken.db", &failing{ReadSeeker: bytes.NewReader(image), after: 20 << 20}); err == nil || errors.Is(err, fs.ErrExist) {
		t.Errorf("content that cannot be read: %v", err)
	}
	if _, err := s.Read(ctx, "broken.db"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("half an object is there: %v", err)
	}
	for left := range api.ListIncompleteUploads(ctx, "etcd", "", true) {
		t.Errorf("parts are left: %+v", left)
	}
}

type failing struct {
	io.ReadSeeker
	after int
}

func (f *failing) Read(p []byte) (int, error) {
	if f.after -= len(p); f.after < 0 {
		return 0, errors.New("bad disk")
	}
	return f.ReadSeeker.Read(p)
}

// TestS3Locked removes what is free and leaves what is locked.
func TestS3Locked(t *testing.T) {
	endpoint, api := cluster.S3(t, minio.MakeBucketOptions{ObjectLocking: true})
	ctx, s := t.Context(), openURL(t, "s3://etcd?endpoint="+endpoint)
	for _, name := range []string{"free", "held", "locked"} {
		if err := s.Create(ctx, name, strings.NewReader(name)); err != nil {
			t.Fatal(err)
		}
	}
	on := minio.LegalHoldEnabled
	if err := api.PutObjectLegalHold(ctx, "etcd", "held", minio.PutObjectLegalHoldOptions{Status: &on}); err != nil {
		t.Fatal(err)
	}
	mode, until := minio.Governance, time.Now().Add(72*time.Hour)
	if err := api.PutObjectRetention(ctx, "etcd", "locked", minio.PutObjectRetentionOptions{Mode: &mode, RetainUntilDate: &until}); err != nil {
		t.Fatal(err)
	}
	if err := s.Remove(ctx, "free"); err != nil {
		t.Error(err)
	}
	locked := new(objectstore.LockedError)
	if err := s.Remove(ctx, "held"); !errors.As(err, &locked) || !locked.Until.IsZero() {
		t.Errorf("held: %v", err)
	}
	if err := s.Remove(ctx, "locked"); !errors.As(err, &locked) || locked.Until.Before(time.Now().Add(48*time.Hour)) {
		t.Errorf("locked: %v", err)
	}
	if all, err := s.List(ctx, ""); len(all) != 2 || err != nil {
		t.Errorf("left are %v, %v", all, err)
	}
}

// TestS3Faults has a proxy lose answers, break connections, and know no conditions.
func TestS3Faults(t *testing.T) {
	endpoint, _ := cluster.S3(t, minio.MakeBucketOptions{})
	to, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	var fault atomic.Pointer[func(r *http.Request, w http.ResponseWriter, forward http.Handler) bool]
	forward := &httputil.ReverseProxy{Rewrite: func(p *httputil.ProxyRequest) {
		p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = to.Scheme, to.Host, p.In.Host
	}}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := fault.Load(); f == nil || !(*f)(r, w, forward) {
			forward.ServeHTTP(w, r)
		}
	}))
	defer proxy.Close()
	ctx, s := t.Context(), openURL(t, "s3://etcd?region=us-east-1&endpoint="+proxy.URL)

	lost := 0
	lose := func(r *http.Request, _ http.ResponseWriter, forward http.Handler) bool {
		if r.Method != http.MethodPut || lost == 1 {
			return false
		}
		lost++
		forward.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	}
	fault.Store(&lose)
	if err := s.Create(ctx, "lost", strings.NewReader("lost")); err != nil || lost != 1 {
		t.Errorf("the answer to its own object was lost %d times: %v", lost, err)
	}
	if err := s.Create(ctx, "lost", strings.NewReader("lost")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("it is there: %v", err)
	}

	long := bytes.Repeat([]byte("0123456789"), 100_000)
	if err := s.Create(ctx, "long", bytes.NewReader(long)); err != nil {
		t.Fatal(err)
	}
	broken := 0
	breaks := func(r *http.Request, w http.ResponseWriter, forward http.Handler) bool {
		if r.Method != http.MethodGet || broken == 3 {
			return false
		}
		broken++
		answer := httptest.NewRecorder()
		forward.ServeHTTP(answer, r)
		for key, value := range answer.Header() {
			w.Header()[key] = value
		}
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes()[:200_000])
		panic(http.ErrAbortHandler)
	}
	fault.Store(&breaks)
	if got, err := objectstore.ReadAll(ctx, s, "long", 1<<30); err != nil || !bytes.Equal(got, long) || broken != 3 {
		t.Errorf("broken off %d times, it came as %d bytes: %v", broken, len(got), err)
	}

	var asked []string
	encrypts := func(r *http.Request, _ http.ResponseWriter, _ http.Handler) bool {
		asked = append(asked, r.Header.Get("X-Amz-Server-Side-Encryption")+" "+r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"))
		return false
	}
	fault.Store(&encrypts)
	for _, sse := range []string{"AES256", "aws:kms&kms-key=k1"} {
		_ = openURL(t, "s3://etcd?region=us-east-1&endpoint="+proxy.URL+"&sse="+sse).Create(ctx, "sse", strings.NewReader("")) // this server knows no keys
	}
	if !slices.Contains(asked, "AES256 ") || !slices.Contains(asked, "aws:kms k1") {
		t.Errorf("the server was asked to encrypt with %q", asked)
	}

	poor := func(r *http.Request, w http.ResponseWriter, _ http.Handler) bool {
		if r.Header.Get("If-None-Match") == "" {
			return false
		}
		w.WriteHeader(http.StatusNotImplemented)
		_, _ = fmt.Fprint(w, "<Error><Code>NotImplemented</Code></Error>")
		return true
	}
	fault.Store(&poor)
	s = openURL(t, "s3://etcd?one-writer=yes&region=us-east-1&endpoint="+proxy.URL)
	for i, want := range []error{nil, fs.ErrExist} {
		if err := s.Create(ctx, "one", strings.NewReader("one")); !errors.Is(err, want) {
			t.Errorf("without conditions, %d: %v, want %v", i, err, want)
		}
	}
}

// TestS3Ready asks servers whether they keep what is there: one that does, one that takes no
// notice of the condition, one that refuses it, and one on which nobody may write.
func TestS3Ready(t *testing.T) {
	isolateAWS(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "theseus")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "theseus-secret")
	for _, c := range []struct {
		option  string
		answers []int // to one put after the other
		want    string
	}{
		{answers: []int{200, 412}},
		{answers: []int{412}},
		{answers: []int{200, 409}},
		{answers: []int{200, 200}, want: "one-writer=yes"},
		{answers: []int{501}, want: "one-writer=yes"},
		{answers: []int{403}, want: "PutObject"},
		{option: "&one-writer=yes"},
	} {
		puts := 0
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if puts++; r.Method != http.MethodPut || r.Header.Get("If-None-Match") != "*" || r.URL.Path != "/etcd/a/.ready" || puts > len(c.answers) {
				t.Errorf("asked for %s %s", r.Method, r.URL)
				return
			}
			w.WriteHeader(c.answers[puts-1])
		}))
		err := openURL(t, "s3://etcd/a?region=us-east-1&endpoint="+server.URL+c.option).Ready(t.Context())
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) || puts != len(c.answers) {
			t.Errorf("%+v: %v after %d puts", c, err, puts)
		}
		server.Close()
	}
}
