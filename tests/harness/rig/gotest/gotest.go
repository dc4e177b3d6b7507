// Package gotest runs "go test -json" and parses its output. The suite and unit commands use it.
package gotest

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// Event is a line of "go test -json"; see "go doc test2json".
type Event struct {
	Action, Package, Test, Output string
}

// Command is one invocation of go test.
type Command struct {
	Dir string
	// Env is added to the environment of this process.
	Env []string
	// Args follow "go test -json -vet=off" and ToolExec.
	Args []string
}

// ToolExec is a flag of the go command. It lets the compiler and the linker use up to 1 GiB before they
// collect garbage, which saves about a fifth of their CPU time. Unlike GOGC in the environment, it
// does not affect the tests, and it does not change the keys of the build cache.
const ToolExec = "-toolexec=env GOGC=off GOMEMLIMIT=1GiB"

// interruptTimeout is how long tests may clean up after an interrupt.
const interruptTimeout = 10 * time.Second

// Run runs go test and calls take for each event. Other output, such as messages from the go
// command, is written to out. If tests failed, the error is an *exec.ExitError.
//
// Vet is disabled because make check already vets the tests, and running it here would analyze
// every dependency again.
func (c Command) Run(ctx context.Context, out io.Writer, take func(Event)) error {
	cmd := exec.CommandContext(ctx, "go", append([]string{"test", "-json", "-vet=off", ToolExec}, c.Args...)...)
	cmd.Dir, cmd.Env = c.Dir, append(os.Environ(), c.Env...)
	// Ctrl-C reaches go test and the test binaries. Give them time to clean up instead of killing
	// them.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = interruptTimeout
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("run go test: %w", err)
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("run go test: %w", err)
	}
	readErr := Read(pipe, out, take)
	waitErr := cmd.Wait()
	_, _ = out.Write(stderr.Bytes())
	if readErr != nil {
		return readErr
	}
	return waitErr
}

// Read calls take for each event in the input, and writes all other lines to out.
func Read(in io.Reader, out io.Writer, take func(Event)) error {
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadBytes('\n')
		var ev Event
		switch {
		case len(line) == 0:
		case json.Unmarshal(line, &ev) == nil:
			take(ev)
		default:
			_, _ = out.Write(line)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read output of go test: %w", err)
		}
	}
}

// Counts holds the number of tests and subtests with each result.
type Counts struct{ Passed, Failed, Skipped int }

// Take counts ev if it is the result of a test.
func (c *Counts) Take(ev Event) {
	switch {
	case ev.Test == "":
	case ev.Action == "pass":
		c.Passed++
	case ev.Action == "fail":
		c.Failed++
	case ev.Action == "skip":
		c.Skipped++
	}
}

func (c Counts) String() string {
	return fmt.Sprintf("%d passed, %d failed, %d skipped", c.Passed, c.Failed, c.Skipped)
}

// Noise reports whether an output line can be omitted. These are the lines that mark a test as
// started, paused or resumed, and the bare PASS or FAIL that the package's result line repeats.
func Noise(line string) bool {
	for _, prefix := range []string{"=== RUN", "=== PAUSE", "=== CONT", "=== NAME"} {
		if strings.HasPrefix(line, prefix) {
			return true
		}
	}
	return line == "PASS\n" || line == "FAIL\n"
}
