package data

import (
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig/stopwatch"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	// ballast is the size of the filler data in the shop's volume. littleBallast is used with
	// -short.
	ballast       = 1 << 30
	littleBallast = 128 << 20
	ballastParts  = 8
	// standstill is how much longer a client may wait during a move than during an in-place
	// replacement of the container. The limit is relative because the replacement time depends on
	// the machine.
	standstill = 10 * time.Second
)

// TestMoves moves a database's volume between nodes while a client writes continuously. This
// includes moves to nodes that still have an old copy.
func TestMoves(t *testing.T) {
	f := newFleet(t, map[string]database{"shop": standard()["shop"]})
	client := f.clients[0]
	home := f.home("shop").node
	size := int64(ballast)
	if testing.Short() {
		size = littleBallast
	}
	directory := filepath.Join(home.Dir, "data/volumes", shopVolume, "_data/ballast")
	f.Check(os.Mkdir(directory, 0o755))
	for i := range ballastParts {
		f.Check(fill(filepath.Join(directory, fmt.Sprint(i)), size/ballastParts))
	}
	client.longestPause()
	f.change("Replace it in its place", func(d *database) { d.env = "hello" })
	f.settle()
	replaced := client.longestPause()
	t.Logf("an in-place replacement blocks the client for %s", replaced.Round(10*time.Millisecond))

	var names []string
	for _, n := range f.Rig.Nodes {
		if n != home {
			names = append(names, n.Name)
		}
	}
	moves := []string{names[0], names[1], home.Name, names[0]}
	if testing.Short() {
		moves = []string{names[0], home.Name}
	}
	for _, to := range moves {
		f.In(t)
		began := time.Now()
		f.change("Move the shop to "+to, func(d *database) { d.to = to })
		f.Eventually(8*time.Minute, "the shop to run on "+to, func(st *status.Status) (bool, string) {
			i := slices.IndexFunc(st.Volumes, func(v status.Volume) bool { return v.Engine == shopVolume && v.Node == to })
			return i >= 0 && st.Volumes[i].State == cluster.VolumePresent && stage.Whole(stage.Deployment(st, "shop")),
				fmt.Sprintf("%+v\n%s", st.Volumes, said(st, "shop"))
		})
		f.settle()
		pause := client.longestPause()
		t.Logf("move to %s took %s; the client was blocked for %s", to, time.Since(began).Round(time.Second), pause.Round(10*time.Millisecond))
		if now := f.home("shop").node.Name; now != to {
			t.Fatalf("the shop runs on %s, want %s", now, to)
		}
		if stopwatch.Exceeds(pause, replaced+standstill) {
			t.Errorf("the client was blocked for %s, want at most %s more than for an in-place replacement", pause, standstill)
		}
	}
	f.unharmed()
	old := 0
	for _, v := range f.Any().Status().Volumes {
		if v.State == cluster.VolumeSuperseded {
			old++
		}
	}
	slices.Sort(moves)
	if want := len(slices.Compact(moves)) - 1; old != want {
		t.Errorf("%d old copies are listed, want %d", old, want)
	}
}

// fill writes size random bytes to path. Random data cannot be compressed or stored sparsely.
func fill(path string, size int64) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	_, err = io.CopyN(file, rand.Reader, size)
	return err
}
