package adopt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/cutover"
)

// probeFlags holds the flags of "jaco bootstrap probe".
type probeFlags struct {
	record, compare string
	routed, closed  bool
}

// recording is the file that --record writes.
type recording struct {
	Address string          `json:"address"`
	Answers cutover.Answers `json:"answers"`
}

// ProbeCommand returns the command with which cutover.sh checks itself. It is hidden, because only that script runs it.
func ProbeCommand(global *cli.Flags) *cobra.Command {
	var flags probeFlags
	cmd := &cobra.Command{
		Use:    "probe",
		Short:  "Record or compare the answers of this node's domains and ports",
		Hidden: true,
		Args:   cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			if flags.compare != "" {
				return compareAnswers(ctx, cmd.OutOrStdout(), flags.compare)
			}
			if flags.record == "" && !flags.closed {
				return cli.Usagef("--record, --compare or --closed is required")
			}
			targets, err := cutover.ReadTargets(cmd.InOrStdin())
			if err != nil {
				return err
			}
			if flags.closed {
				return awaitClosed(ctx, targets)
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error { return flags.recordAnswers(ctx, cmd.OutOrStdout(), client, targets) })
		},
	}
	cmd.Flags().StringVar(&flags.record, "record", "", "write the answers of the URLs on stdin to this `file`")
	cmd.Flags().BoolVar(&flags.routed, "routed", false, "with --record, fail if a domain that is served has no route")
	cmd.Flags().StringVar(&flags.compare, "compare", "", "wait until the answers equal those in this `file`")
	cmd.Flags().BoolVar(&flags.closed, "closed", false, "wait until the ports on stdin refuse connections")
	return cmd
}

// Loopback is the address for probing this machine.
const Loopback = "127.0.0.1"

// NewProber returns a prober that connects to the given address.
func NewProber(address string) *cutover.Prober {
	return &cutover.Prober{Address: address, Dial: new(net.Dialer).DialContext}
}

func (f *probeFlags) recordAnswers(ctx context.Context, out io.Writer, client *rpc.Client, targets []cutover.Target) error {
	st, err := client.Status(ctx)
	if err != nil {
		return err
	}
	r := recording{Address: ownAddress(st)}
	r.Answers = NewProber(r.Address).Probe(ctx, targets)
	var unrouted, failing []string
	for _, target := range r.Answers.Targets() {
		answer := r.Answers[target]
		if f.routed && target.Scheme != cutover.TCP && answer.Serves() && !hasRoute(st.Routes, target.Host) {
			unrouted = append(unrouted, target.String())
		}
		if target.Scheme == cutover.TCP && !answer.Open {
			failing = append(failing, target.String())
		}
	}
	if len(unrouted) > 0 {
		return cli.WithHint(fmt.Errorf("these pages would become unreachable, because their domains have no route: %s", strings.Join(unrouted, ", ")),
			"Push a route for each domain, or give a page up by deleting its line in cutover.sh.")
	}
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Recorded the answers of %s.\n", countTargets(r.Answers))
	printList(out, "These ports do not respond now, so the cutover cannot check them:", failing)
	return os.WriteFile(f.record, data, 0o600)
}

func hasRoute(routes []status.Route, domain string) bool {
	_, parent, _ := strings.Cut(domain, ".")
	return slices.ContainsFunc(routes, func(r status.Route) bool { return strings.EqualFold(r.Domain, domain) || r.Domain == "*."+parent })
}

// ownAddress returns the node's advertised address if the machine has it, and otherwise the loopback address. On
// loopback, a published port sees another client address than the ingress, which matters to an allow list.
func ownAddress(st *status.Status) string {
	assigned, _ := net.InterfaceAddrs() // after an error, loopback still works
	for i := range st.Nodes {
		advertised, err := netip.ParseAddrPort(st.Nodes[i].Address)
		if err != nil || st.Nodes[i].Name != st.Cluster.Node {
			continue
		}
		for _, a := range assigned {
			if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr() == advertised.Addr() {
				return advertised.Addr().String()
			}
		}
	}
	return Loopback
}

func countTargets(answers cutover.Answers) string {
	domains, ports := map[string]bool{}, 0
	for target := range answers {
		if target.Scheme == cutover.TCP {
			ports++
		} else {
			domains[target.Host] = true
		}
	}
	return fmt.Sprintf("%d %s and %d %s", len(domains), cluster.OneOrMany(len(domains), "domain", "domains"), ports, cluster.OneOrMany(ports, "port", "ports"))
}

func compareAnswers(ctx context.Context, out io.Writer, file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var before recording
	if err := json.Unmarshal(data, &before); err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	prober := NewProber(before.Address)
	differences := cutover.Await(ctx, func() []string { return before.Answers.Differences(prober.Probe(ctx, before.Answers.Targets())) })
	if len(differences) > 0 {
		return errors.New("these answers have changed:\n  " + strings.Join(differences, "\n  "))
	}
	fmt.Fprintf(out, "Checked %s: no answer is worse than before.\n", countTargets(before.Answers))
	return nil
}

func awaitClosed(ctx context.Context, ports []cutover.Target) error {
	open := cutover.Await(ctx, func() (open []string) {
		for _, port := range NewProber(Loopback).Listening(ctx, ports) {
			open = append(open, port.Port)
		}
		return open
	})
	if len(open) > 0 {
		return fmt.Errorf("port %s is still in use", strings.Join(open, " and "))
	}
	return nil
}
