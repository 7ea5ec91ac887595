package interop

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// ctlScript is what people do with an etcdctl. Behind "<" is what they type to it; a command
// with "..." goes on by itself, and is left when it has said what stands behind that.
var ctlScript = []string{
	"put a 1", "put b 2", "put --prev-kv a 3", "get a", "get --prefix --keys-only a", "get --from-key a -w json", "get nosuch",
	"txn < value(\"a\") = \"3\"\n\nput a 4\nget b\n\nget a\n\n", "txn < mod(\"a\") < \"2\"\n\ndel a\n\nget a\n\n",
	"watch --prefix --rev {first} a ... 4", "del --prefix b", "get b",
	"lease grant 600", "put --lease={lease} leased x", "lease timetolive --keys {lease}", "lease keep-alive {lease} ... keepalived", "lease revoke {lease}", "get leased", "lease revoke {lease}",
	"lock l ... l/", "elect e me ... me",
	"member list", "endpoint status", "endpoint health", "alarm list", "compaction {first}1", "compaction {later}", "get --rev {first} a", "defrag", "snapshot save {dir}/db",
	"user add root:r", "role add root", "user grant-role root root", "role add some", "role grant-permission some --prefix=true readwrite a", "role get some",
	"user add u:p", "user grant-role u some", "user get u", "auth enable",
	"get a", "--user u:p put a 5", "--user u:p get b", "--user u:wrong get a", "--user root:r user list", "--user root:r role list", "--user root:r auth disable",
	"user delete u", "role delete some", "user delete root", "role delete root",
}

var logLine = regexp.MustCompile(`(?m)^\{"level":.*\n`)

// ownOf is what differs from one run to the next, and from one server to the other.
var ownOf = regexp.MustCompile(`\d{4}-\d\d-\d\d [\d:.]+|[0-9a-f]{14,16}\b|127\.\d+\.\d+\.\d+|\b\d+(\.\d+)?([µm]?s\b|%| [kM]?B)|"(cluster_id|member_id|raft_term)":\d+|, \d+, \d+(, \d+)?`)

// ctlTranscript is what an etcdctl says to the script.
func ctlTranscript(t *testing.T, etcdctl string, m *cluster.Member) (lines []string) {
	t.Helper()
	now, err := m.Client().Get(t.Context(), "a")
	must(t, err)
	first := now.Header.Revision + 1
	vars := []string{"{dir}", t.TempDir(), "{lease}", "", "{first}", fmt.Sprint(first), "{later}", fmt.Sprint(first + 2)}
	for _, line := range ctlScript {
		line, input, _ := strings.Cut(line, " < ")
		line, until, endless := strings.Cut(line, " ... ")
		args := strings.Fields(strings.NewReplacer(vars...).Replace(line))
		cmd := exec.CommandContext(t.Context(), etcdctl, append([]string{"--endpoints", m.ClientURL()}, args...)...)
		cmd.Env = append(os.Environ(), "ETCDCTL_API=3")
		cmd.Stdin = strings.NewReader(input)
		out, err := outputOf(cmd, until, endless)
		if id := regexp.MustCompile(`lease (\w+) granted`).FindStringSubmatch(out); id != nil {
			vars[3] = id[1]
		}
		out = strings.ReplaceAll(logLine.ReplaceAllString(out, ""), vars[1], "DIR")
		lines = append(lines, fmt.Sprintf("%s: %v\n%s", line, err, ownOf.ReplaceAllString(out, "_")))
	}
	if _, err := os.Stat(filepath.Join(vars[1], "db")); err != nil {
		t.Errorf("%s saved no snapshot: %v", etcdctl, err)
	}
	return lines
}

// outputOf is the output of a command: all of it, or until a line has that text.
func outputOf(cmd *exec.Cmd, until string, endless bool) (string, error) {
	if !endless {
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	if err := cmd.Start(); err != nil {
		return "", err
	}
	var out strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		out.WriteString(lines.Text() + "\n")
		if strings.Contains(lines.Text(), until) {
			break
		}
	}
	_ = cmd.Process.Signal(os.Interrupt) // a lock is given back
	_, _ = io.Copy(io.Discard, pipe)
	_ = cmd.Wait()
	return out.String(), nil
}

// TestEveryEtcdctl: the etcdctl of each version finds no difference between a real etcd 3.7 and ours.
func TestEveryEtcdctl(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	quick := []string{"--bcrypt-cost", "4"}
	real := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.7"), Args: quick})
	ours := cluster.New(t, cluster.Options{Args: quick})
	waitVersions(t, real, "3.7")
	waitVersions(t, ours, "3.7")
	for _, minor := range cells(t, "3.1", "3.2", "3.3", "3.4", "3.5", "3.6", "3.7") {
		t.Run(minor, func(t *testing.T) {
			etcdctl, answers := cluster.Peer(t, minor, "etcdctl"), make(chan []string, 1)
			go func() {
				defer close(answers)
				answers <- ctlTranscript(t, etcdctl, real.Members[0])
			}()
			got := ctlTranscript(t, etcdctl, ours.Members[0])
			if diff := cmp.Diff(<-answers, got, anyPatch); diff != "" {
				t.Errorf("etcdctl %s sees a difference (-etcd 3.7 +theseus):\n%s", minor, diff)
			}
			if testing.Verbose() {
				t.Log(strings.Join(got, "\n"))
			}
		})
	}
}

// jsonScript is how Patroni and APISIX talk to an etcd: over the JSON gateway, numbers as
// texts or not, names in both spellings, and the token as it was given in a header.
var jsonScript = []string{
	"GET /version",
	`/v3/cluster/member/list {}`,
	`/v3/auth/authenticate {"name":"p","password":"p"}`, // not enabled: Patroni goes on without a token
	// Patroni: the member's key with a lease, the race for the leader's key, and its renewal.
	`/v3/lease/grant {"TTL":600}`,
	`/v3/kv/put {"key":"L3AvbQ==","value":"e30=","lease":"{ID}"}`,
	`/v3/kv/txn {"compare":[{"target":"CREATE","create_revision":"0","key":"L3AvbA=="}],"success":[{"request_put":{"key":"L3AvbA==","value":"bQ==","lease":"{ID}"}}]}`,
	`/v3/kv/txn {"compare":[{"target":"CREATE","create_revision":"0","key":"L3AvbA=="}],"success":[{"request_put":{"key":"L3AvbA==","value":"bg==","lease":"{ID}"}}]}`,
	`/v3/lease/keepalive {"ID":"{ID}"}`,
	`/v3/kv/range {"key":"L3Av","range_end":"L3Aw","serializable":true}`,
	`/v3/watch {"create_request":{"key":"L3Av","range_end":"L3Aw","start_revision":"2","filters":[]}}`,
	`/v3/kv/txn {"compare":[{"target":"MOD","mod_revision":"3","key":"L3AvbA=="}],"success":[{"request_delete_range":{"key":"L3AvbA=="}}]}`,
	`/v3/kv/put {"key":"L3AvbQ==","value":"e30=","lease":"12345"}`, // a lease that has ended
	// APISIX: its routes, created if they are not there, listed and watched with what was before.
	`/v3/kv/txn {"compare":[{"target":"CREATE","createRevision":0,"key":"L2EvMQ=="}],"success":[{"requestPut":{"key":"L2EvMQ==","value":"e30="}}]}`,
	`/v3/kv/range {"key":"L2Ev","range_end":"L2Ew","limit":0,"sort_order":0,"sort_target":0,"keys_only":false}`,
	`/v3/watch {"create_request":{"key":"L2Ev","range_end":"L2Ew","start_revision":5,"prev_kv":true,"progress_notify":true,"watch_id":1,"fragment":true}}`,
	`/v3/kv/lease/timetolive {"ID":"{ID}","keys":true}`, `/v3/kv/lease/revoke {"ID":"{ID}"}`, `/v3/lease/leases`,
	// Both, with logins.
	`/v3/auth/user/add {"name":"root","password":"r"}`, `/v3/auth/role/add {"name":"root"}`, `/v3/auth/user/grant {"user":"root","role":"root"}`, `/v3/auth/enable {}`,
	`/v3/kv/range {"key":"L2EvMQ=="}`, `/v3/auth/authenticate {"name":"root","password":"wrong"}`, `/v3/auth/authenticate {"name":"root","password":"r"}`,
	`/v3/kv/range {"key":"L2EvMQ=="}`, `/v3/watch {"create_request":{"key":"L2EvMQ==","start_revision":"5"}}`,
	`/v3/auth/disable {}`,
}

func jsonTranscript(t *testing.T, b cluster.Binary) (lines []string) {
	t.Helper()
	c := cluster.New(t, cluster.Options{Binary: b})
	waitVersions(t, c, "3.7")
	lease, token := "", ""
	for _, ask := range jsonScript {
		path, body, _ := strings.Cut(strings.ReplaceAll(ask, "{ID}", lease), " ")
		method := http.MethodPost
		if path == http.MethodGet {
			method, path, body = path, body, ""
		}
		req, err := http.NewRequestWithContext(t.Context(), method, c.Members[0].ClientURL()+path, strings.NewReader(body))
		must(t, err)
		req.Header.Set("Content-Type", "application/json")
		if token != "" {
			req.Header.Set("Authorization", token)
		}
		res, err := http.DefaultClient.Do(req)
		must(t, err)
		out := readAnswer(t, res, path)
		if m := regexp.MustCompile(`"ID":"(\d+)","TTL":"600"`).FindStringSubmatch(out); m != nil {
			lease = m[1]
		}
		if m := regexp.MustCompile(`"token":"([^"]+)"`).FindStringSubmatch(out); m != nil {
			token = m[1]
		}
		out = product.ReplaceAllString(out, "")
		for _, own := range []string{lease, token} {
			if own != "" {
				out = strings.ReplaceAll(out, own, "_")
			}
		}
		lines = append(lines, fmt.Sprintf("%s: %d %s\n%s", ask, res.StatusCode, res.Header.Get("Content-Type"), jsonOwn.ReplaceAllString(out, "_")))
	}
	if lease == "" || token == "" {
		t.Errorf("lease %q, token %q: not all of the script was tried", lease, token)
	}
	return lines
}

var jsonOwn = regexp.MustCompile(`127\.\d+\.\d+\.\d+|"ID":"\d{10,}"|"grantedTTL":"\d+"|"TTL":"\d+"`)

// readAnswer reads a whole answer, and of a watch, which has no end, what comes until the
// first events. Each message has to be a chunk of its own: those who read them by the chunk
// rely on it, and on the line's end.
func readAnswer(t *testing.T, res *http.Response, path string) string {
	t.Helper()
	defer func() { _ = res.Body.Close() }()
	if path != "/v3/watch" || res.StatusCode != http.StatusOK {
		out, err := io.ReadAll(res.Body)
		must(t, err)
		return loose.Replace(volatile.ReplaceAllString(string(out), ""))
	}
	var out strings.Builder
	for lines := bufio.NewReader(res.Body); !strings.Contains(out.String(), `"events"`); {
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatalf("a watch ended with %q: %v", line, err)
		}
		out.WriteString(loose.Replace(volatile.ReplaceAllString(line, "")))
	}
	return out.String()
}

// TestJSONClients: the calls of Patroni and of APISIX get from ours what they get from etcd.
func TestJSONClients(t *testing.T) {
	t.Parallel()
	want, got := jsonTranscript(t, cluster.Etcd(t, "3.7")), jsonTranscript(t, cluster.Theseus(t))
	if diff := cmp.Diff(want, got, anyPatch); diff != "" {
		t.Errorf("JSON clients see a difference (-etcd 3.7 +theseus):\n%s", diff)
	}
	if testing.Verbose() {
		t.Log(strings.Join(got, "\n"))
	}
}
