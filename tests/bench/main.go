// Command bench runs the benchmarks for the budgets in docs/develop/performance.md. For each figure it
// prints JACO's result, the reference value, their ratio and the maximum allowed ratio. It exits
// with status 1 if a budget is exceeded.
//
// Both sides of a ratio are measured in the same run, because absolute timings on a shared machine
// vary too much.
//
// Arguments after "--" are passed to go test. For example, "-- -short" tries some benchmarks at a small size.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// figure defines one performance budget. The reference value comes from reference or against, or
// else is the fixed budget.
type figure struct {
	name           string
	directory      string // package that contains the benchmarks
	ours           string // name of JACO's benchmark, without "Benchmark"
	reference      string // name of a separate reference benchmark, if any
	against        string // reference metric, if ours measures both sides itself
	budget         float64
	unit           string // the metric that is compared
	scale          float64
	want           float64  // maximum ratio of ours to the reference
	suite          bool     // needs a rig
	times          int      // iterations per run; 0 means as many as fit in a second
	parts          []string // additional metrics of ours to print
	referenceParts []string // additional metrics of the reference to print
	once           bool     // run only once, because a run takes minutes
	aim            bool     // a ratio above want is printed, but is not a failure

	missing func() error // if set, returns the reason to skip the figure on this machine
}

var figures = []figure{
	{name: "verify-commit", directory: "signing", ours: "VerifyRange", reference: "GitLog", unit: "ms/commit", scale: 1, want: 0.1},
	{name: "audit-verify", directory: "cluster/proof", ours: "AuditVerify",
		budget: 5000, unit: "ns/op", scale: 1e-6, want: 1},
	{name: "compute-full", directory: "scheduler", ours: "ComputeFull", budget: 350, unit: "ns/op", scale: 1e-6, want: 1},
	{name: "compute-one", directory: "scheduler", ours: "ComputeOne", budget: 25, unit: "ns/op", scale: 1e-6, want: 1},
	// Services that cannot be placed should cost about as much as services that can.
	{name: "compute-stuck", directory: "scheduler", ours: "ComputeStuck", reference: "ComputeFull", unit: "ns/op", scale: 1e-6, want: 8},
	// 80% of the query rate equals 1.25 times the time per query.
	{name: "dns-qps", directory: "mesh/dns", ours: "Parallel", unit: "ns/query", against: "ns/query-bare", scale: 1e-6, want: 1.25},
	{name: "dns-qps-serial", directory: "mesh/dns", ours: "Serial", unit: "ns/query", against: "ns/query-bare", scale: 1e-6, want: 1.25},
	{name: "firewall-replace", directory: "mesh/firewall", ours: "Replace", budget: 180, unit: "ns/replace", scale: 1e-6,
		want: 1, times: 20},
	// The reference only loads the rules with nft, without reading the table before or after.
	{name: "firewall-replace-nft", directory: "mesh/firewall", ours: "Replace", unit: "ns/replace", against: "ns/replace-nft", scale: 1e-6, want: 1.5, times: 20},
	// A repair after a flush includes the notification, the inspection, the load and a read-back.
	{name: "firewall-repair", directory: "mesh/firewall", ours: "Repair", unit: "ns/repair", against: "ns/repair-nft", scale: 1e-6, want: 3, times: 20},
	{name: "firewall-flat", directory: "mesh/firewall", ours: "Flat", unit: "ns/packet", against: "ns/packet-few", scale: 1e-6, want: 1.15, times: 4000},
	// Between two bridges of one network on the same node, a packet needs one more set lookup.
	{name: "firewall-flat-beside", directory: "mesh/firewall", ours: "FlatBeside", unit: "ns/packet", against: "ns/packet-few", scale: 1e-6, want: 1.15, times: 4000},
	// 90% of the request rate equals 1.11 times the time per request.
	{name: "ingress-vs-caddy", directory: "ingress", ours: "One", unit: "ns/request", against: "ns/request-stock", scale: 1e-6, want: 1.11, times: 1},
	{name: "ingress-beside-options", directory: "ingress", ours: "BesideOptions", unit: "ns/request", against: "ns/request-stock", scale: 1e-6, want: 1.11, times: 1},
	// Options and logins must add no allocation to a route that does not use them.
	{
		name: "ingress-allocations", directory: "ingress", ours: "Allocations",
		budget: 179, unit: "allocs/request", scale: 1, want: 1, times: 10,
	},
	// The reference is nginx with Debian's configuration. With upstream keep-alive, nginx is twice
	// as fast as either side, which the benchmark also reports.
	{name: "ingress-vs-nginx", directory: "ingress", ours: "Nginx", unit: "ns/request", against: "ns/request-nginx", scale: 1e-6, want: 1.25, times: 1},
	{name: "ingress-10k", directory: "ingress", ours: "Flat", unit: "ns/request", against: "ns/request-one", scale: 1e-6, want: 1.11, times: 1},
	// Stock Caddy matches routes one by one.
	{name: "ingress-10k-vs-caddy", directory: "ingress", ours: "Many", unit: "ns/request", against: "ns/request-stock", scale: 1e-6, want: 0.2, times: 1},
	{name: "ingress-update", directory: "ingress", ours: "Update", budget: 18, unit: "ns/op", scale: 1e-6, want: 1},
	{name: "ingress-memory", directory: "ingress", ours: "Memory", budget: 100, unit: "MiB", scale: 1, want: 1, times: 1},
	{name: "push-vs-floor", directory: "tests/bench/push", ours: "Push", reference: "Engine", unit: "ms/deploy", scale: 1, want: 1.35, suite: true},
	{name: "push-vs-floor-3", directory: "tests/bench/versus", ours: "PushEngines", reference: "Engines", unit: "ms/op", scale: 1, want: 1.35, suite: true, times: 1},
	{name: "push-vs-swarm", directory: "tests/bench/versus", ours: "Push", reference: "SwarmDeploy", unit: "ms/op", scale: 1, want: 0.95, suite: true, times: 1},
	{name: "update-vs-swarm", directory: "tests/bench/versus", ours: "Update", reference: "SwarmUpdate", unit: "ms/op", scale: 1, want: 0.8, suite: true, times: 1},
	// In the next two figures, JACO uses x-jaco-healthcheck. Swarm has only Docker's checks.
	{name: "push-node-checks-vs-swarm", directory: "tests/bench/versus", ours: "PushNodeChecks", reference: "SwarmDeploy", unit: "ms/op", scale: 1, want: 0.95, suite: true, times: 1},
	{name: "update-node-checks-vs-swarm", directory: "tests/bench/versus", ours: "UpdateNodeChecks", reference: "SwarmUpdate", unit: "ms/op", scale: 1, want: 0.4, suite: true, times: 1},
	{name: "update-vs-floor", directory: "tests/bench/versus", ours: "UpdateConverged", reference: "EnginesUpdate", unit: "ms/op", scale: 1, want: 1.4, suite: true, times: 1},
	{name: "node-loss-vs-swarm", directory: "tests/bench/versus", ours: "NodeLoss", reference: "SwarmNodeLoss", unit: "ms/op", scale: 1, want: 0.95, suite: true, times: 1,
		parts: []string{"s-until-served"}, referenceParts: []string{"s-until-served"}},
	{name: "stop-first-vs-compose", directory: "tests/bench/stopfirst", ours: "StopFirst", reference: "Compose", unit: "failed", scale: 1, want: 0, suite: true, times: 1, once: true,
		parts: []string{"s-longest-wait", "answered"}, referenceParts: []string{"s-longest-wait", "answered"}},
	{name: "canary", directory: "tests/bench/canary", ours: "Canary", budget: 1, unit: "wrong-outcomes", scale: 1, want: 0, suite: true, times: 1, once: true,
		parts: []string{"s-until-rollback", "failed-per-rollback", "requests/s"}},
	{name: "cut-off-node", directory: "tests/e2e/balancer", ours: "CutOff", budget: 15, unit: "s-failing", scale: 1, want: 1, suite: true, times: 1, once: true},
	{name: "idle-cpu", directory: "tests/e2e/idle-cluster", ours: "Idle", budget: 1, unit: "%process", scale: 1, want: 1, suite: true, times: 1,
		parts: []string{"%jacod-leader", "%edge-leader", "%jacod-follower", "%edge-follower"}},
	{name: "leader-failover", directory: "cluster/consensus", ours: "Failover", budget: 1200, unit: "ms-p50", scale: 1, want: 1, times: 10},
	// The check that no peer has changed runs every 30 s.
	{name: "mesh-peers", directory: "mesh/wireguard", ours: "ThousandPeers", budget: 300, unit: "ns/set", scale: 1e-6, want: 1},
	// 2 GiB, in 32 parts.
	{name: "backup-vs-restic", directory: "agent/archive", ours: "Save", unit: "ns/part", against: "ns/part-restic", scale: 1e-6, want: 1, times: 32},
	{name: "restore-vs-restic", directory: "agent/archive", ours: "Restore", unit: "ns/part", against: "ns/part-restic", scale: 1e-6, want: 1, times: 32},
	{
		name: "release-with-backup", directory: "tests/bench/backups", ours: "Release", budget: 5, unit: "s-more",
		scale: 1, want: 1, suite: true, times: 1, once: true, parts: []string{"s/release", "s/release-0.8.0"},
	},
	{
		name: "release-with-backup-vs-0.8.0", directory: "tests/bench/backups", ours: "Release", unit: "s/release",
		against: "s/release-0.8.0", scale: 1, want: 2, suite: true, times: 1, once: true, aim: true,
	},
	// The benchmark fails if a request does.
	{
		name: "wait-during-backup", directory: "tests/bench/backups", ours: "Wait", budget: 1, unit: "s-longest-wait",
		scale: 1, want: 1, suite: true, times: 1, once: true, parts: []string{"answered"},
	},
	// A million files, in parts of 10,000, are backed up twice, restored, compared and deleted.
	{name: "backup-memory", directory: "agent/archive", ours: "Memory", budget: 300, unit: "MiB", scale: 1, want: 1, times: 100, once: true},
	// 90% of the throughput equals 1.11 times the time.
	{name: "mesh-throughput", directory: "mesh/wireguard", ours: "Throughput", reference: "ThroughputPlain", unit: "ms/MiB", scale: 1, want: 1.11, times: 4},
}

// runs is the number of runs per figure. The median ratio is compared with the budget.
const runs = 3

func main() {
	pattern := flag.String("run", ".", "only the figures whose name matches this regular expression")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, *pattern, flag.Args(), os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, pattern string, testFlags []string, out io.Writer) error {
	selected, err := regexp.Compile(pattern)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	var errs []error
	count := 0
	finished := map[string]string{}
	for _, f := range slices.Concat(figures, nomadFigures, scaleFigures) {
		if !selected.MatchString(f.name) {
			continue
		}
		count++
		if f.missing != nil {
			if reason := f.missing(); reason != nil {
				fmt.Fprintf(out, "figure %s skipped: %v\n", f.name, reason)
				continue
			}
		}
		if err := f.measure(ctx, testFlags, out, finished); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.name, err))
		}
	}
	if count == 0 {
		return fmt.Errorf("no figure matches %q", pattern)
	}
	return errors.Join(errs...)
}

// measure runs both sides and prints the figure. Figures that run only once share the output of the
// same benchmarks through the map finished.
func (f figure) measure(ctx context.Context, testFlags []string, out io.Writer, finished map[string]string) error {
	key := f.directory + " " + f.ours + " " + f.reference
	var environment []string
	if f.suite && (!f.once || finished[key] == "") {
		bin, err := buildPrograms(ctx, f.directory)
		if err != nil {
			return err
		}
		defer os.RemoveAll(bin)
		environment = append(os.Environ(), rig.BinEnv+"="+bin)
	}
	count := runs
	if f.once {
		count = 1
	}
	var ours, references, ratios []float64
	var outputs []string
	for range count {
		if !f.once || finished[key] == "" {
			output, err := f.run(ctx, testFlags, environment)
			if err != nil {
				finished[key] = "the benchmark failed for an earlier figure"
				return err
			}
			finished[key] = output
		}
		output := finished[key]
		own, err := metric(output, f.ours, f.unit)
		if err != nil {
			return err
		}
		reference := f.budget
		if f.reference != "" || f.against != "" {
			if reference, err = metric(output, cmp.Or(f.reference, f.ours), cmp.Or(f.against, f.unit)); err != nil {
				return err
			}
			reference *= f.scale
		}
		own *= f.scale
		ours, references, ratios = append(ours, own), append(references, reference), append(ratios, own/reference)
		outputs = append(outputs, output)
	}
	parts, err := f.describeParts(outputs)
	if err != nil {
		return err
	}
	// Compare within each run, because a shared machine can be twice as slow a minute later.
	ratio := median(ratios)
	limit := "want"
	if f.aim {
		limit = "aim"
	}
	fmt.Fprintf(out, "figure %s ours=%.4g reference=%.4g ratio=%.3f unit=%s %s=<=%g", f.name, median(ours), median(references), ratio, f.printedUnit(), limit, f.want)
	fmt.Fprintln(out, parts)
	if ratio > f.want && !f.aim {
		return fmt.Errorf("missed: the ratio is %.3f, wanted at most %g", ratio, f.want)
	}
	return nil
}

// describeParts returns the medians of the additional metrics in the outputs of all runs.
func (f figure) describeParts(outputs []string) (string, error) {
	var text strings.Builder
	for i, part := range slices.Concat(f.parts, f.referenceParts) {
		benchmark, label := f.ours, part
		if i >= len(f.parts) {
			benchmark, label = f.reference, "reference-"+part
		}
		var values []float64
		for _, output := range outputs {
			value, err := metric(output, benchmark, part)
			if err != nil {
				return "", err
			}
			values = append(values, value)
		}
		fmt.Fprintf(&text, " %s=%.3g", label, median(values))
	}
	return text.String(), nil
}

// run runs the benchmarks of both sides once, back to back, and returns the output of go test.
func (f figure) run(ctx context.Context, testFlags, environment []string) (string, error) {
	names := f.ours
	if f.reference != "" {
		names += "|" + f.reference
	}
	arguments := []string{"test", "-run", "^$", "-bench", "^Benchmark(" + names + ")$", "-count", "1", "-timeout", "1h"}
	if f.times > 0 {
		arguments = append(arguments, "-benchtime", fmt.Sprintf("%dx", f.times))
	}
	arguments = append(arguments, "./"+f.directory)
	command := exec.CommandContext(ctx, "go", append(arguments, testFlags...)...)
	command.Env = environment
	var output bytes.Buffer
	command.Stdout, command.Stderr = &output, os.Stderr
	if err := command.Run(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, output.String())
	}
	return output.String(), nil
}

// buildPrograms builds the binaries for a benchmark that needs a rig, and returns their temporary
// directory.
func buildPrograms(ctx context.Context, suite string) (string, error) {
	bin, err := os.MkdirTemp("", "jaco-bench-")
	if err != nil {
		return "", fmt.Errorf("make directory for programs: %w", err)
	}
	if err := rig.BuildPrograms(ctx, bin, suite); err != nil {
		return "", errors.Join(err, os.RemoveAll(bin))
	}
	return bin, nil
}

func (f figure) printedUnit() string {
	if per, ok := strings.CutPrefix(f.unit, "ns/"); ok {
		return "ms/" + per
	}
	return f.unit
}

// metric extracts one metric of a benchmark from the output of go test.
func metric(output, name, unit string) (float64, error) {
	for line := range strings.Lines(output) {
		fields := strings.Fields(line)
		if len(fields) < 3 || strings.SplitN(fields[0], "-", 2)[0] != "Benchmark"+name {
			continue
		}
		for i := 2; i+1 < len(fields); i += 2 {
			if fields[i+1] != unit {
				continue
			}
			value, err := strconv.ParseFloat(fields[i], 64)
			if err != nil {
				return 0, fmt.Errorf("read %q: %w", line, err)
			}
			return value, nil
		}
	}
	return 0, fmt.Errorf("benchmark %s gave no %s:\n%s", name, unit, output)
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}
