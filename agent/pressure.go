package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/jaco-sh/jaco/cluster/display"
)

// pressureCacheTTL is how long a reading is cached. The kernel's values are 10 s averages.
const pressureCacheTTL = 5 * time.Second

// PressureGauge caches ReadPressure for frequent callers. The zero value is ready to use.
type PressureGauge struct {
	mu          sync.Mutex // guards the fields below
	read        time.Time
	cpu, memory *float64
	err         error
}

// Read returns the result of ReadPressure, which may be a few seconds old.
func (g *PressureGauge) Read(proc fs.FS, now time.Time) (cpu, memory *float64, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.read.IsZero() || now.Sub(g.read) >= pressureCacheTTL {
		g.cpu, g.memory, g.err = ReadPressure(proc)
		g.read = now
	}
	return g.cpu, g.memory, g.err
}

// ReadPressure returns the host's pressure stall information (PSI): the percentage of the last 10 s
// in which some task waited for CPU, and for memory. proc is os.DirFS("/proc"). A value is nil if
// the kernel lacks PSI or has it disabled.
func ReadPressure(proc fs.FS) (cpu, memory *float64, err error) {
	cpu, errCPU := readPressure(proc, "pressure/cpu")
	memory, errMemory := readPressure(proc, "pressure/memory")
	return cpu, memory, errors.Join(errCPU, errMemory)
}

func readPressure(proc fs.FS, name string) (*float64, error) {
	data, err := fs.ReadFile(proc, name)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.EOPNOTSUPP): // EOPNOTSUPP means that the kernel was booted with psi=0
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read pressure: %w", err)
	}
	percent, err := parsePressure(string(data))
	if err != nil {
		return nil, fmt.Errorf("read pressure: %s: %w", name, err)
	}
	return &percent, nil
}

// parsePressure returns the 10 s average from the "some" line, which measures the time in which at
// least one task waited.
func parsePressure(text string) (float64, error) {
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] != "some" {
			continue
		}
		for _, field := range fields[1:] {
			if value, found := strings.CutPrefix(field, "avg10="); found {
				percent, err := strconv.ParseFloat(value, 64)
				if err != nil || !(percent >= 0 && percent <= 100) {
					return 0, fmt.Errorf("avg10 is %q, not a percentage", value)
				}
				return percent, nil
			}
		}
	}
	return 0, fmt.Errorf("no \"some\" line with an avg10 field in %q", display.Cut(text, 200))
}
