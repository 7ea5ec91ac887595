package console

import (
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

const secretJSON = `{"apiVersion":"v1","kind":"Secret","data":{"password":"c2VjcmV0"},` +
	`"metadata":{"name":"db","annotations":{"applied":"c2VjcmV0"}}}`

func TestOnlyTheOwnerSeesSecretsAndOnlyOnRequest(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	for _, value := range []string{"old", secretJSON} {
		if _, err := c.Client().Put(t.Context(), "db", value); err != nil {
			t.Fatal(err)
		}
	}
	o := Options{Reach: inventory.Reach{Endpoints: c.Endpoints()}}
	var token string
	stranger := open(t, o, func(c *Console) {
		c.owner.uids = []int{os.Geteuid() + 1}
		token = strings.TrimPrefix(c.TokenURL(), c.URL())
	})
	for _, path := range []string{
		"/", "/?token=", "/?token=wrong", "/keys", "/key?key=db&reveal=1", "/key/value?key=db", "/key/history?key=db",
		"/space", "/leases", "/users", "/upgrade",
	} {
		stranger.want(http.StatusForbidden, "URL with the token", path, nil)
	}
	stranger.want(http.StatusForbidden, "not permitted", "/watch/events?prefix=", nil)
	stranger.want(http.StatusForbidden, "URL with the token", "/upgrade/hold", url.Values{})
	stranger.want(http.StatusOK, "Members", token, nil)
	stranger.want(http.StatusForbidden, "read-only", "/key/put", write("a", "0", "1"))

	writer := open(t, Options{Reach: o.Reach, Anyone: Writes})
	for _, b := range []*browser{stranger, open(t, o), writer} {
		for path, text := range map[string]string{"/key?key=db": "password: (hidden)", "/key/history?key=db": "Show"} {
			if strings.Contains(b.want(http.StatusOK, text, path, nil), "c2VjcmV0") {
				t.Errorf("%s shows the value", path)
			}
			b.want(http.StatusOK, "c2VjcmV0", path+"&reveal=1", nil)
		}
		b.want(http.StatusOK, secretJSON, "/key/value?key=db", nil)
	}
	if strings.Contains(writer.want(http.StatusConflict, "mine", "/key/put", write("db", "1", "mine")), "c2VjcmV0") {
		t.Error("a conflict shows the value")
	}
}

func TestSecretsAreHiddenInLiveChanges(t *testing.T) {
	for _, c := range []struct {
		key, value string
		hidden     bool
	}{
		{"copy", secretJSON, true},
		{"/k8s/secrets/a/db", secretJSON[:70], true},
		{"/k8s/secrets/a/db", "\xd9\xd9\xf7c2VjcmV0", true},
		{"/registry/secrets/a/db", "damaged", true},
		{"copy", "k8s\x00\x0a\x0c\x0a\x02v1\x12\x06Secret", true},
		{"/registry/secrets/a/db", "k8s:enc:aescbc:v1:key:\x01", false},
		{"/registry/pods/secrets/a", `{"apiVersion":"v1","kind":"Pod"}`, false},
	} {
		got := preview(&mvccpb.KeyValue{Key: []byte(c.key), Value: []byte(c.value)})
		if (got == hiddenText) != c.hidden {
			t.Errorf("%q is shown as %q", c.value, got)
		}
	}
}
