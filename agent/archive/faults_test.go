package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// packFiles returns the packs with file data in a repository on the local disk.
func packFiles(t testing.TB, place Place) []string {
	t.Helper()
	var found []string
	must(t, filepath.WalkDir(place.Path, func(path string, entry fs.DirEntry, err error) error {
		// kopia splits the start of a pack's name into directories.
		if relative, _ := filepath.Rel(place.Path, path); err == nil && entry.Type().IsRegular() && strings.HasPrefix(relative, "p") {
			found = append(found, path)
		}
		return err
	}))
	return found
}

func TestDamage(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(5, 6))
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	write(t, random, filepath.Join(root, "a"), 3<<20)
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	packs := packFiles(t, place)
	if len(packs) != 1 {
		t.Fatalf("packs %q, want one", packs)
	}
	whole, err := os.ReadFile(packs[0])
	must(t, err)
	for name, damage := range map[string]func() error{
		"a flipped bit": func() error {
			other := bytes.Clone(whole)
			other[random.IntN(len(other)/2)+len(other)/4] ^= 1
			return os.WriteFile(packs[0], other, 0o600)
		},
		"cut short": func() error { return os.WriteFile(packs[0], whole[:len(whole)/2], 0o600) },
		"removed":   func() error { return os.Remove(packs[0]) },
	} {
		t.Run(name, func(t *testing.T) {
			must(t, damage())
			if err := client.RestoreFiles(t.Context(), place, saved.ID, t.TempDir()); !errors.Is(err, ErrDamaged) {
				t.Errorf("restored: %v, want ErrDamaged", err)
			}
		})
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	wrong, gone := place, place
	wrong.Password = "wrong"
	gone.Path = filepath.Join(t.TempDir(), "not mounted", "repository")
	for name, test := range map[string]struct {
		run  func() error
		want error
	}{
		"password":        {func() error { _, err := client.Snapshots(t.Context(), wrong, volume); return err }, ErrPassword},
		"save, password":  {func() error { _, err := client.SaveFiles(t.Context(), wrong, volume, root); return err }, ErrPassword},
		"gone":            {func() error { _, err := client.SaveFiles(t.Context(), gone, volume, root); return err }, ErrUnreachable},
		"no snapshot":     {func() error { return client.RestoreFiles(t.Context(), place, "0123", t.TempDir()) }, ErrNoSnapshot},
		"files as stream": {func() error { return client.RestoreStream(t.Context(), place, saved.ID, io.Discard) }, ErrNoSnapshot},
		"no source":       {func() error { _, err := client.SaveFiles(t.Context(), place, volume, root+"/none"); return err }, ErrUnreadable},
	} {
		if err := test.run(); !errors.Is(err, test.want) || strings.Contains(err.Error(), place.Password) {
			t.Errorf("%s: error %v, want %v", name, err, test.want)
		}
	}
	if listed, err := client.Snapshots(t.Context(), place, volume); err != nil || len(listed) != 1 {
		t.Errorf("a run that failed left a snapshot: %+v %v", listed, err)
	}
}

// mount mounts a small file system.
func mount(t *testing.T, options string) string {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("mounting needs root")
	}
	directory := t.TempDir()
	must(t, syscall.Mount("tmpfs", directory, "tmpfs", 0, options))
	t.Cleanup(func() { must(t, syscall.Unmount(directory, syscall.MNT_DETACH)) })
	return directory
}

func TestFullAndReadOnly(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(7, 8))
	directory := mount(t, "size=4m")
	client, place, root := newClient(t), Place{Path: filepath.Join(directory, "repository"), Password: "correct horse"}, t.TempDir()
	write(t, random, filepath.Join(root, "small"), 1<<10)
	first, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	write(t, random, filepath.Join(root, "large"), 20<<20)
	if _, err := client.SaveFiles(t.Context(), place, volume, root); !errors.Is(err, ErrFull) {
		t.Errorf("error %v, want ErrFull", err)
	}
	must(t, syscall.Mount("", directory, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	if _, err := client.SaveFiles(t.Context(), place, volume, root); !errors.Is(err, ErrReadOnly) {
		t.Errorf("error %v, want ErrReadOnly", err)
	}
	must(t, client.RestoreFiles(t.Context(), place, first.ID, t.TempDir()))
	must(t, syscall.Mount("", directory, "", syscall.MS_REMOUNT, "size=64m"))
	second, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	must(t, client.Compare(t.Context(), place, second.ID, root))
}

// endless is an infinite stream that calls reached once left bytes have been read.
type endless struct {
	random  *rand.Rand
	left    int
	reached func() error
}

func (e *endless) Read(p []byte) (int, error) {
	if e.left <= 0 {
		if err := e.reached(); err != nil {
			return 0, err
		}
	}
	e.left -= len(p)
	return copy(p, noise(e.random, len(p))), nil
}

func TestStream(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(9, 10))
	client, place := newClient(t), newPlace(t)
	dump := noise(random, 5<<20)
	saved, err := client.SaveStream(t.Context(), place, volume, bytes.NewReader(dump))
	must(t, err)
	if !saved.Stream || saved.Size != int64(len(dump)) {
		t.Errorf("saved %+v", saved)
	}
	var got bytes.Buffer
	must(t, client.RestoreStream(t.Context(), place, saved.ID, &got))
	if !bytes.Equal(got.Bytes(), dump) {
		t.Errorf("restored %d bytes, want the %d that were saved", got.Len(), len(dump))
	}
	empty, err := client.SaveStream(t.Context(), place, volume, strings.NewReader(""))
	must(t, err)
	must(t, client.RestoreStream(t.Context(), place, empty.ID, io.Discard))

	t.Run("breaks", func(t *testing.T) {
		broken := fmt.Errorf("the dump lost its connection: %w", io.EOF)
		_, err := client.SaveStream(t.Context(), place, volume, &endless{random, 2 << 20, func() error { return broken }})
		if !errors.Is(err, broken) {
			t.Errorf("error %v, want the stream's error", err)
		}
	})
	t.Run("cancelled", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := client.SaveStream(ctx, place, volume, &endless{random, 25 << 20, func() error { cancel(); return nil }})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("error %v, want the context's error", err)
		}
	})
	t.Run("nobody reads", func(t *testing.T) {
		wrong := place
		wrong.Password = "wrong"
		r, w := io.Pipe() // never written to
		defer w.Close()
		if _, err := client.SaveStream(t.Context(), wrong, volume, r); !errors.Is(err, ErrPassword) {
			t.Errorf("error %v, want ErrPassword", err)
		}
	})
	if listed, err := client.Snapshots(t.Context(), place, volume); err != nil || len(listed) != 2 {
		t.Errorf("listed %+v %v, want the two complete snapshots", listed, err)
	}
}

// TestAbandoned simulates a daemon that dies while a worker reads a stream from it. The partial
// stream must not become a snapshot.
func TestAbandoned(t *testing.T) {
	t.Parallel()
	client, place := newClient(t), newPlace(t)
	answers, theirs, err := os.Pipe()
	must(t, err)
	defer answers.Close()
	request, err := json.Marshal(request{Task: saveStream, Place: place, Source: volume, State: client.directory, Cache: 1 << 20, Stall: time.Minute})
	must(t, err)
	command := exec.CommandContext(t.Context(), client.program, Command)
	command.Stdin = strings.NewReader(string(request) + "\n5\r\nhello\r\n")
	command.ExtraFiles = []*os.File{theirs}
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(t, command.Run())
	must(t, theirs.Close())
	if a, err := receive(answers); err == nil {
		t.Errorf("half a stream was saved: %+v", a)
	}
	if listed, err := client.Snapshots(t.Context(), place, volume); len(listed) != 0 {
		t.Errorf("listed %+v %v", listed, err)
	}
}

// TestWorkerPriority checks that a worker runs with the lowest CPU and I/O priority, and that the kernel kills
// it before a service. A worker keeps its priority for an urgent request.
func TestWorkerPriority(t *testing.T) {
	t.Parallel()
	checkWorkerPriority(t, false)
	checkWorkerPriority(t, true)
}

func checkWorkerPriority(t *testing.T, isUrgent bool) {
	t.Helper()
	answers, theirs, err := os.Pipe()
	must(t, err)
	defer answers.Close()
	command := exec.CommandContext(t.Context(), newClient(t).program, Command)
	command.Env = []string{} // in particular, without hurryEnv
	command.ExtraFiles = []*os.File{theirs}
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	stdin, err := command.StdinPipe()
	must(t, err)
	must(t, command.Start())
	must(t, theirs.Close())
	// The request is invalid, and its answer exceeds the pipe's buffer. The worker therefore stays until that is read.
	place := Place{Path: strings.Repeat("x", 1<<20)}
	must(t, json.NewEncoder(stdin).Encode(request{Place: place, Urgent: isUrgent}))
	_, err = answers.Read(make([]byte, 1))
	must(t, err)
	const lowest, who = 1, 1 // getpriority returns 20 minus the nice value; who is IOPRIO_WHO_PROCESS
	priority, err := unix.Getpriority(unix.PRIO_PROCESS, command.Process.Pid)
	must(t, err)
	disk, _, errno := unix.Syscall(unix.SYS_IOPRIO_GET, who, uintptr(command.Process.Pid), 0)
	if isLowest := priority == lowest && disk == ioprioIdle; errno != 0 || isLowest == isUrgent {
		t.Errorf("Urgent %t: priority %d; for the disk %#x %v", isUrgent, priority, disk, errno)
	}
	score, err := os.ReadFile(fmt.Sprintf("/proc/%d/oom_score_adj", command.Process.Pid))
	must(t, err)
	if string(score) != "500\n" {
		t.Errorf("oom_score_adj is %q, want 500", score)
	}
	_, err = io.Copy(io.Discard, answers)
	must(t, errors.Join(err, command.Wait()))
}

// TestCancelled cancels a save that has already uploaded part of its data.
func TestCancelled(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(11, 12))
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	for _, name := range []string{"a", "b", "c"} {
		write(t, random, filepath.Join(root, name), 20<<20)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		_, err := client.SaveFiles(ctx, place, volume, root)
		done <- err
	}()
	for _, err := os.Stat(place.Path); err != nil || len(packFiles(t, place)) == 0; _, err = os.Stat(place.Path) {
		select {
		case err := <-done:
			t.Fatalf("the stream ended before its first message: %v", err)
		case <-time.After(time.Millisecond):
		}
	}
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want the context's error", err)
	}
	if listed, err := client.Snapshots(t.Context(), place, volume); err != nil || len(listed) != 0 {
		t.Errorf("listed %+v %v, want none", listed, err)
	}
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)
	must(t, client.RestoreFiles(t.Context(), place, saved.ID, t.TempDir()))
}

// TestConcurrentNodes lets several nodes save to a repository that does not exist yet, while one of
// them removes snapshots.
func TestConcurrentNodes(t *testing.T) {
	t.Parallel()
	place, root := newPlace(t), t.TempDir()
	write(t, rand.New(rand.NewPCG(13, 14)), filepath.Join(root, "a"), 1<<20)
	var group sync.WaitGroup
	for _, name := range []string{"one", "two"} {
		client := newClient(t)
		source := Source{Cluster: volume.Cluster, Deployment: volume.Deployment, Volume: name}
		group.Go(func() {
			if _, err := client.SaveFiles(t.Context(), place, source, root); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if err := client.Remove(t.Context(), place, source.Cluster, nil); err != nil {
				t.Errorf("%s: maintenance: %v", name, err)
			}
		})
	}
	group.Wait()
	client := newClient(t)
	listed, err := client.Snapshots(t.Context(), place, Source{Cluster: volume.Cluster})
	must(t, err)
	if len(listed) != 2 {
		t.Errorf("listed %+v, want one of each node", listed)
	}
	for _, s := range listed {
		must(t, client.RestoreFiles(t.Context(), place, s.ID, t.TempDir()))
	}
}

// TestSaveWhileFilesChange saves a directory while its files are created, changed and removed.
func TestSaveWhileFilesChange(t *testing.T) {
	t.Parallel()
	client, place, root := newClient(t), newPlace(t), t.TempDir()
	ctx, stop := context.WithCancel(t.Context())
	var group sync.WaitGroup
	for seed := range 2 {
		random := rand.New(rand.NewPCG(15, uint64(seed)))
		group.Go(func() {
			for ctx.Err() == nil {
				path := filepath.Join(root, string(rune('a'+random.IntN(20))), string(rune('a'+random.IntN(20))))
				// Ignore errors, because the operations may conflict.
				switch random.IntN(4) {
				case 0:
					_ = os.RemoveAll(filepath.Dir(path))
				case 1:
					_ = os.Remove(path)
				default:
					_ = os.MkdirAll(filepath.Dir(path), 0o755)
					_ = os.WriteFile(path, noise(random, random.IntN(100_000)), 0o644)
				}
			}
		})
	}
	for range 2 {
		if _, err := client.SaveFiles(t.Context(), place, volume, root); err != nil {
			t.Error(err)
		}
	}
	stop()
	group.Wait()
}

// TestStall uses a target that accepts connections but never responds.
func TestStall(t *testing.T) {
	t.Parallel()
	server, place := serveS3(t)
	client := newClient(t)
	_, err := client.SaveFiles(t.Context(), place, volume, t.TempDir())
	must(t, err)
	client.config.Stall = 100 * time.Millisecond
	must(t, server.command.Process.Signal(syscall.SIGSTOP))
	if _, err := client.Snapshots(t.Context(), place, volume); !errors.Is(err, ErrUnreachable) || !strings.Contains(err.Error(), "no progress") {
		t.Errorf("error %v, want ErrUnreachable after a stall", err)
	}
	client.config.Stall = time.Minute
	server.stop()
	if _, err := client.Snapshots(t.Context(), place, volume); !errors.Is(err, ErrUnreachable) {
		t.Errorf("error %v, want ErrUnreachable", err)
	}
}
