package apiserver

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	clients "theseus/load"
	"theseus/test/cluster"
)

const (
	planks          = "/apis/example.org/v1/planks"
	plankDefinition = `{"metadata":{"name":"planks.example.org"},"spec":{"group":"example.org","scope":"Cluster","names":{"plural":"planks","kind":"Plank"},
		"versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object","x-kubernetes-preserve-unknown-fields":true}}}]}}`
)

// BenchmarkCustomResources has 20,000 objects of 2 KB created, listed and watched through an API server
// without its cache, so that all of it reaches the member: ours and etcd 3.7 in turn, three times.
func BenchmarkCustomResources(b *testing.B) {
	name, _, _ := strings.Cut(os.Getenv("APISERVERS"), " ")
	program := filepath.Join(programsOf(name), "kube-apiserver")
	for _, binary := range slices.Repeat([]cluster.Binary{cluster.Theseus(b), cluster.Etcd(b, "3.7")}, 3) {
		b.Run(binary.Name, func(b *testing.B) {
			c := cluster.New(b, cluster.Options{Binary: binary})
			api := startServer(b, program, 1, c.Endpoints(), "--watch-cache=false", "--etcd-compaction-interval=0").client(nil)
			y := yard{b, api.Discovery().RESTClient()}
			y.must(y.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", plankDefinition))
			y.must(cluster.Eventually(b, func(context.Context) error { return y.create("first") }))
			time.Sleep(5 * time.Second) // so long the API server holds up the creates of a new kind
			felt := clients.Loop(32, clients.Counted(20_000), func(w, i int) error { return y.create(fmt.Sprint("p", w, "-", i)) })
			y.must(felt.Err)
			b.ReportMetric(20_000/felt.Took.Seconds(), "creates/s")
			y.weigh(c.Members[0].PID(), "created")
			at := y.field("resourceVersion", "limit=1")
			y.watch(at)
			y.time("list-ms", 3, func(int) { y.field("kind", "resourceVersionMatch=Exact&resourceVersion="+at) })
			y.time("pages-ms", 3, func(int) {
				for next := y.field("continue", "limit=500"); next != ""; {
					next = y.field("continue", "limit=500&continue="+next)
				}
			})
			y.weigh(c.Members[0].PID(), "end")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// yard is an API server that keeps planks.
type yard struct {
	*testing.B
	api rest.Interface
}

func (y yard) must(err error) {
	y.Helper()
	if err != nil {
		y.Fatal(err)
	}
}

func (y yard) post(path, object string) error {
	return y.api.Post().AbsPath(path).SetHeader("Content-Type", "application/json").Body([]byte(object)).Do(y.Context()).Error()
}

func (y yard) create(name string) error {
	return y.post(planks, fmt.Sprintf(`{"apiVersion":"example.org/v1","kind":"Plank","metadata":{"name":%q},"grain":%q}`, name, strings.Repeat("~", 1600)))
}

func (y yard) get(query string) *rest.Request {
	return y.api.Get().RequestURI(planks+"?"+query).SetHeader("Accept", "application/json").Timeout(0)
}

// field lists, and returns the last text of that name, which is the list's own.
func (y yard) field(name, query string) string {
	list, err := y.get(query).DoRaw(y.Context())
	y.must(err)
	end := string(list[max(0, len(list)-1000):])
	return strings.Split(end[strings.LastIndex(end, `"`+name+`":`):], `"`)[3]
}

// time reports the median of so many calls.
func (y yard) time(unit string, n int, do func(i int)) {
	took := make([]float64, n)
	for i := range took {
		begin := time.Now()
		do(i)
		took[i] = time.Since(begin).Seconds() * 1e3
	}
	slices.Sort(took)
	y.ReportMetric(took[n/2], unit)
}

// watch reports how long it is from a create until 50 watchers have heard of it.
func (y yard) watch(from string) {
	var all []*bufio.Reader
	for range 50 {
		events, err := y.get("watch=1&resourceVersion=" + from).Stream(y.Context())
		y.must(err)
		defer events.Close()
		all = append(all, bufio.NewReader(events))
	}
	y.time("watch-ms", 200, func(i int) {
		y.must(y.create(fmt.Sprint("watched", i)))
		for _, events := range all {
			_, err := events.ReadBytes('\n')
			y.must(err)
		}
	})
}

// weigh reports the anonymous memory of a process, and its processor time so far.
func (y yard) weigh(pid int, when string) {
	number := func(file, before string) float64 {
		text, err := os.ReadFile(fmt.Sprint("/proc/", pid, "/", file))
		y.must(err)
		n, err := strconv.ParseFloat(string(regexp.MustCompile(before + `(\d+)`).FindSubmatch(text)[1]), 64)
		y.must(err)
		return n
	}
	y.ReportMetric(number("status", `RssAnon:\s*`)/1024, when+"-MiB")
	y.ReportMetric((number("stat", `\) (?:\S+ ){11}`)+number("stat", `\) (?:\S+ ){12}`))/100, when+"-cpu-s")
}
