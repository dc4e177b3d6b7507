package archive

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// servers start each kind of remote target.
func servers() map[string]func(*testing.T) Place {
	return map[string]func(*testing.T) Place{
		"S3":   func(t *testing.T) Place { _, place := serveS3(t); return place },
		"SFTP": serveSFTP,
	}
}

// sibling returns the place of another repository on the same server.
func sibling(place Place, name string) Place {
	if place.S3 != nil {
		s3 := *place.S3
		s3.Prefix, place.S3 = name+"/", &s3
		return place
	}
	sftp := *place.SFTP
	sftp.Path, place.SFTP = filepath.Join(filepath.Dir(sftp.Path), name), &sftp
	return place
}

// wantSameFiles compares the names, attributes and bytes of two directory trees.
func wantSameFiles(t *testing.T, want, got string) {
	t.Helper()
	names := listing(t, want)
	if diff := cmp.Diff(names, listing(t, got)); diff != "" {
		t.Fatalf("restored (-want +got):\n%s", diff)
	}
	for name, line := range names {
		if line[0] != '-' {
			continue
		}
		a, err := os.ReadFile(filepath.Join(want, name))
		must(t, err)
		b, err := os.ReadFile(filepath.Join(got, name))
		must(t, err)
		if !bytes.Equal(a, b) {
			t.Errorf("%s was restored with other bytes", name)
		}
	}
}

// sample is data to back up, as files and as a stream.
type sample struct {
	root string
	dump []byte
}

func newSample(t *testing.T) sample {
	t.Helper()
	random := rand.New(rand.NewPCG(31, 32))
	s := sample{root: t.TempDir(), dump: noise(random, 3<<20)}
	write(t, random, filepath.Join(s.root, "app.db"), 3<<20)
	for i := range 12 {
		write(t, random, filepath.Join(s.root, fmt.Sprint("dir", i%3), fmt.Sprint(i)), random.IntN(30_000))
	}
	must(t, os.Symlink("app.db", filepath.Join(s.root, "link")))
	return s
}

// restore restores a snapshot of the sample. If that succeeds, the result must be identical.
func (s sample) restore(t *testing.T, client *Client, place Place, saved Snapshot) error {
	t.Helper()
	if saved.Stream {
		var got bytes.Buffer
		err := client.RestoreStream(t.Context(), place, saved.ID, &got)
		if err == nil && !bytes.Equal(got.Bytes(), s.dump) {
			t.Errorf("restored %d bytes that differ from the %d saved", got.Len(), len(s.dump))
		}
		return err
	}
	to := t.TempDir()
	err := client.RestoreFiles(t.Context(), place, saved.ID, to)
	if err == nil {
		wantSameFiles(t, s.root, to)
	}
	return err
}

// save backs up the sample.
func (s sample) save(t *testing.T, client *Client, place Place, stream bool) (Snapshot, error) {
	if stream {
		return client.SaveStream(t.Context(), place, volume, bytes.NewReader(s.dump))
	}
	return client.SaveFiles(t.Context(), place, volume, s.root)
}

// TestRestoreRetries breaks the connection in the middle of a file. The restore must still succeed.
func TestRestoreRetries(t *testing.T) {
	t.Parallel()
	for name, f := range map[string]fault{
		// Twelve truncated responses are more than kopia retries.
		"S3": {kind: truncate, direction: toClient, offset: 500 << 10, repeats: 11},
		// After a reconnect, kopia appends to the partly filled buffer and reports a wrong length.
		"SFTP": {kind: cut, direction: toClient, offset: 700 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			place, data := servers()[name](t), newSample(t)
			saved, err := data.save(t, newClient(t), place, name == "SFTP")
			must(t, err)
			p, faulty := newProxy(t, place, f)
			must(t, data.restore(t, newClient(t), faulty, saved))
			if p.close(); p.injected != f.repeats+1 {
				t.Errorf("%d faults were injected, want %d", p.injected, f.repeats+1)
			}
		})
	}
}

// operation is a backup or restore that runs through a proxy. It calls through to start the proxy,
// checks the result itself, and returns the operation's error.
type operation struct {
	name string
	data direction // where most bytes go
	run  func(t *testing.T, client *Client, through func(Place) Place) error
}

// operations prepares each kind of backup and restore on one server.
func operations(t *testing.T, server Place) []operation {
	t.Helper()
	data := newSample(t)
	var repositories atomic.Int32
	backup := func(stream, first bool) func(*testing.T, *Client, func(Place) Place) error {
		return func(t *testing.T, client *Client, through func(Place) Place) error {
			place := sibling(server, fmt.Sprint("repository", repositories.Add(1)))
			var earlier Snapshot
			if !first {
				var err error
				earlier, err = newClient(t).SaveFiles(t.Context(), place, volume, filepath.Join(data.root, "dir0"))
				must(t, err)
			}
			saved, failure := data.save(t, client, through(place), stream)
			if failure == nil {
				must(t, data.restore(t, newClient(t), place, saved))
				return nil
			}
			// If only the last response was lost, the backup exists and must be complete.
			listed, err := newClient(t).Snapshots(t.Context(), place, volume)
			if !first || !errors.Is(err, ErrNoRepository) {
				must(t, err)
			}
			for _, s := range listed {
				if s.ID != earlier.ID {
					must(t, data.restore(t, newClient(t), place, s))
				}
			}
			return failure
		}
	}
	restore := func(stream bool) func(*testing.T, *Client, func(Place) Place) error {
		place := sibling(server, fmt.Sprint("repository", repositories.Add(1)))
		saved, err := data.save(t, newClient(t), place, stream)
		must(t, err)
		return func(t *testing.T, client *Client, through func(Place) Place) error {
			return data.restore(t, client, through(place), saved)
		}
	}
	return []operation{
		{"first backup", toServer, backup(false, true)},
		{"next backup", toServer, backup(false, false)},
		{"stream backup", toServer, backup(true, true)},
		{"file restore", toClient, restore(false)},
		{"stream restore", toClient, restore(true)},
	}
}

// try runs an operation with a fault and returns its finished proxy.
func (o operation) try(t *testing.T, f fault) (p *proxy, err error) {
	client := newClient(t)
	if f.kind == stall || f.kind == outage {
		client.config.Stall = 500 * time.Millisecond // the operation can only time out
	}
	err = o.run(t, client, func(place Place) Place {
		p, place = newProxy(t, place, f)
		return place
	})
	p.close()
	return p, err
}

// randomFault picks a point in an operation that transfers the given bytes in each direction.
// Every second round of kinds favours the start or the end, where the metadata is transferred.
func randomFault(random *rand.Rand, i int, data direction, traffic [2]int64) fault {
	kinds := []faultKind{cut, truncate, stall, outage}
	f := fault{kind: kinds[i%len(kinds)], direction: data}
	if i >= len(kinds) && random.IntN(3) == 0 {
		f.direction = 1 - data
	}
	total := float64(traffic[f.direction])
	f.offset = int64(random.Float64() * total)
	if i/len(kinds)%2 == 1 && f.direction == data {
		f.offset = int64(math.Pow(random.Float64(), 2) * (32 << 10))
		if random.IntN(2) == 0 {
			f.offset = int64(total) - 1 - f.offset
		}
	}
	return f
}

// TestNetworkFaults cuts, truncates and stalls connections to real servers at 200 random points.
// Each backup and restore must either be byte-identical or fail as unreachable.
func TestNetworkFaults(t *testing.T) {
	points := 20 // for each operation on each server
	if testing.Short() {
		points = 1
	}
	for name, start := range servers() {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(33, uint64(len(name))))
			var injected, survived, failed atomic.Int32
			var group sync.WaitGroup
			defer group.Wait()
			slots := make(chan struct{}, 4) // many runs only wait for a timeout
			for n, o := range operations(t, start(t)) {
				clean, err := o.try(t, fault{})
				must(t, err)
				for i := range points {
					if testing.Short() {
						i = n // one fault of each kind
					}
					f := randomFault(random, i, o.data, clean.passed)
					slots <- struct{}{}
					group.Go(func() {
						defer func() { <-slots }()
						t.Run(fmt.Sprint(o.name, " ", i), func(t *testing.T) {
							t.Log(f)
							p, err := o.try(t, f)
							injected.Add(int32(p.injected))
							switch {
							case err == nil:
								survived.Add(int32(p.injected))
							case errors.Is(err, ErrUnreachable):
								failed.Add(1)
							default:
								t.Errorf("error %v, want ErrUnreachable", err)
							}
						})
					})
				}
			}
			group.Wait()
			t.Logf("%d faults injected, %d survived, %d runs failed", injected.Load(), survived.Load(), failed.Load())
			if injected.Load() == 0 || survived.Load() == 0 {
				t.Error("the test needs at least one run that succeeds despite a fault")
			}
		})
	}
}
