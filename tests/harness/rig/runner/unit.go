package runner

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// packagesPerCPU is the number of packages tested in parallel per CPU. It is above 1 because the
// slowest packages mostly wait, for certificates or to confirm that a packet does not arrive.
const packagesPerCPU = 3

// shortGOGC is the value of GOGC in the short form. Most tests, compilers and Docker's helper processes have a small
// heap, which the default would collect very often.
const shortGOGC = "400"

// UnitOptions holds the command line of the command unit. Most flags are passed on to go test.
type UnitOptions struct {
	name        string
	run, skip   string
	except      string
	timeout     time.Duration
	race, short bool
	packages    []string
	// strict makes a skip without gotest.OnPurpose a failure.
	strict bool
}

// ParseUnit parses the arguments of the command unit.
func ParseUnit(args []string) (UnitOptions, error) {
	o := UnitOptions{strict: rig.Required()}
	fs := flag.NewFlagSet("unit", flag.ContinueOnError)
	fs.StringVar(&o.name, "name", "unit", "the name of this run in a summary")
	fs.DurationVar(&o.timeout, "timeout", 20*time.Minute, "end the tests of a package that take longer")
	fs.BoolVar(&o.race, "race", false, "build the tests with the race detector")
	fs.StringVar(&o.run, "run", "", "only the tests whose name matches")
	fs.StringVar(&o.skip, "skip", "", "omit the tests whose name matches")
	fs.StringVar(&o.except, "except", "", "omit these packages, separated by spaces")
	fs.BoolVar(&o.short, "short", false, "fewer random cases, and nothing that takes long")
	if err := fs.Parse(args); err != nil {
		return o, fmt.Errorf("read arguments: %w", err)
	}
	if o.packages = fs.Args(); len(o.packages) == 0 {
		return o, errors.New("no package named; usage: unit [flags] PACKAGE")
	}
	return o, nil
}

// command returns the invocation of go test.
func (o UnitOptions) command() gotest.Command {
	c := gotest.Command{Args: []string{
		fmt.Sprintf("-timeout=%s", o.timeout),
		fmt.Sprintf("-race=%t", o.race),
		fmt.Sprintf("-short=%t", o.short),
		fmt.Sprintf("-p=%d", packagesPerCPU*runtime.NumCPU()),
		"-run=" + o.run,
		"-skip=" + o.skip,
	}}
	if o.race {
		// The race detector needs cgo. By default it also delays each process exit by a second, and
		// the network tests run hundreds of short processes.
		c.Env = append(c.Env, "CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0")
	}
	if o.short {
		c.Env = append(c.Env, "RAPID_SEED=1") // with few cases, a fixed seed keeps the results repeatable
		c.Env = append(c.Env, "GOGC="+shortGOGC)
		c.Args = append(c.Args, shortTags)
	}
	c.Args = append(c.Args, o.packages...)
	return c
}

// listPackages returns the import paths of the packages that match the patterns, in the order of the patterns.
func listPackages(ctx context.Context, patterns []string) ([]string, error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	listed, err := exec.CommandContext(ctx, "go", append([]string{"list", "-e", "-find"}, patterns...)...).Output()
	if err != nil {
		return nil, fmt.Errorf("list packages: %w", err)
	}
	return strings.Fields(string(listed)), nil
}

// Unit runs unit tests in the current module.
func Unit(ctx context.Context, o UnitOptions, out io.Writer) (Result, error) {
	named, err := listPackages(ctx, o.packages)
	if err != nil {
		return Result{}, err
	}
	omitted, err := listPackages(ctx, strings.Fields(o.except))
	if err != nil {
		return Result{}, err
	}
	o.packages = slices.DeleteFunc(named, func(path string) bool { return slices.Contains(omitted, path) })
	if len(o.packages) == 0 {
		return Result{}, errors.New("-except omits every package")
	}
	p := newProgress(out, "packages", len(o.packages))
	r := newReport(p)
	p.during(ctx, func() {
		err = o.command().Run(ctx, p, func(ev gotest.Event) {
			r.handleEvent(ev)
			p.trackPackage(ev)
		})
	})
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return Result{}, fmt.Errorf("run tests: %w", err)
	}
	ok := r.finish(err == nil, o.strict)
	result := Result{Name: o.name, OK: ok, Counts: r.counts, Elapsed: p.elapsed(), Failures: r.failures()}
	for _, s := range r.skipped {
		result.Skips = append(result.Skips, s.reason)
	}
	return result, nil
}
