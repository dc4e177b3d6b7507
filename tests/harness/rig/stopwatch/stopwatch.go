// Package stopwatch measures elapsed time for tests of short latency guarantees. It subtracts the
// time during which the machine may have stalled a process, so that a busy machine does not fail a
// test. As a result it underestimates on a busy machine, and delays in the product also need a test
// in virtual time. Compare a measurement with its limit through Exceeds.
package stopwatch

import (
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"
)

// Watch samples the machine's stall time in the background.
type Watch struct {
	stop chan struct{}
	done sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	samples []sample
}

// sample is the cumulative stall time at one moment.
type sample struct {
	at      time.Time
	stalled time.Duration
}

const (
	// sampleInterval is the interval between samples.
	sampleInterval = 5 * time.Millisecond
	// maxSampleGap is the longest normal gap between samples. Any time beyond it counts as a stall,
	// because the kernel of a virtual machine does not always notice that the machine was paused.
	maxSampleGap = 2 * sampleInterval
)

// Start starts sampling until the test ends.
func Start(t interface{ Cleanup(func()) }) *Watch {
	w := &Watch{stop: make(chan struct{})}
	w.takeSample()
	w.done.Go(func() {
		tick := time.NewTicker(sampleInterval)
		defer tick.Stop()
		for {
			select {
			case <-w.stop:
				return
			case <-tick.C:
				w.takeSample()
			}
		}
	})
	t.Cleanup(func() {
		close(w.stop)
		w.done.Wait()
	})
	return w
}

func (w *Watch) takeSample() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.samples = append(w.samples, sample{time.Now(), stalled(os.DirFS("/proc"), runtime.NumCPU())})
}

// Between returns the length of the interval, minus stalls. Both times must be after the call to
// Start.
func (w *Watch) Between(from, to time.Time) time.Duration {
	w.takeSample()
	w.mu.Lock()
	defer w.mu.Unlock()
	return between(w.samples, from, to)
}

// Since returns the time since from, minus stalls.
func (w *Watch) Since(from time.Time) time.Duration { return w.Between(from, time.Now()) }

// Median returns the median of the measurements, or the larger of the two middle values. Compare
// sub-second limits with the median: a stall that the kernel did not report affects only one
// measurement, while a delay in the product affects all of them.
func Median(measured []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(measured))[len(measured)/2]
}

// Exceeds reports whether a measured time is over its limit. With -short it returns false, because
// make test must pass on a machine of any speed.
func Exceeds(took, limit time.Duration) bool { return !testing.Short() && took > limit }

// between subtracts all stalls from the last sample before from to the first sample after to,
// because the kernel reports some stalls only after they have ended.
func between(looks []sample, from, to time.Time) time.Duration {
	byTime := func(l sample, at time.Time) int { return l.at.Compare(at) }
	first, exact := slices.BinarySearchFunc(looks, from, byTime)
	if !exact {
		first--
	}
	last, _ := slices.BinarySearchFunc(looks, to, byTime)
	counts := to.Sub(from)
	for i := max(first, 0); i < min(last, len(looks)-1); i++ {
		a, b := looks[i], looks[i+1]
		counts -= max(b.stalled-a.stalled, b.at.Sub(a.at)-maxSampleGap)
	}
	return max(counts, 0)
}
