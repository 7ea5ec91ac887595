package explain

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/commands/cluster/leftover"
	"theseus/internal/ops/judge/outcome"
)

// Command returns the command line of theseus explain.
func Command() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain [--ssh LOGIN | -f FILE | --endpoints URL,... | --snapshot FILE]",
		Short: "find out why a cluster is slow, and what loads and fills it",
		Long: `The first line names the bottleneck, or says that no problems were found. A bottleneck can be a
member's disk, network or CPU, a watcher that is not reading its events, or a heavily written prefix.
All findings follow, worst first, each with its measurements and a fix. Then come tables of members,
space, prefixes, largest values, requests, limits, certificates and URLs, and the likely cause of the last
leader change. -o facts prints the raw measurements instead, for a bug report.

By default it samples for three seconds and usually ends within ten. It reads each member's /metrics
twice, sends small probe requests in between, watches the writes, and scans the keys on one member:
all of them up to 32 MiB, otherwise a sample of each prefix. It changes nothing. It works with
etcd 3.4 to 3.7 and with Theseus.

It also reports what the members have recorded since they started: slow syncs, and leaks of watchers
and leases. Theseus members also name the clients, and the client certificates that they reject.

--space reports only what fills the database: live data, history and free pages, by Kubernetes
resource and namespace or by prefix, with the largest and the most changed keys. It is exact on a
Theseus member, with --snapshot and with --backup. On a running etcd it is an estimate from the scan
and the newest revisions. A ~ marks every estimate.`,
		Example: help.Indent(`theseus explain --ssh admin@node1
theseus explain --endpoints https://10.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key
theseus explain -f inventory.yaml --space
theseus explain -f inventory.yaml -o json | jq -r '.findings[] | .text, .next'`),
		Annotations: map[string]string{
			help.ExitCodes:   "0 no problems found   1 failure, or no member responds   2 usage error   3 problems found   4 a check could not be finished",
			help.Environment: connflag.Environment,
		},
	}
	command.MarkBusy(cmd)
	var o Options
	var format string
	conn := connflag.AddStatus(cmd)
	cmd.Flags().Func("metrics-url",
		"metrics URLs as `URL,...`, in the order of the endpoints, for members whose client URLs serve only gRPC",
		o.addMetrics)
	cmd.Flags().DurationVar(&o.Span, "for", usualSpan, "sample for this `DURATION`")
	var spaceOnly spaceFlags
	spaceOnly.add(cmd)
	patience := leftover.AddFlag(cmd.Flags(), hostPatience)
	command.Output(cmd, &format, "text", "json", "facts")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if o.Span < time.Second || o.Span > 10*time.Minute {
			return fmt.Errorf("--for %s: must be between 1s and 10m", o.Span)
		}
		return spaceOnly.resolve(cmd, conn, &o)
	}
	cmd.RunE = command.UntilSignal(func(ctx context.Context, _ []string) error {
		if spaceOnly.selected() {
			return spaceOnly.run(ctx, conn, o, format, cmd.OutOrStdout())
		}
		if format == "text" {
			cmd.PrintErrf("sampling for %s ...\n", o.Span)
		}
		var hosts *leftover.Scanner
		if *patience > 0 {
			hosts = leftover.Start(ctx, conn.Cluster.Inventory, conn.Cluster.File)
			defer hosts.Close()
		}
		facts, err := Gather(ctx, o)
		if err != nil {
			return conn.SuggestNearby(err)
		}
		facts.Cluster.Hosts = hosts.Report(ctx, *patience, facts.Cluster.Serving())
		return show(facts.withDoubts(conn.UnansweredHosts(ctx)), format, cmd.OutOrStdout())
	})
	return cmd
}

func (o *Options) addMetrics(list string) error {
	for u := range strings.SplitSeq(list, ",") {
		u = strings.TrimSuffix(strings.TrimSuffix(strings.TrimSpace(u), "/"), "/metrics")
		if !strings.HasPrefix(u, "http://") && !strings.HasPrefix(u, "https://") {
			return command.Usagef("--metrics-url %q: use URLs, such as http://10.0.0.1:2381", u)
		}
		o.Metrics = append(o.Metrics, u)
	}
	return nil
}

// hostPatience is how long explain waits for the hosts, while it samples.
const hostPatience = 10 * time.Second

func (f *Facts) withDoubts(gaps []outcome.Gap) Facts {
	with := *f
	with.Cluster = f.Cluster.WithDoubts(gaps)
	return with
}

func show(facts Facts, format string, stdout io.Writer) (err error) {
	report := Explain(facts)
	switch format {
	case "facts":
		err = write(stdout, facts)
	case "json":
		err = write(stdout, report)
	default:
		_, err = io.WriteString(stdout, report.Text())
	}
	if err != nil {
		return err
	}
	return command.Conclude(report.Report)
}

func write(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}
