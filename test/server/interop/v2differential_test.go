package interop

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestV2Differential sends the same seeded requests to one real etcd and to Theseus, alone or in
// a cluster with two etcd members, and compares the responses byte for byte. THESEUS_SEED selects
// the requests, and THESEUS_BATCHES makes a run longer.
func TestV2Differential(t *testing.T) {
	t.Parallel()
	seed, rounds := numberFromEnv(t, "THESEUS_SEED", 1), numberFromEnv(t, "THESEUS_BATCHES", 8)
	for i, minor := range []string{"3.3", "3.5", "3.4"} {
		for j, kind := range []string{"alone", "mixed"} {
			if !tier.Runs(tier.Long) && i+j != 1 { // the short form has 3.3 mixed and 3.5 alone
				continue
			}
			t.Run(minor+"/"+kind, func(t *testing.T) {
				t.Parallel()
				d := newV2Differential(t, minor, kind == "mixed", rand.New(rand.NewPCG(seed, uint64(2*i+j))))
				for round := range rounds {
					if kind == "mixed" && round%4 == 0 {
						lead(t, d.subject, round%8 == 0)
					}
					d.keysRound(round%4 == 1)
				}
				d.routes()
				for range 10 * rounds {
					d.same(d.accountCall())
				}
				d.permissions(4 * rounds)
			})
		}
	}
}

type v2Differential struct {
	*rand.Rand
	t         *testing.T
	reference *cluster.Member
	subject   *cluster.Cluster
	index     uint64 // the last one seen
	history   []string
}

func newV2Differential(t *testing.T, minor string, mixed bool, rnd *rand.Rand) *v2Differential {
	etcd, args := cluster.Etcd(t, minor), []string{"--enable-v2"}
	d := &v2Differential{Rand: rnd, t: t, reference: v2Cluster(t, cluster.Options{Binary: etcd, Args: args}).Members[0]}
	switch {
	case mixed:
		d.subject = v2Cluster(t, cluster.Options{Size: 3, Binary: etcd, Args: args})
		v2TakeOver(t, d.subject.Members[0])
	case minor == "3.5": // which alone refuses to update directories
		d.subject = v2Cluster(t, cluster.Options{Args: append(args, "--emulate-version", minor)})
	default:
		d.subject = v2Cluster(t, cluster.Options{Args: args})
	}
	awaitClusterVersion(t, d.reference, minor+".0")
	awaitPublished(t, d.subject.Members[0], 0)
	d.align()
	return d
}

// align writes a hidden key in the cluster that is behind until the indexes are equal.
func (d *v2Differential) align() {
	members, indexes := []*cluster.Member{d.reference, d.subject.Members[0]}, []uint64{0, 0}
	for indexes[0] == 0 || indexes[0] != indexes[1] {
		behind := 0
		if indexes[1] < indexes[0] {
			behind = 1
		}
		_, indexes[behind] = v2Want(d.t, members[behind], http.StatusCreated, v2Call{method: "POST", path: "/v2/keys/_padding"})
	}
	d.index = indexes[0]
}

// v2Pair is one request at both clusters.
type v2Pair struct {
	call      v2Call
	at        *cluster.Member
	want, got v2Reply
}

// open sends half of the requests to Theseus, and the rest to any member.
func (d *v2Differential) open(c v2Call) v2Pair {
	at := d.subject.Members[d.IntN(2)*d.IntN(len(d.subject.Members))]
	if len(d.subject.Members) > 1 {
		v2CatchUp(d.t, at)
	}
	p := v2Pair{c, at, v2Open(d.t, d.reference, c), v2Open(d.t, at, c)}
	d.history = append(d.history, fmt.Sprintf("%+v at %s: %s", c, at.Name, p.want))
	if index, _ := strconv.ParseUint(p.want.Header.Get("X-Etcd-Index"), 10, 64); index != 0 {
		d.index = index
	}
	return p
}

func (d *v2Differential) compare(p v2Pair, want, got string) {
	d.t.Helper()
	want, got = p.want.String()+"\n"+v2Times.ReplaceAllString(want, "TTL"), p.got.String()+"\n"+v2Times.ReplaceAllString(got, "TTL")
	if want != got {
		d.t.Fatalf("%+v at %s (%s):\netcd: %q\n got: %q\nafter:\n%s", p.call, p.at.Name, p.at.Binary.Name, want, got, strings.Join(d.history[max(0, len(d.history)-15):], "\n"))
	}
}

func (d *v2Differential) same(c v2Call) {
	d.t.Helper()
	p := d.open(c)
	d.compare(p, p.want.rest(d.t), p.got.rest(d.t))
}

func v2Pick[T any](d *v2Differential, of ...T) T { return of[d.IntN(len(of))] }

func (d *v2Differential) key() string {
	key := "/t"
	for range v2Pick(d, 0, 1, 1, 1, 1, 2, 2, 2, 3) {
		key += "/" + v2Pick(d, "a", "a", "b", "ab", "_h", "%C3%A9%20%3C", "%E9", "%E8", "%EF%BF%BD")
	}
	return key
}

func (d *v2Differential) keyCall() v2Call {
	method, key, form := v2Pick(d, "PUT", "PUT", "PUT", "PUT", "POST", "DELETE", "DELETE", "GET", "GET", "HEAD"), d.key(), url.Values{}
	maybe := func(oneIn int, name string, values ...string) {
		if d.IntN(oneIn) == 0 {
			form.Set(name, v2Pick(d, values...))
		}
	}
	values := []string{"x", "x", "y", "", "\"<é>\n&\u2028", "\xe9", "\xe8", "\uFFFD"}
	if maybe(6, "refresh", "true", "true", "false"); form.Get("refresh") == "true" {
		form.Set("ttl", "5000")
	} else if d.IntN(4) > 0 {
		maybe(1, "value", values...)
	}
	maybe(5, "ttl", "1000", "9000", "")
	maybe(5, "dir", "true", "true", "false")
	maybe(4, "prevExist", "true", "true", "false")
	maybe(6, "prevValue", values...)
	maybe(7, "prevIndex", fmt.Sprint(d.index), fmt.Sprint(d.index-1), "0")
	maybe(3, "recursive", "true", "1", "false")
	maybe(4, "quorum", "true")
	maybe(10, "noValueOnSuccess", "true")
	form.Set("sorted", "true") // etcd's order is random otherwise
	for range 2 {
		maybe(25, v2Pick(d, "ttl", "dir", "prevExist", "prevIndex", "waitIndex", "wait", "stream", "sorted", "quorum", "recursive", "refresh", "noValueOnSuccess"), "bad", "-1")
	}
	switch d.IntN(20) {
	case 0:
		key += "/"
	case 1:
		if method != "POST" {
			key = v2Pick(d, "", "/")
		}
	}
	if (method == "PUT" || method == "POST") && d.IntN(3) > 0 {
		return v2Call{method: method, path: "/v2/keys" + key, body: form.Encode()}
	}
	return v2Call{method: method, path: "/v2/keys" + key + "?" + form.Encode()}
}

// keysRound makes random requests while watches are open. At its end it makes each watch fire.
func (d *v2Differential) keysRound(expire bool) {
	var watches []v2Pair
	for i := range 48 {
		if d.same(d.keyCall()); i%8 != 0 {
			continue
		}
		from := v2Pick(d, "", "&stream=true", fmt.Sprint("&waitIndex=", d.index+1-d.Uint64N(min(d.index, 8))), fmt.Sprint("&waitIndex=", d.index+2))
		watches = append(watches, d.open(v2Call{method: "GET", path: "/v2/keys" + d.key() + "?wait=true&recursive=" + v2Pick(d, "true", "false") + from}))
	}
	if expire {
		d.expire(v2Pick(d, "value=v", "dir=true"))
	}
	for _, w := range watches {
		key, _, _ := strings.Cut(w.call.path, "?")
		d.same(v2Call{method: "PUT", path: key, body: "value=before"})
		d.same(v2Call{method: "DELETE", path: "/v2/keys/t?recursive=true"})
		d.same(v2Call{method: "PUT", path: key, body: "value=end"})
		d.compare(w, d.events(w.want), d.events(w.got))
	}
	d.same(v2Call{method: "DELETE", path: "/v2/keys/t?recursive=true"})
}

// events reads a watch up to its end, or a stream up to the last write of its own key.
func (d *v2Differential) events(r v2Reply) (all string) {
	defer r.Body.Close()
	key, err := json.Marshal(strings.TrimPrefix(r.Request.URL.Path, "/v2/keys"))
	must(d.t, err)
	for {
		line, err := r.in.ReadString('\n')
		all += line
		line = strings.ReplaceAll(line, `\ufffd`, "\uFFFD") // as json.Marshal writes a replaced byte
		if err != nil || strings.Contains(line, `"node":{"key":`+string(key)+`,"value":"end"`) {
			return all
		}
	}
}

// expire lets a node expire in both clusters. The index in the watch's header depends on who is first.
func (d *v2Differential) expire(form string) {
	d.same(v2Call{method: "PUT", path: "/v2/keys/mortal", body: form + "&ttl=1"})
	w := d.open(v2Call{method: "GET", path: fmt.Sprint("/v2/keys/mortal?wait=true&waitIndex=", d.index+1)})
	w.want.Header.Del("X-Etcd-Index")
	w.got.Header.Del("X-Etcd-Index")
	d.compare(w, w.want.rest(d.t), w.got.rest(d.t))
}

// routes compares the errors of the routes around the keys.
func (d *v2Differential) routes() {
	for _, line := range []string{
		"PATCH /v2/keys/a", "PUT /v2/keys/a?wait=true", "PUT /v2/keys/a value=%zz", "PUT /v2/keys/a?refresh=true", "PUT /v2/keys/a?refresh=true&ttl=9&value=v",
		"GET /v2/keysX", "GET /v2/nosuch", "GET /v2/auth", "GET /v2/auth/enable", "DELETE /v2/auth/enable", "PUT /v2/auth/enable", "POST /v2/auth/enable",
		"GET /v2/auth/users", "GET /v2/auth/roles/", "PUT /v2/auth/users", "POST /v2/auth/users/u", "GET /v2/auth/users/u/more", "PUT /v2/auth/users/u {",
		`PUT /v2/auth/users/u {"user":"other"}`, `PUT /v2/auth/roles/r {"role":"other"}`,
		"PATCH /v2/members", "GET /v2/members/zz", "DELETE /v2/members", "DELETE /v2/members/zz", "DELETE /v2/members/abc", "POST /v2/members a=b", "POST /v2/members {}",
		`POST /v2/members {"peerURLs":["ftp://a:1"]}`, `PUT /v2/members/abc {"peerURLs":["http://127.0.0.1:1"]}`, "POST /v2/stats/self", "PUT /v2/machines",
		"PUT /v2/auth/users/%E9 {\"user\":\"\xe9\",\"password\":\"p\"}", "GET /v2/auth/users/%E9", "DELETE /v2/auth/roles/%E9",
	} {
		words := append(strings.Fields(line), "")
		d.same(v2Call{method: words[0], path: words[1], body: words[2]})
	}
}

func (d *v2Differential) accountCall() v2Call {
	user, role := v2Pick(d, "ann", "bob"), v2Pick(d, "r1", "r1", "r2", "guest", "root")
	patterns := func() string {
		return v2Pick(d, `[]`, `null`, `["/t/a*"]`, `["/t/b","/t/a*"]`, `["/t/*"]`, `["/t"]`, "[\"/t/\xe9*\"]")
	}
	kv := func() string { return fmt.Sprintf(`{"kv":{"read":%s,"write":%s}}`, patterns(), patterns()) }
	switch d.IntN(10) {
	case 0, 1:
		return v2Call{method: "GET", path: "/v2/auth/" + v2Pick(d, "users", "roles", "users/"+user, "roles/"+role)}
	case 2:
		return v2Call{method: "DELETE", path: "/v2/auth/" + v2Pick(d, "users/"+user, "roles/"+role)}
	case 3, 4, 5:
		list := `["` + role + `"]`
		fields := v2Pick(d, `,"password":"p"`, `,"password":"p","roles":`+list, `,"grant":`+list, `,"grant":`+list, `,"revoke":`+list, `,"roles":`+list+`,"grant":`+list, ``)
		return v2Call{method: "PUT", path: "/v2/auth/users/" + user, body: `{"user":"` + user + `"` + fields + `}`}
	}
	fields := v2Pick(d, `,"permissions":`+kv(), `,"grant":`+kv(), `,"revoke":`+kv(), `,"grant":`+kv()+`,"revoke":`+kv(), `,"permissions":`+kv()+`,"grant":`+kv(), ``)
	return v2Call{method: "PUT", path: "/v2/auth/roles/" + role, body: `{"role":"` + role + `"` + fields + `}`}
}

// permissions turns authentication on and makes requests of all routes with all kinds of logins.
func (d *v2Differential) permissions(requests uint64) {
	for _, c := range []v2Call{
		{method: "PUT", path: "/v2/auth/users/root", body: `{"user":"root","password":"p"}`},
		{method: "PUT", path: "/v2/auth/users/cat", body: `{"user":"cat","password":"p","roles":["cats"]}`},
		{method: "PUT", path: "/v2/auth/roles/cats", body: `{"role":"cats","permissions":{"kv":{"read":["/t/b","/t/a*"],"write":["/t/a/*","/t/ab","/t/\ufffd*"]}}}`},
		{method: "DELETE", path: "/v2/auth/roles/guest"},
		{method: "PUT", path: "/v2/auth/enable"},
		{method: "GET", path: "/v2/keys"},
		{method: "PUT", path: "/v2/auth/roles/guest", body: `{"role":"guest","revoke":{"kv":{"read":["/*"],"write":["/*"]}},"grant":{"kv":{"read":["/t"],"write":["/t/b*"]}}}`, login: "root:p"},
		{method: "GET", path: "/v2/auth/enable"}, {method: "DELETE", path: "/v2/auth/enable"}, {method: "GET", path: "/v2/auth/users", login: "cat:p"},
		{method: "POST", path: "/v2/members", body: "{}"}, {method: "DELETE", path: "/v2/members/abc", login: "cat:p"}, {method: "PUT", path: "/v2/members/abc"},
		{method: "GET", path: "/v2/keys/t/a?wait=true"}, {method: "DELETE", path: "/v2/auth/users/root", login: "root:p"},
	} {
		d.same(c)
	}
	for range requests {
		c := v2Pick(d, d.keyCall, d.keyCall, d.keyCall, d.keyCall, d.accountCall)()
		c.login = v2Pick(d, "", "", "", "cat:p", "cat:p", "cat:p", "ann:p", "root:p", "root:wrong", "nobody:p", "Bearer x")
		d.same(c)
	}
	d.same(v2Call{method: "DELETE", path: "/v2/auth/enable", login: "root:p"})
}
