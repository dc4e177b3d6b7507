package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// These tests run in a synctest bubble, where a pass that hangs fails as a deadlock.

// manyFiles returns a directory with more files than a pass queues requests for.
func manyFiles(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for i := range listBatch + 50 {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// hooked is a stream that calls before ahead of each Recv, with the number of earlier calls.
type hooked struct {
	Requests
	before   func(ctx context.Context, n int) error
	ctx      context.Context
	received int
}

func (h *hooked) Recv() (*jacov1.CopyResponse, error) {
	h.received++
	if err := h.before(h.ctx, h.received-1); err != nil {
		return nil, err
	}
	return h.Requests.Recv()
}

// pullHooked makes a pass over a stream that buffers requests, as gRPC does.
func pullHooked(ctx context.Context, from, to string, memory *Memory, before func(context.Context, int) error) error {
	open := func(ctx context.Context) (Requests, error) {
		p := &pipe{ctx: ctx, requests: make(chan *jacov1.CopyRequest, 4*listBatch), responses: make(chan *jacov1.CopyResponse), ended: make(chan struct{})}
		go func() {
			defer close(p.ended)
			if _, p.err = (served{p}).Recv(); p.err == nil {
				p.err = Serve(context.WithoutCancel(ctx), from, true, served{p})
			}
		}()
		return &hooked{Requests: p, before: before, ctx: ctx}, nil
	}
	_, err := Pull(ctx, to, Of{Volume: "v", Last: true}, open, memory, func(int64, int64) {})
	return err
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestBrokenPassReturns(t *testing.T) {
	broken := errors.New("connection reset")
	from := manyFiles(t)
	for name, tt := range map[string]struct {
		fault func(ctx context.Context, cancel func()) error
		want  error
	}{
		"breaks":   {func(context.Context, func()) error { return broken }, broken},
		"ends":     {func(context.Context, func()) error { return io.EOF }, ErrMalformed},
		"stalls":   {func(ctx context.Context, _ func()) error { <-ctx.Done(); return ctx.Err() }, ErrStalled},
		"canceled": {func(ctx context.Context, cancel func()) error { cancel(); return ctx.Err() }, context.Canceled},
	} {
		// The list takes three responses.
		for _, at := range []int{0, 1, 3, 40} {
			t.Run(fmt.Sprint(name, " at response ", at), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					to, memory := t.TempDir(), &Memory{}
					err := pullHooked(ctx, from, to, memory, func(ctx context.Context, n int) error {
						if n < at {
							return nil
						}
						synctest.Wait() // until the queue of requests is full
						return tt.fault(ctx, cancel)
					})
					if !errors.Is(err, tt.want) {
						t.Fatalf("error %v, want %v", err, tt.want)
					}
					if at == 40 {
						pass(t, from, to, true, memory)
						if describe(t, from) != describe(t, to) {
							t.Error("the next pass did not complete the copy")
						}
					}
				})
			})
		}
	}
}

func TestStreamNeverOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := func(ctx context.Context) (Requests, error) { <-ctx.Done(); return nil, ctx.Err() }
		if _, err := Pull(t.Context(), t.TempDir(), Of{}, open, &Memory{}, func(int64, int64) {}); !errors.Is(err, ErrStalled) {
			t.Errorf("error %v, want %v", err, ErrStalled)
		}
	})
}

func TestSlowSourceGetsThrough(t *testing.T) {
	from := t.TempDir()
	if err := os.WriteFile(filepath.Join(from, "a"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, tt := range map[string]struct {
		first, others time.Duration
		stalls        int
	}{
		"waits for writers":       {first: 5 * time.Minute},
		"slow but steady":         {others: pullTimeout - time.Second},
		"slower than the timeout": {others: 3 * pullTimeout, stalls: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				to, memory := t.TempDir(), &Memory{}
				for attempt := range tt.stalls + 1 {
					err := pullHooked(t.Context(), from, to, memory, func(ctx context.Context, n int) error {
						if n == 0 {
							return pause(ctx, tt.first)
						}
						return pause(ctx, tt.others)
					})
					if attempt < tt.stalls && !errors.Is(err, ErrStalled) || attempt == tt.stalls && err != nil {
						t.Fatalf("attempt %d: error %v", attempt, err)
					}
				}
			})
		})
	}
}

// TestServeGivesUp checks that a node that stops reading or asking cannot keep the source, and with
// it the volume's service, waiting forever.
func TestServeGivesUp(t *testing.T) {
	for name, buffered := range map[string]int{"stops reading": 0, "stops asking": 10} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &pipe{ctx: t.Context(), responses: make(chan *jacov1.CopyResponse, buffered)}
				if err := Serve(t.Context(), t.TempDir(), true, served{p}); !errors.Is(err, ErrStalled) {
					t.Errorf("error %v, want %v", err, ErrStalled)
				}
			})
		})
	}
}

// TestCompareKeepsStreamAlive checks that a long comparison of identical blocks is not silent.
func TestCompareKeepsStreamAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, block := t.TempDir(), make([]byte, 4*blockSize)
		if err := os.WriteFile(filepath.Join(from, "a"), block, 0o600); err != nil {
			t.Fatal(err)
		}
		p := &pipe{ctx: t.Context(), requests: make(chan *jacov1.CopyRequest), responses: make(chan *jacov1.CopyResponse, 10)}
		go Serve(t.Context(), from, true, served{p})
		for (<-p.responses).GetListed() == nil {
			continue
		}
		for i, want := range []int{0, 1, 1} {
			if i == 1 {
				pause(t.Context(), keepAliveInterval)
			}
			p.requests <- &jacov1.CopyRequest{Want: &jacov1.CopyWant{Path: []byte("a"), First: uint64(i), Hashes: make([]byte, hashSize)}}
			synctest.Wait()
			if len(p.responses) != want {
				t.Errorf("%d responses after request %d, want %d", len(p.responses), i, want)
			}
		}
	})
}
