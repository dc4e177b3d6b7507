// Package stopwatch measures what the product promises to do within a short
// time. It leaves out the time in which the machine may have held a process up:
// how busy the machine is must decide no test. So it counts too little on a busy
// one, and the product's own pauses need a test in virtual time as well.
package stopwatch

import (
	"os"
	"runtime"
	"slices"
	"sync"
	"time"
)

// Watch measures from its start on.
type Watch struct {
	stop chan struct{}
	done sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	looks []look
}

// look is what the kernel knew of stalls at a moment.
type look struct {
	at      time.Time
	stalled time.Duration
}

const (
	// lookEvery is the time between two looks.
	lookEvery = 5 * time.Millisecond
	// lookLatest is when a look is so late that the machine stood still. The kernel of a
	// virtual machine does not always learn of that.
	lookLatest = 2 * lookEvery
)

// Start begins to look, until the test ends.
func Start(t interface{ Cleanup(func()) }) *Watch {
	w := &Watch{stop: make(chan struct{})}
	w.look()
	w.done.Go(func() {
		tick := time.NewTicker(lookEvery)
		defer tick.Stop()
		for {
			select {
			case <-w.stop:
				return
			case <-tick.C:
				w.look()
			}
		}
	})
	t.Cleanup(func() {
		close(w.stop)
		w.done.Wait()
	})
	return w
}

func (w *Watch) look() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.looks = append(w.looks, look{time.Now(), stalled(os.DirFS("/proc"), runtime.NumCPU())})
}

// Between is the time between two moments since the start that counts.
func (w *Watch) Between(from, to time.Time) time.Duration {
	w.look()
	w.mu.Lock()
	defer w.mu.Unlock()
	return between(w.looks, from, to)
}

// Since is the time since a moment that counts.
func (w *Watch) Since(from time.Time) time.Duration { return w.Between(from, time.Now()) }

// Median is the middle one of several measurements, the longer one of two. A limit of
// a fraction of a second is held against it: the kernel does not tell of every stall, and
// one that it hides is in a single measurement, while a pause of the product's is in all.
func Median(measured []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(measured))[len(measured)/2]
}

// between goes by the last look before from and the first after to: the kernel tells of
// some stalls only when they are over.
func between(looks []look, from, to time.Time) time.Duration {
	byTime := func(l look, at time.Time) int { return l.at.Compare(at) }
	first, exact := slices.BinarySearchFunc(looks, from, byTime)
	if !exact {
		first--
	}
	last, _ := slices.BinarySearchFunc(looks, to, byTime)
	counts := to.Sub(from)
	for i := max(first, 0); i < min(last, len(looks)-1); i++ {
		a, b := looks[i], looks[i+1]
		counts -= max(b.stalled-a.stalled, b.at.Sub(a.at)-lookLatest)
	}
	return max(counts, 0)
}
