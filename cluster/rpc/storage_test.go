package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
)

// keeperFunc is a StorageKeeper.
type keeperFunc func(ctx context.Context, q *StorageQuestion) (*StorageAnswer, error)

func (f keeperFunc) Answer(ctx context.Context, q *StorageQuestion) (*StorageAnswer, error) {
	return f(ctx, q)
}

// serveLink serves a link on a socket until the test ends.
func serveLink(t *testing.T) (socket string, link *StorageLink) {
	t.Helper()
	socket, link = filepath.Join(t.TempDir(), "edge.sock"), NewStorageLink()
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	// t.Context ends before cleanups run. This context outlives it, so that the keeper stops before
	// the edge.
	ctx, cancel := context.WithCancel(context.WithoutCancel(t.Context()))
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := ServeEdge(ctx, listener, newFakeEdge(), link, slog.New(slog.DiscardHandler)); err != nil {
			t.Errorf("ServeEdge: %v", err)
		}
	})
	t.Cleanup(func() { cancel(); serving.Wait() })
	return socket, link
}

// keep serves the edge's storage requests until stop is called or the test ends.
func keep(t *testing.T, socket string, keeper StorageKeeper) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- ServeStorage(ctx, socket, keeper) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("ServeStorage: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

func TestStorageCarriesEverything(t *testing.T) {
	socket, link := serveLink(t)
	question := &StorageQuestion{
		Operation: StorageStore, Key: "a/b", Value: bytes.Repeat([]byte{1, 0xff}, 32<<10), Recursive: true,
		Request: cluster.RequestID{1, 2, 15: 3}, Fences: []cluster.CertificateFence{{Lock: "l", Token: 7}}, Try: true,
	}
	answer := &StorageAnswer{
		Value: []byte("v"), Token: 9,
		Entries: []StorageEntry{{Key: "k", Modified: noon, Size: 5}, {Key: "d", Directory: true}},
	}
	got := make(chan *StorageQuestion, 1)
	keep(t, socket, keeperFunc(func(_ context.Context, q *StorageQuestion) (*StorageAnswer, error) {
		got <- q
		return answer, nil
	}))
	back, err := link.Ask(t.Context(), question, true)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(question, <-got); diff != "" {
		t.Errorf("question (-asked +received):\n%s", diff)
	}
	if diff := cmp.Diff(answer, &back); diff != "" {
		t.Errorf("answer (-given +received):\n%s", diff)
	}
}

func TestStorageErrors(t *testing.T) {
	socket, link := serveLink(t)
	if _, err := link.Ask(t.Context(), &StorageQuestion{Operation: StorageLoad}, false); !errors.Is(err, ErrUnreachable) {
		t.Errorf("before jacod connected: %v", err)
	}
	var fails error
	keep(t, socket, keeperFunc(func(context.Context, *StorageQuestion) (*StorageAnswer, error) { return nil, fails }))
	for _, want := range []error{
		fs.ErrNotExist, ErrStorageHeld, ErrStorageLost, ErrUnreachable, ErrForbidden, cluster.ErrConflict, cluster.ErrInvalid,
	} {
		fails = fmt.Errorf("reason: %w", want)
		if _, err := link.Ask(t.Context(), &StorageQuestion{Operation: StorageLoad}, true); !errors.Is(err, want) || err.Error() != fails.Error() {
			t.Errorf("%v became %v", fails, err)
		}
	}
	fails = errors.New("of no kind")
	if _, err := link.Ask(t.Context(), &StorageQuestion{Operation: StorageLoad}, true); err == nil || err.Error() != fails.Error() {
		t.Errorf("%v became %v", fails, err)
	}
}

// TestStorageConcurrentRequests checks that a blocked request does not block others, and that an
// abandoned request is canceled.
func TestStorageConcurrentRequests(t *testing.T) {
	socket, link := serveLink(t)
	waiting, ended, released := make(chan string, 10), make(chan string, 10), make(chan StorageQuestion, 10)
	late := make(chan struct{})
	keep(t, socket, keeperFunc(func(ctx context.Context, q *StorageQuestion) (*StorageAnswer, error) {
		switch q.Operation {
		case StorageLock:
			waiting <- q.Key
			<-ctx.Done()
			ended <- q.Key
			<-late // grant the lock despite the cancellation
			return &StorageAnswer{Token: 42}, nil
		case StorageRelease:
			released <- *q
		default:
		}
		return &StorageAnswer{}, nil
	}))
	ctx, cancel := context.WithCancel(t.Context())
	asked := make(chan error, 1)
	go func() {
		_, err := link.Ask(ctx, &StorageQuestion{Operation: StorageLock, Key: "l", Request: cluster.RequestID{1}}, true)
		asked <- err
	}()
	if name := receiveFrom(t, waiting); name != "l" {
		t.Errorf("%s was requested", name)
	}
	if _, err := link.Ask(t.Context(), &StorageQuestion{Operation: StorageLoad}, true); err != nil {
		t.Errorf("while another waits: %v", err)
	}
	cancel()
	if err := receiveFrom(t, asked); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled request: %v", err)
	}
	if name := receiveFrom(t, ended); name != "l" {
		t.Errorf("%s was ended", name)
	}
	close(late)
	q := receiveFrom(t, released)
	if len(q.Fences) != 1 || q.Fences[0] != (cluster.CertificateFence{Lock: "l", Token: 42}) || q.Request == (cluster.RequestID{}) || q.Request == (cluster.RequestID{1}) {
		t.Errorf("released: %+v", q)
	}
}

// TestStorageReconnect checks that a running request fails when jacod disconnects, that a
// waiting request goes to the next jacod, and that a second jacod replaces the first.
func TestStorageReconnect(t *testing.T) {
	socket, link := serveLink(t)
	begun := make(chan struct{}, 10)
	stop := keep(t, socket, keeperFunc(func(ctx context.Context, _ *StorageQuestion) (*StorageAnswer, error) {
		begun <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	}))
	asked := make(chan error, 10)
	ask := func() {
		_, err := link.Ask(t.Context(), &StorageQuestion{Operation: StorageLoad}, true)
		asked <- err
	}
	go ask()
	receiveFrom(t, begun)
	stop()
	if err := receiveFrom(t, asked); !errors.Is(err, ErrUnreachable) {
		t.Errorf("after jacod disconnected: %v", err)
	}
	go func() {
		for { // the first session may not have ended yet
			if _, err := link.Ask(t.Context(), &StorageQuestion{Operation: StorageLoad}, true); !errors.Is(err, ErrUnreachable) || t.Context().Err() != nil {
				asked <- err
				return
			}
		}
	}()
	first := make(chan error, 1)
	go func() {
		first <- ServeStorage(t.Context(), socket, keeperFunc(func(context.Context, *StorageQuestion) (*StorageAnswer, error) {
			return &StorageAnswer{}, nil
		}))
	}()
	if err := receiveFrom(t, asked); err != nil {
		t.Errorf("the next jacod: %v", err)
	}
	keep(t, socket, keeperFunc(func(context.Context, *StorageQuestion) (*StorageAnswer, error) {
		return &StorageAnswer{Token: 2}, nil
	}))
	if err := receiveFrom(t, first); err == nil {
		t.Error("two are served")
	}
	if answer, err := link.Ask(t.Context(), &StorageQuestion{Operation: StorageLoad}, true); err != nil || answer.Token != 2 {
		t.Errorf("the one after it: %+v, %v", answer, err)
	}
}

func TestEdgeWithoutStorage(t *testing.T) {
	socket, _ := serveEdge(t, newFakeEdge())
	if err := ServeStorage(t.Context(), socket, nil); err == nil {
		t.Error("served an edge that asks for nothing")
	}
	if err := ServeStorage(t.Context(), socket+".none", nil); !errors.Is(err, ErrUnreachable) {
		t.Errorf("nobody there: %v", err)
	}
}
