package upgrade

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"theseus/internal/base/wait"
)

const (
	planted      = "planted-secret-" // begins every secret of TestSecrets
	searchedDirs = "THESEUS_TEST_SEARCHED_DIRS"

	// The searcher's lines begin with these.
	foundSecret = "found "
	triedPort   = "tried "

	searchedBytes = 4 << 20 // of each file or response
)

var secretPatterns = []*regexp.Regexp{
	regexp.MustCompile(planted + `[a-z]+`), regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY`),
}

// search remembers what the searcher has printed.
type search map[string]bool

// searchUntilEOF searches over and over until its input ends, and then once more.
func searchUntilEOF(dirs []string) {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer stop()
		_, _ = io.Copy(io.Discard, os.Stdin)
	}()
	s := search{}
	for range wait.Every(ctx, 200*time.Millisecond, nil) {
		s.everywhere(dirs)
	}
	s.everywhere(dirs)
}

func (s search) say(line string) {
	if !s[line] {
		s[line] = true
		fmt.Println(line)
	}
}

// everywhere ignores all errors: what this user cannot read is safe.
func (s search) everywhere(dirs []string) {
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				s.file("file", path)
			}
			return nil
		})
	}
	for _, pattern := range []string{"/proc/[0-9]*/cmdline", "/proc/[0-9]*/environ"} {
		paths, _ := filepath.Glob(pattern)
		for _, path := range paths {
			s.file("process", path)
		}
	}
	for _, address := range listeningPorts() {
		s.port(address.String())
	}
}

func (s search) scan(where string, r io.Reader) {
	text, _ := io.ReadAll(io.LimitReader(r, searchedBytes))
	for _, pattern := range secretPatterns {
		for _, secret := range pattern.FindAll(text, -1) {
			s.say(fmt.Sprintf("%s%s in %s", foundSecret, secret, where))
		}
	}
}

func (s search) file(kind, path string) {
	f, err := os.Open(path)
	if err != nil {
		return
	}
	defer func() { _ = f.Close() }()
	r := bufio.NewReader(f)
	switch start, _ := r.Peek(4); {
	case bytes.HasPrefix(start, []byte("\x7fELF")):
	case bytes.HasPrefix(start, []byte("\x1f\x8b")):
		if unpacked, err := gzip.NewReader(r); err == nil {
			s.scan(kind+" "+path, unpacked)
		}
	default:
		s.scan(kind+" "+path, r)
	}
}

// port asks for all keys and for the command line, with and without TLS.
func (s search) port(address string) {
	s.say(triedPort + address)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	anonymous := func() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }
	for _, transport := range []credentials.TransportCredentials{insecure.NewCredentials(), credentials.NewTLS(anonymous())} {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(transport))
		if err != nil {
			continue
		}
		all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 10, Serializable: true}
		if r, err := pb.NewKVClient(conn).Range(ctx, all); err == nil {
			s.scan("port "+address, strings.NewReader(r.String()))
		}
		_ = conn.Close()
	}
	web := http.Client{Timeout: time.Second, Transport: &http.Transport{TLSClientConfig: anonymous(), DisableKeepAlives: true}}
	for _, scheme := range []string{"http://", "https://"} {
		if r, err := web.Get(scheme + address + "/debug/vars"); err == nil {
			s.scan("port "+address, r.Body)
			_ = r.Body.Close()
		}
	}
}

// listeningPorts lists the TCP listeners of this network namespace.
func listeningPorts() (all []netip.AddrPort) {
	const listening = "0A"
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		text, _ := os.ReadFile(table)
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) < 4 || fields[3] != listening {
				continue
			}
			host, port, _ := strings.Cut(fields[1], ":")
			var raw []byte
			for word := range slices.Chunk([]byte(host), 8) {
				n, _ := strconv.ParseUint(string(word), 16, 32)
				raw = binary.NativeEndian.AppendUint32(raw, uint32(n))
			}
			addr, _ := netip.AddrFromSlice(raw)
			number, _ := strconv.ParseUint(port, 16, 16)
			all = append(all, netip.AddrPortFrom(addr, uint16(number)))
		}
	}
	return all
}
