package runner

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// SuiteOptions holds the command line of the command suite. Most flags are passed on to go test.
type SuiteOptions struct {
	run     string
	timeout time.Duration
	count   int
	atOnce  int
	race    bool
	short   bool
	quiet   bool
	names   []string
	dirs    []string // the directory of each named suite, relative to the module root
}

// ParseSuites parses the arguments of the command suite.
func ParseSuites(args []string) (SuiteOptions, error) {
	var o SuiteOptions
	fs := flag.NewFlagSet("suite", flag.ContinueOnError)
	fs.StringVar(&o.run, "run", "", "run only tests that match")
	fs.DurationVar(&o.timeout, "timeout", 20*time.Minute, "time limit for each suite")
	fs.IntVar(&o.count, "count", 1, "number of times to run each test")
	fs.IntVar(&o.atOnce, "at-once", 1, "number of suites to run in parallel")
	fs.BoolVar(&o.race, "race", false, "build the tests with the race detector")
	fs.BoolVar(&o.short, "short", false, "run fewer rounds, and skip slow tests")
	fs.BoolVar(&o.quiet, "quiet", false, "print the progress, and the output of failed suites only")
	if err := fs.Parse(args); err != nil {
		return o, fmt.Errorf("read arguments: %w", err)
	}
	if o.atOnce < 1 {
		return o, errors.New("-at-once: want 1 or more")
	}
	if o.names = fs.Args(); len(o.names) == 0 {
		return o, errors.New("no suite named; usage: suite [flags] NAME")
	}
	return o, nil
}

// Suites builds the programs of the suites, and runs the suites.
func Suites(ctx context.Context, opts SuiteOptions, out io.Writer) (results []Result, err error) {
	root, err := rig.ModuleRoot()
	if err != nil {
		return nil, err
	}
	for _, name := range opts.names {
		dir, err := findSuite(root, name)
		if err != nil {
			return nil, err
		}
		opts.dirs = append(opts.dirs, dir)
	}
	if opts.short {
		if err := addGoFlag(ctx, shortTags); err != nil {
			return nil, err
		}
		if err := os.Setenv("GOGC", shortGOGC); err != nil {
			return nil, fmt.Errorf("set GOGC: %w", err)
		}
	}
	bin, err := os.MkdirTemp("", "jaco-bin-")
	if err != nil {
		return nil, fmt.Errorf("create directory for programs: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(bin)) }()
	p := newProgress(out, "suites", len(opts.names))
	run := func() {
		if err = rig.BuildPrograms(ctx, bin, opts.dirs...); err == nil {
			results, err = runSuites(ctx, opts, bin, p)
		}
	}
	if opts.quiet {
		p.during(ctx, run)
	} else {
		run()
	}
	return results, err
}

// addGoFlag passes a flag to every later go command, including the commands that a suite starts.
func addGoFlag(ctx context.Context, flag string) error {
	flags, err := exec.CommandContext(ctx, "go", "env", "GOFLAGS").Output()
	if err != nil {
		return fmt.Errorf("read GOFLAGS: %w", err)
	}
	if err := os.Setenv("GOFLAGS", strings.TrimSpace(string(flags))+" "+flag); err != nil {
		return fmt.Errorf("set GOFLAGS: %w", err)
	}
	return nil
}

// runSuites runs the suites, and returns a result for each.
func runSuites(ctx context.Context, opts SuiteOptions, bin string, p *progress) ([]Result, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(opts.atOnce)
	writers := newOrderedOutput(p, len(opts.names)).all
	results := make([]Result, len(opts.names))
	for i, name := range opts.names {
		results[i].Name = "suite " + name
		group.Go(func() (err error) {
			defer func() { err = errors.Join(err, writers[i].Close()) }()
			if ctx.Err() != nil {
				return fmt.Errorf("run suite %s: %w", name, ctx.Err())
			}
			if !opts.quiet {
				results[i], err = runSuite(ctx, name, opts.dirs[i], opts, bin, writers[i])
				return err
			}
			p.begin(name)
			defer p.end(name)
			var log bytes.Buffer
			if results[i], err = runSuite(ctx, name, opts.dirs[i], opts, bin, &log); results[i].OK {
				_, _ = fmt.Fprintln(p, results[i])
				results[i].printSkips(p)
			} else {
				_, _ = p.Write(log.Bytes())
			}
			return err
		})
	}
	err := group.Wait()
	// Repeat the failures, for readers who see only the end of a long log.
	for _, r := range results {
		r.printFailures(p)
	}
	return results, err
}

// runSuite runs one suite, and prints its output and its summary.
func runSuite(ctx context.Context, name, dir string, opts SuiteOptions, bin string, out io.Writer) (Result, error) {
	begun, t := time.Now(), newTally(out)
	result := Result{Name: "suite " + name}
	var id [3]byte
	_, _ = rand.Read(id[:]) // never fails
	runID := hex.EncodeToString(id[:])

	args := []string{fmt.Sprintf("-count=%d", opts.count), fmt.Sprintf("-timeout=%s", opts.timeout), fmt.Sprintf("-short=%t", opts.short)}
	if opts.run != "" {
		args = append(args, "-run="+opts.run)
	}
	if opts.race {
		args = append(args, "-race")
	}
	root, err := rig.ModuleRoot()
	if err != nil {
		return result, err
	}
	runErr := gotest.Command{
		Dir: root, Env: []string{rig.BinEnv + "=" + bin, rig.RunEnv + "=" + runID}, Args: append(args, "./"+dir),
	}.Run(ctx, t.out, t.handleEvent)
	// Clean up even if the context has been canceled.
	clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := rig.Sweep(clean, runID); err != nil {
		_, _ = fmt.Fprintf(t.out, "suite %s left something behind: %v\n", name, err)
	}
	var exit *exec.ExitError
	if runErr != nil && !errors.As(runErr, &exit) {
		return result, fmt.Errorf("run suite %s: %w", name, runErr)
	}
	result.Elapsed = time.Since(begun)
	result.OK = t.finish(name, result.Elapsed, runErr == nil, rig.Required())
	result.Counts = t.counts
	result.Failures = t.failures
	result.Skips = t.skips
	return result, nil
}

// findSuite returns the directory of the named suite, relative to the module root. The harness and
// the benchmarks also have tests that need real engines, such as "rig" and "bench/push".
func findSuite(root, name string) (string, error) {
	for _, parent := range []string{"tests/e2e", "tests/harness", "tests"} {
		dir := filepath.Join(parent, name)
		if tests, err := filepath.Glob(filepath.Join(root, dir, "*_test.go")); err == nil && tests != nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("no suite %q: the suites are the directories in tests/e2e", name)
}
