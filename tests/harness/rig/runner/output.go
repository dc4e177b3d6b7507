package runner

import (
	"bytes"
	"errors"
	"io"
	"sync"
)

// orderedOutput lets several writers share an output without interleaving. The first writer writes
// directly. Each of the others is buffered until all writers before it are closed.
type orderedOutput struct {
	out  io.Writer
	mu   sync.Mutex
	next int // index of the writer that writes directly
	all  []*orderedWriter
}

// orderedWriter is one of the writers.
type orderedWriter struct {
	of     *orderedOutput
	number int
	kept   bytes.Buffer // buffered until it is this writer's turn
	closed bool
}

func newOrderedOutput(out io.Writer, writers int) *orderedOutput {
	t := &orderedOutput{out: out}
	for i := range writers {
		t.all = append(t.all, &orderedWriter{of: t, number: i})
	}
	return t
}

func (w *orderedWriter) Write(data []byte) (int, error) {
	w.of.mu.Lock()
	defer w.of.mu.Unlock()
	if w.of.next != w.number {
		return w.kept.Write(data)
	}
	return w.of.out.Write(data)
}

// Close marks the writer as finished and flushes the writers that are next in line.
func (w *orderedWriter) Close() error {
	t := w.of
	t.mu.Lock()
	defer t.mu.Unlock()
	w.closed = true
	var errs error
	for t.next < len(t.all) && t.all[t.next].closed {
		if t.next++; t.next < len(t.all) {
			_, err := t.all[t.next].kept.WriteTo(t.out)
			errs = errors.Join(errs, err)
		}
	}
	return errs
}
