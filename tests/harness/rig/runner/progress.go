package runner

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// progressInterval is the interval between two lines about the progress.
const progressInterval = 30 * time.Second

// progress is an output that several goroutines can share. It also reports which jobs are running.
type progress struct {
	jobs  string // "packages" or "suites"
	total int
	begun time.Time

	mu      sync.Mutex // guards the fields below
	out     io.Writer
	done    int
	running map[string]bool
}

func newProgress(out io.Writer, jobs string, total int) *progress {
	return &progress{jobs: jobs, total: total, begun: time.Now(), out: out, running: map[string]bool{}}
}

func (p *progress) Write(data []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(data)
}

func (p *progress) elapsed() time.Duration { return time.Since(p.begun) }

func (p *progress) begin(job string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running[job] = true
}

func (p *progress) end(job string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.running, job)
	p.done++
}

// trackPackage records the start or the end of a package's tests.
func (p *progress) trackPackage(ev gotest.Event) {
	name := strings.TrimPrefix(ev.Package, "github.com/jaco-sh/jaco/")
	switch {
	case ev.Test != "":
	case ev.Action == "start":
		p.begin(name)
	case ev.Action == "pass", ev.Action == "fail", ev.Action == "skip":
		p.end(name)
	}
}

// during prints the progress regularly while work runs.
func (p *progress) during(ctx context.Context, work func()) {
	ctx, cancel := context.WithCancel(ctx)
	var printer sync.WaitGroup
	defer printer.Wait()
	defer cancel()
	printer.Go(func() {
		for wait.Sleep(ctx, progressInterval) {
			p.print()
		}
	})
	work()
}

func (p *progress) print() {
	p.mu.Lock()
	defer p.mu.Unlock()
	activity := "compiling"
	if len(p.running) > 0 {
		activity = "running " + strings.Join(slices.Sorted(maps.Keys(p.running)), ", ")
	}
	_, _ = fmt.Fprintf(p.out, "[%s] %d of %d %s done; %s\n", p.elapsed().Round(time.Second), p.done, p.total, p.jobs, activity)
}
