package show

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/signing"
)

// The pause between two reports of --wait doubles from minProgressInterval to maxProgressInterval.
const (
	minProgressInterval = time.Second
	maxProgressInterval = 15 * time.Second
)

// maxProgressLines limits the lines of one report.
const maxProgressLines = 5

// waitProgress reports what --wait is waiting for. It prints only the lines that the previous report lacked. During the
// pause after a report, it keeps only the latest lines. It is an io.Writer for the other notes of the wait.
type waitProgress struct {
	mu              sync.Mutex // guards all fields, and serializes writes to out
	out             io.Writer
	latest, printed []string
	interval        time.Duration
	pause           *time.Timer // nil if the next report may be printed at once
}

// Write implements io.Writer.
func (p *waitProgress) Write(data []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(data)
}

// report sets the lines that describe the wait. An empty text cancels a report that is not printed yet.
func (p *waitProgress) report(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latest = strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
	if p.pause == nil {
		p.printLocked()
	}
}

func (p *waitProgress) endPause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pause = nil
	p.printLocked()
}

func (p *waitProgress) printLocked() {
	added := slices.DeleteFunc(slices.Clone(p.latest), func(line string) bool { return slices.Contains(p.printed, line) })
	if p.printed = p.latest; len(added) == 0 {
		return
	}
	if more := len(added) - maxProgressLines; more > 1 {
		added = append(added[:maxProgressLines], fmt.Sprintf("Waiting for %d more", more))
	}
	for _, line := range added {
		fmt.Fprintln(p.out, terminal.Sanitize(line))
	}
	p.interval = min(max(2*p.interval, minProgressInterval), maxProgressInterval)
	p.pause = time.AfterFunc(p.interval, p.endPause)
}

// stop ends all reports.
func (p *waitProgress) stop() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.latest = nil; p.pause != nil {
		p.pause.Stop()
	}
}

// awaitedWork collects the work that has not finished.
type awaitedWork struct {
	messages []string // for the error after a timeout
	lines    []string // for waitProgress
}

// add records unfinished work. The parameter awaited completes the phrase "Waiting for".
func (w *awaitedWork) add(message, awaited string) {
	w.addOutcome(waitOutcome{message: message, waiting: waitingLine(awaited)})
}

func (w *awaitedWork) addOutcome(o waitOutcome) {
	w.messages, w.lines = append(w.messages, o.message), append(w.lines, o.waiting)
}

func (w *awaitedWork) outcome() waitOutcome {
	if len(w.messages) == 0 {
		return waitOutcome{done: true, converged: true}
	}
	return waitOutcome{message: strings.Join(w.messages, "; "), waiting: strings.Join(w.lines, "\n")}
}

// waitingLine returns a line for waitProgress.
func waitingLine(awaited string) string {
	first, _, _ := strings.Cut(awaited, "\n")
	return "Waiting for " + first
}

// awaitedApproval names the signers who can approve a change, and their command.
func awaitedApproval(c *status.Cluster, p *status.Pending) string {
	missing := p.Need - len(p.Have)
	if p.NamedStep() == "" || len(p.Eligible) < max(missing, 1) {
		return "an approval of " + c.DisplayName(p.Deployment) + ": " + p.Reason
	}
	return signing.AwaitedSigners(missing, p.Eligible) + ": " + p.NamedStep()
}
