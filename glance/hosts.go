package glance

import (
	"context"
	"slices"
	"strings"
	"time"

	"theseus/internal/ops/leftover"
	"theseus/internal/shared/advice"
)

// Hosts is what the hosts of an inventory show: the Leftovers of earlier commands, Warnings about the backup
// service, and the hosts that are Unexamined.
type Hosts = leftover.Report

// hostPatience is how long a single status waits for the hosts, while it asks the members.
const hostPatience = 2 * time.Second

// Serving reports whether the cluster is known to have a leader and a quorum.
func (c Cluster) Serving() bool {
	leads := func(m Member) bool { return m.Role == "leader" }
	return !c.NoQuorum && slices.ContainsFunc(c.Members, leads)
}

// withHosts adds what the hosts have shown.
func (c Cluster) withHosts(ctx context.Context, hosts *leftover.Scanner, patience time.Duration) Cluster {
	c.Hosts = hosts.Report(ctx, patience, c.Serving())
	if c.Hosts != nil && len(c.Hosts.Warnings) > 0 {
		c.Verdict += "; the inventory does not match the backup service"
	}
	return c
}

// hostsText leaves out a removal command that does not fit, because it would do something else if cut off or wrapped.
func (c Cluster) hostsText(width int) string {
	if c.Hosts == nil {
		return ""
	}
	hosts := *c.Hosts
	hosts.Leftovers = slices.Clone(hosts.Leftovers)
	for i, item := range hosts.Leftovers {
		if line := "  " + item.Next.String(); wrap(line, width) != wrap(line, 0) {
			hosts.Leftovers[i].Next = advice.Stepsf("see %s", advice.Command("top", "--once"))
		}
	}
	var b strings.Builder
	for line := range strings.Lines(hosts.Text()) {
		b.WriteString(wrap(strings.TrimSuffix(line, "\n"), width))
	}
	return b.String()
}
