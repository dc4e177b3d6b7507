package stopwatch

import (
	"io/fs"
	"strconv"
	"strings"
	"time"
)

// userTick is the unit of times in /proc/stat.
const userTick = 10 * time.Millisecond

// stalled is for how long, since the machine's start, some process waited for a
// processor, the disk or memory, or a processor for the hypervisor. What the kernel does not
// tell of counts as none.
func stalled(proc fs.FS, processors int) time.Duration {
	// some avg10=0.00 avg60=0.00 avg300=0.00 total=23075460
	pressure := func(resource string) time.Duration { return number(proc, "pressure/"+resource, 4) * time.Microsecond }
	// cpu user nice system idle iowait irq softirq steal
	stolen := number(proc, "stat", 8) * userTick
	// Pressure is a mean over the processors: one process that waits for the disk, on one of two,
	// is half. Those that wait for a processor are spread over all of them.
	return pressure("cpu") + (pressure("io")+pressure("memory"))*time.Duration(processors) + stolen
}

// number is a field of a file's first line, without a name before it.
func number(proc fs.FS, file string, field int) time.Duration {
	data, err := fs.ReadFile(proc, file)
	if err != nil {
		return 0
	}
	line, _, _ := strings.Cut(string(data), "\n")
	fields := strings.Fields(line)
	if field >= len(fields) {
		return 0
	}
	n, err := strconv.ParseInt(strings.TrimPrefix(fields[field], "total="), 10, 64)
	if err != nil {
		return 0
	}
	return time.Duration(n)
}
