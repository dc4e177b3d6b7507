package runner

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// packagesPerCPU is the number of packages tested in parallel per CPU. It is above 1 because the
// slowest packages mostly wait, for certificates or to confirm that a packet does not arrive.
const packagesPerCPU = 3

// UnitOptions holds the command line of the command unit. Most flags are passed on to go test.
type UnitOptions struct {
	name        string
	run, skip   string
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
		// With this tag, kopia creates repositories without scrypt, which otherwise runs in every
		// backup operation. The suites and the full tests use scrypt.
		c.Args = append(c.Args, "-tags=testing")
	}
	c.Args = append(c.Args, o.packages...)
	return c
}

// Unit runs unit tests in the current module.
func Unit(ctx context.Context, o UnitOptions, out io.Writer) (Result, error) {
	listed, err := exec.CommandContext(ctx, "go", append([]string{"list", "-e", "-find"}, o.packages...)...).Output()
	if err != nil {
		return Result{}, fmt.Errorf("list packages: %w", err)
	}
	p := newProgress(out, "packages", len(strings.Fields(string(listed))))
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
	return Result{Name: o.name, OK: ok, Counts: r.counts, Elapsed: p.elapsed(), Failures: r.failures()}, nil
}
