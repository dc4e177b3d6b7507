package show

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

func newUsage(global *cli.Flags, flags *statusFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "usage DEPLOYMENT[/SERVICE]",
		ValidArgsFunction: cli.CompleteDeployment(global, cli.Services),
		Short:             "Show the CPU, memory and request rates of a deployment",
		Long: `Show the CPU and memory of each replica, and the requests of each route.

100% CPU is one core. PEAK is the highest value of the last day, and includes the
slot's earlier replicas. A node loses its samples when jacod restarts.

With -o json, each replica has one sample per minute, and -1 for a minute without
a sample. Nodes that did not respond are listed under "missing".`,
		Example: "  jaco status usage shop",
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		PreRunE: cli.ValidOutput(&flags.output),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 { // show the deployment named "usage"; see newUnreservedSubcommand
				err := runStatusCommand(cmd, global, cli.Target{Deployment: "usage"}, *flags)
				if errors.Is(err, cli.ErrNoDeployment) {
					return errors.New("name the deployment whose usage you want to see, as in: jaco status usage shop")
				}
				return err
			}
			if flags.watch || flags.wait || flags.exitCode || flags.revision != "" {
				return cli.Usagef("--watch, --wait, --revision and --exit-code cannot be used with `status usage`")
			}
			deployment, service, err := cli.SplitTarget(args[0])
			if err != nil {
				return err
			}
			return cli.WithDeployment(cmd.Context(), global, &deployment, func(client *rpc.Client) error {
				usage, err := client.Usage(cmd.Context(), deployment)
				if err != nil {
					return err
				}
				if service != "" {
					usage.Replicas = slices.DeleteFunc(usage.Replicas, func(r status.ReplicaUsage) bool { return r.Service != service })
					usage.Routes = slices.DeleteFunc(usage.Routes, func(r status.RouteUsage) bool { return r.Service != service })
				}
				if encoded, err := cli.EncodeOutput(cmd.OutOrStdout(), flags.output, usage); encoded {
					return err
				}
				usage.Deployment = args[0]
				return renderUsage(cmd.OutOrStdout(), usage, time.Now())
			})
		},
	}
	flags.addTo(cmd, global)
	return cmd
}

// renderUsage prints one line for each slot and route that has usage data.
func renderUsage(out io.Writer, usage *status.Usage, now time.Time) error {
	if len(usage.Missing) > 0 {
		fmt.Fprintf(out, "Warning: no data from these nodes, which did not respond: %s\n", strings.Join(usage.Missing, ", "))
	}
	if len(usage.Replicas)+len(usage.Routes) == 0 {
		_, err := fmt.Fprintf(out, "No usage data for %s yet. Nodes take a sample every minute, and lose their samples when jacod restarts.\n", usage.Deployment)
		return err
	}
	t := terminal.NewTable(out, "REPLICA", "NODE", "CPU", "PEAK", "MEMORY", "PEAK")
	for _, slot := range usageBySlot(usage.Replicas) {
		r := slot.newest
		t.Add(terminal.TextCell(fmt.Sprintf("%s.%d", r.Service, r.Slot)), terminal.TextCell(r.Node),
			terminal.TextCell(coresText(latestSample(r.CPU, r.Start, now))), terminal.TextCell(coresText(slot.peakCPU)),
			terminal.TextCell(memoryText(latestSample(r.Memory, r.Start, now))), terminal.TextCell(memoryText(slot.peakMemory)))
	}
	if err := t.Flush(); err != nil || len(usage.Routes) == 0 {
		return err
	}
	fmt.Fprintln(out)
	t = terminal.NewTable(out, "ROUTE", "NODE", "REQUESTS/MIN", "PEAK", "ERRORS/MIN", "PEAK")
	for i := range usage.Routes {
		r := &usage.Routes[i]
		t.Add(
			terminal.TextCell(r.Domain+r.Path),
			terminal.TextCell(r.Node),
			terminal.TextCell(countText(latestSample(r.Requests, r.Start, now))),
			terminal.TextCell(countText(slices.Max(r.Requests))),
			terminal.TextCell(countText(latestSample(r.Errors, r.Start, now))),
			terminal.TextCell(countText(slices.Max(r.Errors))),
		)
	}
	return t.Flush()
}

// slotUsage summarizes the replicas that have run in one slot.
type slotUsage struct {
	newest     *status.ReplicaUsage // the replica with the latest sample
	peakCPU    float64
	peakMemory int64
}

// usageBySlot merges the replicas of each slot. They must be sorted by service, slot and start.
func usageBySlot(replicas []status.ReplicaUsage) []slotUsage {
	end := func(r *status.ReplicaUsage) time.Time { return r.Start.Add(time.Duration(len(r.CPU)) * time.Minute) }
	var slots []slotUsage
	for i := range replicas {
		r := &replicas[i]
		if i == 0 || r.Service != replicas[i-1].Service || r.Slot != replicas[i-1].Slot {
			slots = append(slots, slotUsage{newest: r, peakCPU: -1, peakMemory: -1})
		}
		slot := &slots[len(slots)-1]
		// After a rollback, the older replica outlives its failed replacement.
		if !end(r).Before(end(slot.newest)) {
			slot.newest = r
		}
		slot.peakCPU, slot.peakMemory = max(slot.peakCPU, slices.Max(r.CPU)), max(slot.peakMemory, slices.Max(r.Memory))
	}
	return slots
}

// latestSample returns the last value of a per-minute series, or -1 if the series ended more than
// three minutes ago.
func latestSample[V int64 | float64](series []V, start, now time.Time) V {
	if now.Sub(start.Add(time.Duration(len(series))*time.Minute)) > 3*time.Minute {
		return -1
	}
	return series[len(series)-1]
}

func coresText(cores float64) string {
	if cores < 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f %%", 100*cores)
}

func memoryText(bytes int64) string {
	if bytes < 0 {
		return "-"
	}
	return terminal.SizeText(&bytes)
}

func countText(count int64) string {
	if count < 0 {
		return "-"
	}
	return fmt.Sprint(count)
}
