package generated

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// A Desc shows its fields only through String.
var (
	descFields = regexp.MustCompile(`fqName: "(\w+)", help: ("(?:[^"\\]|\\.)*"),.* constLabels: {(.*)}, variableLabels: {(.*)}}$`)
	constLabel = regexp.MustCompile(`(\w+)="`)
)

// Metrics returns a table of the metrics in r whose names begin with one of the prefixes.
// It includes labelled metrics that have no sample yet, which a scrape would leave out.
func Metrics(t testing.TB, r *prometheus.Registry, prefixes ...string) string {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	types := map[string]string{}
	for _, f := range families {
		types[f.GetName()] = strings.ToLower(f.GetType().String())
	}
	rows := map[string]string{}
	for _, d := range describe(r) {
		m := descFields.FindStringSubmatch(d.String())
		if m == nil {
			t.Fatalf("cannot parse %s", d)
		}
		name := m[1]
		if !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
			continue
		}
		help, err := strconv.Unquote(m[2])
		if err != nil {
			t.Fatalf("help of %s: %v", name, err)
		}
		labels := strings.FieldsFunc(m[4], func(c rune) bool { return c == ',' })
		for _, l := range constLabel.FindAllStringSubmatch(m[3], -1) {
			labels = append(labels, l[1])
		}
		if types[name] == "" {
			types[name] = vectorType(t, r, d)
		}
		rows[name] = Row(Code(name), types[name], strings.Join(labels, ", "), Text(help))
	}
	table := Header("Metric", "Type", "Labels", "Description")
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		table += rows[name]
	}
	return table
}

func describe(c prometheus.Collector) []*prometheus.Desc {
	ch := make(chan *prometheus.Desc)
	go func() {
		defer close(ch)
		c.Describe(ch)
	}()
	var all []*prometheus.Desc
	for d := range ch {
		all = append(all, d)
	}
	return all
}

// vectorType returns the type of a metric without samples. Registering its description a
// second time fails with an error that holds the original collector.
func vectorType(t testing.TB, r *prometheus.Registry, d *prometheus.Desc) string {
	t.Helper()
	var again prometheus.AlreadyRegisteredError
	if err := r.Register(duplicate{d}); !errors.As(err, &again) {
		t.Fatalf("find the collector of %s: %v", d, err)
	}
	switch again.ExistingCollector.(type) {
	case *prometheus.CounterVec:
		return "counter"
	case *prometheus.GaugeVec:
		return "gauge"
	case *prometheus.HistogramVec:
		return "histogram"
	}
	t.Fatalf("%s has no samples and is a %T", d, again.ExistingCollector)
	return ""
}

// duplicate is a collector that only describes one metric.
type duplicate struct{ desc *prometheus.Desc }

func (d duplicate) Describe(ch chan<- *prometheus.Desc) { ch <- d.desc }
func (duplicate) Collect(chan<- prometheus.Metric)      {}
