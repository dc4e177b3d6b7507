package host

import (
	"os"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// With more than one processor, Go wakes a second thread for nearly everything that happens, to
// see whether it can help. On an idle node that is an eighth of all that jacod takes.
const (
	// busyShare is how much of one processor a process takes that has more to do.
	busyShare = 0.1
	// quietAfter is for how long it must take less to be held to one processor.
	quietAfter = 10 * time.Second
	// lookEvery is how often that is looked at, at most.
	lookEvery = 100 * time.Millisecond
)

// Processors holds this process to one processor while it has next to nothing to do.
type Processors struct {
	now  func() time.Time
	used func() time.Duration // what this process has taken of all processors so far
	hold func(one bool)

	mu     sync.Mutex // guards the fields below
	looked time.Time
	before time.Duration // used at that time
	busyAt time.Time     // when it was last seen to be busy
	held   bool
}

// NewProcessors begins with all processors. Where GOMAXPROCS names their number, it stays.
func NewProcessors() *Processors {
	p := &Processors{now: time.Now, used: processTime, hold: holdToOne}
	if os.Getenv("GOMAXPROCS") != "" {
		p.hold = func(bool) {}
	}
	return p
}

// Look is for who is awake anyway: a timer of its own would cost what it saves.
func (p *Processors) Look() {
	if !p.mu.TryLock() {
		return // somebody looks
	}
	defer p.mu.Unlock()
	now := p.now()
	elapsed := now.Sub(p.looked)
	if elapsed < lookEvery {
		return
	}
	used := p.used()
	if p.looked.IsZero() || float64(used-p.before) > busyShare*float64(elapsed) {
		p.busyAt = now
	}
	p.looked, p.before = now, used
	if quiet := now.Sub(p.busyAt) >= quietAfter; quiet != p.held {
		p.hold(quiet)
		p.held = quiet
	}
}

// holdToOne also has sysmon look less often. Where the kernel refuses that, an idle node takes a
// little more, and nothing else changes.
func holdToOne(one bool) {
	if one {
		runtime.GOMAXPROCS(1)
		_ = slowSysmon()
	} else {
		runtime.SetDefaultGOMAXPROCS()
		_ = restoreSysmon()
	}
}

// processTime is what this process has taken of all processors.
func processTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t); err != nil {
		return 0 // there is none that does not know it
	}
	return time.Duration(t.Nano())
}
