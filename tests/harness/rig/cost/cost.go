// Package cost measures CPU time relative to a reference job in the same process, so that a test's
// limit holds on fast and slow machines, and with the race detector.
package cost

import (
	"encoding/json"
	"runtime"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// Of returns the CPU time of job as a multiple of the reference job's CPU time. The reference takes
// about 10 ms on a current server.
//
// Only the calling goroutine is measured. Tests that run in parallel do not change the result, and
// goroutines that the job starts are not counted.
func Of(job func()) float64 {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := threadTime(reference)
	spent := threadTime(job)
	after := threadTime(reference)
	return 2 * float64(spent) / float64(before+after)
}

// reference parses and allocates, as the measured jobs do.
func reference() {
	entries := map[string]string{}
	for i := range 8000 {
		entries["name-"+strconv.Itoa(i)] = "value-" + strconv.Itoa(i*i)
	}
	text, err := json.Marshal(entries)
	if err != nil {
		panic(err) //nolint:forbidigo // cannot fail with these fixed inputs
	}
	if err := json.Unmarshal(text, new(map[string]string)); err != nil {
		panic(err) //nolint:forbidigo // cannot fail with these fixed inputs
	}
}

// threadTime returns the CPU time that the current thread spends in job.
func threadTime(job func()) time.Duration {
	start := threadClock()
	job()
	return threadClock() - start
}

func threadClock() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		panic(err) //nolint:forbidigo // cannot fail with these fixed inputs
	}
	return time.Duration(now.Nano())
}
