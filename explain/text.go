package explain

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"theseus/glance"
	"theseus/internal/toll"
)

// Text is the report as lines. The first names the bottleneck, or says that nothing is wrong.
func (r Report) Text() string {
	var b strings.Builder
	b.WriteString(glance.Plain(r.Verdict) + "\n")
	for i, f := range r.Findings {
		fmt.Fprintf(&b, "\n%d. %s of %s: %s\n", i+1, f.What, glance.Plain(f.Who), glance.Plain(f.Text))
		if f.Figures != "" {
			fmt.Fprintf(&b, "   %s\n", glance.Plain(f.Figures))
		}
		if f.Next != "" {
			fmt.Fprintf(&b, "   fix: %s\n", glance.Plain(f.Next))
		}
	}
	b.WriteString(r.Hosts.Text())
	table(&b, "MEMBER\tROLE\tSYNC\tCOMMIT\tAPPLY\tQUORUM\tLATENCY\tCORES\tREQUESTS/S", r.Members, func(m Member) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%s\t%s\t%.2f\t%.0f", glance.Plain(m.Name), m.Role, glance.Took(m.Sync), glance.Took(m.Commit), glance.Took(m.Apply),
			glance.Took(m.Quorum), glance.Took(m.Answer), m.Cores, m.Requests)
	})
	names := "PREFIX\tCHANGES/S\tKEYS\tSIZE"
	if r.Told {
		names += "\tREADS/S\tWATCHERS"
	}
	table(&b, names, r.Prefixes, func(p Prefix) string {
		line := fmt.Sprintf("%s\t%.1f\t%s\t%s", glance.Plain(p.Name), p.Writes, glance.Digits(p.Keys), glance.Bytes(p.Bytes))
		if r.Told {
			line += fmt.Sprintf("\t%.0f\t%d", p.Reads, p.Watchers)
		}
		return line
	})
	table(&b, "CLIENT\tWRITES/S\tREADS/S\tBYTES/S", r.Clients, func(c Client) string {
		return fmt.Sprintf("%s\t%.0f\t%.0f\t%s", glance.Plain(c.Name), c.Writes, c.Reads, glance.Bytes(int64(c.Bytes)))
	})
	table(&b, "LARGEST VALUE\tSIZE", r.Largest, func(v toll.Value) string { return glance.Plain(v.Key) + "\t" + glance.Bytes(v.Bytes) })
	table(&b, "REQUEST\tPER SECOND", r.Requests, func(q Requests) string { return fmt.Sprintf("%s\t%.1f", glance.Plain(q.Kind), q.Rate) })
	table(&b, "LIMIT\tCLOSEST MEMBER\tUSAGE", r.Limits, func(l Limit) string { return l.What + "\t" + glance.Plain(l.Who) + "\t" + l.String() })
	b.WriteString(glance.Cluster{Taken: r.Taken, URLs: r.URLs, Certificates: r.Certificates, Backup: r.Backup}.Details(0) + "\n")
	for _, line := range append([]string{r.Leader}, r.Notes...) {
		if line != "" {
			b.WriteString(glance.Plain(line) + "\n")
		}
	}
	return b.String()
}

// table writes rows below their names, and nothing where there is none.
func table[T any](b *strings.Builder, names string, rows []T, line func(T) string) {
	if len(rows) == 0 {
		return
	}
	b.WriteString("\n")
	w := tabwriter.NewWriter(b, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, names)
	for _, r := range rows {
		_, _ = fmt.Fprintln(w, line(r))
	}
	_ = w.Flush() // to memory
}
