package backfill

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/wait"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// origin is a node with the complete history.
type origin struct {
	store    *cluster.MemorySegments
	snapshot []byte
	files    []cluster.Segment // newest first
}

// newOrigin returns a node with that many audit segments.
func newOrigin(t *testing.T, format uint32, segments uint64) *origin {
	t.Helper()
	o := &origin{store: cluster.NewMemorySegments()}
	state := cluster.NewState(cluster.NewMemoryObjects(), o.store)
	r := &clustertest.Rig{T: t, State: state, Now: clustertest.Start}
	r.Must(clustertest.Init())
	for r.Must(&cluster.SetFormat{Format: format}); r.Index <= (segments+1)*1024; {
		r.Must(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventConverged}}})
	}
	var b bytes.Buffer
	check(t, state.Read().Save(&b))
	o.snapshot = b.Bytes()
	for s, err := range state.Read().SegmentFiles(cluster.AuditSegment) {
		check(t, err)
		o.files = append(o.files, s)
	}
	return o
}

// joined is a node that has loaded an origin's snapshot. Of its peers, "empty" has no segments,
// "damaged" has only damaged files, and "origin" has all segments while it is online.
type joined struct {
	*Keeper
	directory string
	offline   atomic.Bool
	downloads atomic.Int64 // requests to the origin
}

func (o *origin) join(t *testing.T) *joined {
	t.Helper()
	n := &joined{directory: t.TempDir()}
	store, err := diskstore.OpenSegments(n.directory)
	check(t, err)
	state := cluster.NewState(cluster.NewMemoryObjects(), store)
	n.Keeper = New(Config{
		State: state, Store: store, Random: rand.IntN, Logger: slog.New(slog.DiscardHandler),
		Peers: func() []string { return []string{"empty", "damaged", "origin"} },
		Download: func(_ context.Context, peer string, s cluster.Segment) ([]byte, error) {
			if peer == "damaged" {
				return []byte("damaged"), nil
			}
			if peer == "origin" && n.downloads.Add(1) > 0 && !n.offline.Load() {
				return o.store.Segment(s)
			}
			return nil, cluster.ErrSegmentMissing
		},
	})
	check(t, state.Load(bytes.NewReader(o.snapshot)))
	return n
}

// run runs the Keeper until the test ends.
func (n *joined) run(t *testing.T) {
	var running sync.WaitGroup
	running.Go(func() {
		if err := n.Run(t.Context()); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	synctest.Wait()
}

// after lets time pass, and checks the gaps.
func (n *joined) after(t *testing.T, d time.Duration, missing, damaged int) {
	t.Helper()
	wait.Sleep(t.Context(), d)
	synctest.Wait()
	if m, d := n.Gaps(); m != missing || d != damaged {
		t.Fatalf("%d files are missing and %d are damaged, want %d and %d", m, d, missing, damaged)
	}
}

func (n *joined) glob(t *testing.T, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.directory, pattern))
	check(t, err)
	return paths
}

func (n *joined) checkComplete(t *testing.T) {
	t.Helper()
	check(t, cluster.CheckHistory(n.config.Store, n.config.State.Read().Segments()))
}

func TestBackfillIsPaced(t *testing.T) {
	o := newOrigin(t, cluster.FormatNewest, 3)
	synctest.Test(t, func(t *testing.T) {
		n := o.join(t)
		n.run(t)
		n.after(t, 0, 2, 0)
		// A read that fails moves its segment to the front.
		if _, err := n.config.State.Read().ReadSegment(o.files[2]); !errors.Is(err, cluster.ErrSegmentMissing) {
			t.Fatalf("error %v", err)
		}
		if n.after(t, 0, 1, 0); !n.config.Store.HasSegment(o.files[2]) {
			t.Error("the requested segment was not fetched first")
		}
		n.after(t, time.Second, 0, 0)
		n.checkComplete(t)
		if n.after(t, 24*time.Hour, 0, 0); n.downloads.Load() != 3 || len(n.glob(t, "index/*.summary")) != 3 {
			t.Errorf("%d downloads, and the summaries %q", n.downloads.Load(), n.glob(t, "index/*"))
		}
	})
}

func TestBackfillBacksOff(t *testing.T) {
	o := newOrigin(t, cluster.FormatNewest, 2)
	synctest.Test(t, func(t *testing.T) {
		n := o.join(t)
		n.offline.Store(true)
		n.run(t)
		for range 360 { // reads must not defeat the backoff
			_, _ = n.config.State.Read().ReadSegment(o.files[0])
			n.after(t, 10*time.Second, 2, 0)
		}
		if got := n.downloads.Load(); got < 10 || got > 40 {
			t.Errorf("%d attempts in an hour", got)
		}
		if _, err := n.config.State.Read().Fetching(t.Context()).ReadSegment(o.files[1]); !errors.Is(err, cluster.ErrSegmentMissing) || errors.Is(err, cluster.ErrCorrupt) {
			t.Errorf("a read while no peer has the segment: %v", err)
		}
		n.offline.Store(false)
		n.after(t, 2*maxBackoff, 0, 0)
		n.checkComplete(t)
	})
}

func TestDamagedFilesAreReplaced(t *testing.T) {
	o := newOrigin(t, cluster.FormatNewest, 2)
	synctest.Test(t, func(t *testing.T) {
		n := o.join(t)
		n.run(t)
		n.after(t, time.Minute, 0, 0)
		for _, path := range n.glob(t, "*.zst") {
			check(t, os.WriteFile(path, []byte("damaged"), 0o600))
		}
		_, err := n.config.State.Read().Fetching(t.Context()).ReadSegment(o.files[0])
		check(t, err)
		n.offline.Store(true)
		n.after(t, scrubInterval, 0, 1) // the periodic check finds the file that was not read
		n.offline.Store(false)
		n.after(t, 2*maxBackoff, 0, 0)
		n.checkComplete(t)
	})
}

// TestOldFilesAreCompressed starts with the uncompressed files of release 0.2.
func TestOldFilesAreCompressed(t *testing.T) {
	o := newOrigin(t, cluster.FormatRelease2, 2)
	synctest.Test(t, func(t *testing.T) {
		n := o.join(t)
		for _, s := range o.files {
			file, err := o.store.Segment(s)
			check(t, err)
			check(t, n.config.Store.PutSegment(s, file))
		}
		if len(n.glob(t, "*.audit")) != 2 {
			t.Fatalf("files in the old format: %q", n.glob(t, "*"))
		}
		r := &clustertest.Rig{T: t, State: n.config.State, Index: n.config.State.Read().Index(), Now: clustertest.Start}
		r.Must(&cluster.SetFormat{Format: cluster.FormatNewest})
		n.run(t)
		if n.after(t, time.Minute, 0, 0); len(n.glob(t, "*.audit")) != 0 || n.downloads.Load() != 0 {
			t.Errorf("after %d downloads: %q", n.downloads.Load(), n.glob(t, "*"))
		}
		n.checkComplete(t)
	})
}

func TestBackfillFollowsCatalogs(t *testing.T) {
	if testing.Short() {
		t.Skip("on purpose: -short; applies 200,000 entries")
	}
	o := newOrigin(t, cluster.FormatNewest, 192)
	if catalogs := slices.DeleteFunc(slices.Clone(o.files), func(s cluster.Segment) bool { return !s.Catalog }); len(catalogs) != 2 {
		t.Fatalf("the history has %d catalogs, want 2", len(catalogs))
	}
	synctest.Test(t, func(t *testing.T) {
		n := o.join(t)
		n.offline.Store(true)
		n.run(t)
		n.after(t, time.Minute, len(n.config.State.Read().Segments()), 0)
		n.offline.Store(false)
		n.after(t, time.Hour, 0, 0)
		n.checkComplete(t)
	})
}

// The leader removes an old node as soon as a new node reports no gaps.
func TestGapsBeforeTheFirstSurvey(t *testing.T) {
	if missing, _ := newOrigin(t, cluster.FormatNewest, 1).join(t).Gaps(); missing == 0 {
		t.Error("a node without segments reports a complete history")
	}
}

func TestChoosePeers(t *testing.T) {
	all := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"}
	k := &Keeper{config: Config{Peers: func() []string { return all }, Random: func(n int) int { return n - 1 }}, lastPeer: "i"}
	if got, want := k.choosePeers(), []string{"i", "j", "h", "g", "a", "b", "c"}; !slices.Equal(got, want) {
		t.Errorf("peers %q, want %q", got, want)
	}
}
