package controlplane

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"theseus/test/hosts/k8scluster"
)

const (
	writeEvery   = 200 * time.Millisecond
	requestLimit = 15 * time.Second
	watchSeconds = 10 // after which a watch moves to the next API server
)

type configMap struct {
	Metadata struct{ Name, ResourceVersion string }
	Data     struct{ State string }
}

// change is a state that an object had.
type change struct{ name, state string }

func (m configMap) change() change { return change{m.Metadata.Name, m.Data.State} }

// load creates and updates ConfigMaps, and watches them. After an error it turns to the next API server, as a
// client behind a load balancer would. It never lists again, so it notices a gap in the events.
type load struct {
	c       *k8scluster.Cluster
	client  *http.Client
	urls    []string // of the collection, at each API server
	stop    context.CancelFunc
	writing sync.WaitGroup

	acknowledged []change
	retries      int
	longest      time.Duration // of a write, with its retries

	mu     sync.Mutex
	events []change
}

func startLoad(t *testing.T, c *k8scluster.Cluster) *load {
	t.Helper()
	l := &load{c: c, client: adminClient(t, c)}
	namespace := c.Kubectl(t, "create", "-f", write(t, namespaceObject), "-o", "jsonpath={.metadata.name}")
	for _, n := range c.Nodes {
		l.urls = append(l.urls, fmt.Sprintf("https://%s:6443/api/v1/namespaces/%s/configmaps", n.Address, namespace))
	}
	_, version, err := l.list(t.Context(), l.urls[0])
	must(t, err)
	var watching sync.WaitGroup
	watching.Go(func() { l.watch(t.Context(), version) })
	var stopped context.Context
	stopped, l.stop = context.WithCancel(t.Context())
	l.writing.Go(func() { l.write(t.Context(), stopped) })
	t.Cleanup(watching.Wait)
	t.Cleanup(l.writing.Wait)
	return l
}

const (
	namespaceObject = `{"apiVersion": "v1", "kind": "Namespace", "metadata": {"generateName": "load-"}}`
	loadObject      = `{"metadata": {"name": %q, "labels": {"load": "yes"}}, "data": {"state": %q}}`
	loadSelector    = "?labelSelector=load"
)

func adminClient(t *testing.T, c *k8scluster.Cluster) *http.Client {
	t.Helper()
	var config struct {
		Clusters []struct {
			Cluster struct {
				CA []byte `json:"certificate-authority-data"`
			}
		}
		Users []struct {
			User struct {
				Certificate []byte `json:"client-certificate-data"`
				Key         []byte `json:"client-key-data"`
			}
		}
	}
	must(t, json.Unmarshal([]byte(c.Kubectl(t, "config", "view", "--raw", "-o", "json")), &config))
	pair, err := tls.X509KeyPair(config.Users[0].User.Certificate, config.Users[0].User.Key)
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(config.Clusters[0].Cluster.CA)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}}}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: requestLimit}
}

// call passes the body of a successful response to read. A conflict counts as success, because it means that an
// earlier attempt has created the object.
func (l *load) call(ctx context.Context, method, url, body string, read func(*json.Decoder) error) error {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := l.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 && (response.StatusCode != http.StatusConflict || method != http.MethodPost) {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s %s: %s: %s", method, url, response.Status, text)
	}
	return read(json.NewDecoder(response.Body))
}

func (l *load) write(ctx, stopped context.Context) {
	pace := time.NewTicker(writeEvery)
	defer pace.Stop()
	discard := func(d *json.Decoder) error { return d.Decode(new(struct{})) }
	for n := 0; stopped.Err() == nil; n++ {
		name := fmt.Sprint("object-", n)
		for _, step := range []struct{ method, path, state string }{
			{http.MethodPost, "", "created"}, {http.MethodPut, "/" + name, "updated"},
		} {
			began, body := time.Now(), fmt.Sprintf(loadObject, name, step.state)
			for server := n; ; server++ {
				err := l.call(ctx, step.method, l.urls[server%len(l.urls)]+step.path, body, discard)
				if ctx.Err() != nil {
					return
				}
				if err == nil {
					break
				}
				l.retries++
				<-pace.C
			}
			l.acknowledged = append(l.acknowledged, change{name, step.state})
			l.longest = max(l.longest, time.Since(began))
			<-pace.C
		}
	}
}

func (l *load) watch(ctx context.Context, version string) {
	pace := time.NewTicker(writeEvery)
	defer pace.Stop()
	for server := 0; ctx.Err() == nil; server++ {
		url := fmt.Sprintf("%s%s&watch=true&timeoutSeconds=%d&resourceVersion=%s",
			l.urls[server%len(l.urls)], loadSelector, watchSeconds, version)
		_ = l.call(ctx, http.MethodGet, url, "", func(stream *json.Decoder) error { // the next watch resumes
			for {
				var event struct {
					Type   string
					Object configMap
				}
				if err := stream.Decode(&event); err != nil || event.Type == "ERROR" {
					return err
				}
				version = event.Object.Metadata.ResourceVersion
				l.mu.Lock()
				l.events = append(l.events, event.Object.change())
				l.mu.Unlock()
			}
		})
		<-pace.C
	}
}

func (l *load) list(ctx context.Context, url string) (objects []configMap, version string, err error) {
	var list struct {
		Metadata struct{ ResourceVersion string }
		Items    []configMap
	}
	err = l.call(ctx, http.MethodGet, url+loadSelector, "", func(d *json.Decoder) error { return d.Decode(&list) })
	return list.Items, list.Metadata.ResourceVersion, err
}

// verify stops writing. The watch must have seen each acknowledged write once and in order, and every API server
// must have the objects.
func (l *load) verify(t *testing.T) {
	t.Helper()
	l.stop()
	l.writing.Wait()
	if len(l.acknowledged) == 0 {
		t.Fatal("nothing was written")
	}
	l.c.Await(t, "the watch", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for i, want := range l.acknowledged {
			if i == len(l.events) {
				return errors.New("no event for " + want.name)
			}
			if l.events[i] != want {
				t.Fatalf("event %d is %v, want %v", i, l.events[i], want)
			}
		}
		return nil
	})
	l.verifyObjects(t)
	t.Logf("%d writes and their events, %d retries; the longest took %s",
		len(l.acknowledged), l.retries, l.longest.Round(time.Millisecond))
}

func (l *load) verifyObjects(t *testing.T) {
	t.Helper()
	for _, url := range l.urls {
		var objects []configMap
		l.c.Await(t, "a list", func() (err error) {
			objects, _, err = l.list(t.Context(), url)
			return err
		})
		if 2*len(objects) != len(l.acknowledged) {
			t.Fatalf("%s has %d objects, want %d", url, len(objects), len(l.acknowledged)/2)
		}
		for _, object := range objects {
			if object.Data.State != "updated" {
				t.Fatalf("%s has %v", url, object.change())
			}
		}
	}
}
