package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/moby/moby/client"
)

// fakeExec models the engine's handling of a command's output. The command exits when at most
// inFlight bytes are unread, and drainTimeout later the engine discards them.
type fakeExec struct {
	size, inFlight int64
	read           atomic.Int64
	exited         atomic.Pointer[time.Time]
}

func (f *fakeExec) Read(p []byte) (int, error) {
	left := f.size - f.read.Load()
	if exited := f.exited.Load(); left == 0 || exited != nil && time.Since(*exited) >= drainTimeout {
		return 0, io.EOF
	}
	n := min(int64(len(p)), left)
	f.read.Add(n)
	if now := time.Now(); left-n <= f.inFlight {
		f.exited.CompareAndSwap(nil, &now)
	}
	return int(n), nil
}

// stallingCopy reads n bytes, stalls for a minute, calls stalled, and reads the rest.
func stallingCopy(r io.Reader, n int64, stalled func()) (int64, error) {
	head, err := io.CopyN(io.Discard, r, n)
	if err != nil {
		return head, err
	}
	<-time.After(time.Minute)
	stalled()
	rest, err := io.Copy(io.Discard, r)
	return head + rest, err
}

func TestReadAheadKeepsTail(t *testing.T) {
	const size, inFlight = 12 << 20, 1600 << 10
	for _, blocks := range []bool{false, true} { // whether an inspection waits for the engine's timeout
		for left := int64(0); left <= 8<<20; left += 512 << 10 {
			t.Run(fmt.Sprintf("blocking %t, stall %d KiB before the end", blocks, left>>10), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					exec := &fakeExec{size: size, inFlight: inFlight}
					r := newReadAhead(t.Context(), exec, time.Now(), func(ctx context.Context) bool {
						if exec.exited.Load() != nil && blocks {
							<-ctx.Done()
						}
						return exec.exited.Load() == nil
					})
					defer r.close()
					n, err := stallingCopy(r, size-left, func() {
						if ahead := exec.read.Load() - (size - left); ahead > readWindow+inFlight+64<<10 {
							t.Errorf("buffered %d bytes", ahead)
						}
					})
					if n != size || err != nil {
						t.Errorf("got %d of %d bytes, error %v", n, size, err)
					}
				})
			})
		}
	}
}

// TestReadAheadReportsLoss uses an engine that holds more output than the reserve can take.
func TestReadAheadReportsLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		exec := &fakeExec{size: 2 * readLimit, inFlight: 2 * readLimit}
		r := newReadAhead(t.Context(), exec, time.Now(), func(context.Context) bool { return exec.exited.Load() == nil })
		defer r.close()
		if n, err := stallingCopy(r, 0, func() {}); n > readLimit+64<<10 || !errors.Is(err, errOutputUnconfirmed) {
			t.Errorf("got %d of %d bytes, error %v", n, exec.size, err)
		}
	})
}

// writerFunc adapts a function to io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// TestLivePipeKeepsTail accepts no output until the engine has finished with the command. The
// sizes are around the amount that the engine's buffers hold.
func TestLivePipeKeepsTail(t *testing.T) {
	e := live(t)
	id := e.run(t, e.spec("dump", e.network(t, "a"))).ID
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ended := e.api().Events(ctx, client.EventsListOptions{Filters: client.Filters{}.Add("container", id).Add("event", "exec_die")})
	for lines := 10_000; lines <= 17_000; lines += 500 {
		got := 0
		status, _, err := e.Pipe(ctx, id, []string{"/helper", "count", fmt.Sprint(lines)}, nil, writerFunc(func(p []byte) (int, error) {
			if got == 0 {
				select {
				case <-ended.Messages:
				case err := <-ended.Err:
					return 0, err
				}
			}
			got += len(p)
			return len(p), nil
		}))
		if status != 0 || err != nil || got != lines*100 {
			t.Fatalf("got %d of %d bytes, status %d, error %v", got, lines*100, status, err)
		}
	}
}
