package docker

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// These tests run against the engine at JACO_TEST_ENGINE ("unix:///path"), which the suite "engine"
// starts. Each test uses its own cluster label, and creates and removes only objects with that
// label.

const testImage = "jaco-agent-test:1"

var buildImage = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "helper")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "helper")
	build := exec.Command("go", "build", "-o", path, "./testdata/helper")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the test image's program: %w: %s", err, out)
	}
	body, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	err = errors.Join(
		w.WriteHeader(&tar.Header{Name: "helper", Mode: 0o755, Size: int64(len(body))}),
		func() error { _, err := w.Write(body); return err }(),
		w.Close(),
	)
	return archive.Bytes(), err
})

// live returns an Engine with a unique cluster ID, and loads the test image.
func live(t *testing.T) *Engine {
	t.Helper()
	host := os.Getenv("JACO_TEST_ENGINE")
	if host == "" {
		t.Skip("on purpose: the suite engine runs it")
	}
	var id [8]byte
	rand.Read(id[:])
	e, err := New(host, hex.EncodeToString(id[:]))
	if err != nil {
		t.Fatal(err)
	}
	archive, err := buildImage()
	if err != nil {
		t.Fatal(err)
	}
	res, err := e.api().ImageImport(t.Context(), client.ImageImportSource{Source: bytes.NewReader(archive), SourceName: "-"},
		testImage, client.ImageImportOptions{Changes: []string{`CMD ["/helper", "serve"]`}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := new(bytes.Buffer).ReadFrom(res); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		e.cleanUp(ctx, t)
	})
	return e
}

// cleanUp removes all of this cluster's objects.
func (e *Engine) cleanUp(ctx context.Context, t *testing.T) {
	containers, err := e.List(ctx)
	if err != nil {
		t.Error(err)
	}
	for _, c := range containers {
		if err := e.Destroy(ctx, c.ID); err != nil {
			t.Error(err)
		}
	}
	networks, err := e.api().NetworkList(ctx, client.NetworkListOptions{
		Filters: client.Filters{}.Add("label", engine.LabelCluster+"="+e.cluster)})
	if err != nil {
		t.Error(err)
	}
	for _, n := range networks.Items {
		if _, err := e.api().NetworkRemove(ctx, n.ID, client.NetworkRemoveOptions{}); err != nil {
			t.Error(err)
		}
	}
	volumes, err := e.api().VolumeList(ctx, client.VolumeListOptions{
		Filters: client.Filters{}.Add("label", engine.LabelCluster+"="+e.cluster)})
	if err != nil {
		t.Error(err)
	}
	for _, v := range volumes.Items {
		if _, err := e.api().VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{}); err != nil {
			t.Error(err)
		}
	}
	e.Close()
}

// name returns a name that is unique to this test run.
func (e *Engine) name(s string) string { return "jaco_" + e.cluster + "_" + s }

// network creates a network, which is normally the mesh's job.
func (e *Engine) network(t *testing.T, s string) string {
	t.Helper()
	_, err := e.api().NetworkCreate(t.Context(), e.name(s), client.NetworkCreateOptions{
		Driver: "bridge", Labels: map[string]string{engine.LabelCluster: e.cluster}})
	if err != nil {
		t.Fatal(err)
	}
	return e.name(s)
}

// spec returns the spec of a server container on the given networks.
func (e *Engine) spec(s string, networks ...string) engine.ContainerSpec {
	spec := engine.ContainerSpec{
		Name:       e.name(s),
		Deployment: e.cluster,
		Privileges: []string{"network:bridge"},
		Labels:     map[string]string{engine.LabelCluster: e.cluster, engine.LabelReplica: s},
		Container: desired.Container{
			Image: testImage, StopGrace: 5 * time.Second, Environment: map[string]string{"GREETING": "hello"},
		},
	}
	for _, n := range networks {
		spec.Networks = append(spec.Networks, desired.Attachment{Network: n, Aliases: []string{s}})
	}
	return spec
}

func (e *Engine) run(t *testing.T, spec engine.ContainerSpec) engine.Container {
	t.Helper()
	id, err := e.Create(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	c, err := e.Inspect(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestLiveContainer(t *testing.T) {
	e := live(t)
	ctx := t.Context()
	info, err := e.Info(ctx)
	if err != nil || info.CPU < 1e9 || info.Memory < 1<<20 || info.Version == "" {
		t.Fatalf("info %+v, error %v", info, err)
	}
	a, b := e.network(t, "a"), e.network(t, "b")
	volume := e.name("data")
	if err := e.EnsureVolume(ctx, engine.Volume{Name: volume, Labels: map[string]string{engine.LabelCluster: e.cluster}}); err != nil {
		t.Fatal(err)
	}
	spec := e.spec("web", a, b)
	spec.Volumes = map[string]string{"data": volume}
	spec.Container.Mounts = []desired.Mount{
		{Kind: desired.VolumeMount, Volume: "data", Target: "/data"},
		{Kind: desired.VolumeMount, Target: "/anonymous"},
		{Kind: desired.TmpfsMount, Target: "/tmp", Size: 1 << 20, FileMode: 0o1770},
	}
	spec.Container.Ports = []desired.Port{{Container: 8080, Protocol: "tcp", HostIP: "127.0.0.1"}}
	spec.Container.Resources = desired.Resources{CPULimit: 5e8, MemoryLimit: 64 << 20, PidsLimit: 50}
	spec.Container.StopSignal = "SIGUSR1"
	created, err := e.Create(ctx, spec)
	if err != nil {
		t.Fatal(err)
	}
	before, err := e.Inspect(ctx, spec.Name)
	if err != nil || before.ID != created || before.Status != engine.StatusCreated || len(before.Networks) != 2 {
		t.Fatalf("before it starts: %+v, error %v", before, err)
	}
	if _, err := e.Create(ctx, spec); !errors.Is(err, engine.ErrConflict) {
		t.Errorf("the same name again: %v, want a conflict", err)
	}
	if err := e.Start(ctx, created); err != nil {
		t.Fatal(err)
	}
	if err := e.Start(ctx, created); err != nil {
		t.Errorf("start a running container: %v", err)
	}
	c, err := e.Inspect(ctx, created)
	if err != nil || c.Status != engine.StatusRunning || c.StartedAt.IsZero() || c.StopGrace != 5*time.Second ||
		!c.Networks[a].IsValid() || !c.Networks[b].IsValid() || c.Health != engine.HealthNone {
		t.Fatalf("running: %+v, error %v", c, err)
	}
	if err := e.Remove(ctx, created); !errors.Is(err, engine.ErrConflict) {
		t.Errorf("remove a running container: %v, want a conflict", err)
	}
	img, err := e.Image(ctx, testImage)
	// Only the containerd image store gives a local image a digest in its repository.
	digests := []string{img.ID, repository(testImage) + "@" + img.ID}
	if err != nil || img.ID != c.ImageID || !slices.Contains(digests, img.Digest) {
		t.Errorf("image %+v, error %v, want the container's %s", img, err, c.ImageID)
	}
	if list, err := e.List(ctx); err != nil || len(list) != 1 || list[0].ID != created {
		t.Errorf("list: %d containers, error %v", len(list), err)
	}
	// Wait for both lines before stopping, because a busy engine may lose a container's last
	// output.
	var lines []string
	enough := errors.New("both lines came")
	collect := func(l engine.LogLine) error {
		lines = append(lines, fmt.Sprintf("%t %s", l.Stderr, l.Text))
		if len(lines) == 2 {
			return enough
		}
		return nil
	}
	for _, follow := range []bool{true, false} {
		lines = nil
		err := e.Logs(ctx, spec.Name, engine.LogOptions{Follow: follow}, collect)
		slices.Sort(lines) // stdout and stderr may interleave in any order
		if got := strings.Join(lines, "\n"); !errors.Is(err, enough) || got != "false serving hello\ntrue waiting for a signal" {
			t.Errorf("followed %t: log %q, error %v", follow, got, err)
		}
		if err := e.Stop(ctx, created); err != nil {
			t.Fatal(err)
		}
	}
	if c, err := e.Inspect(ctx, created); err != nil || c.Status != engine.StatusExited || c.ExitCode != 10 {
		t.Errorf("stopped by SIGUSR1: %+v, error %v", c, err)
	}
	for range 2 {
		if err := e.Remove(ctx, created); err != nil {
			t.Errorf("remove: %v", err)
		}
	}
	if _, err := e.Inspect(ctx, created); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("after removal: %v, want not found", err)
	}
}

func TestLiveRefusals(t *testing.T) {
	e := live(t)
	ctx := t.Context()
	spec := e.spec("web", e.network(t, "a"))
	missing := spec
	missing.Container.Image = "jaco-no-such-image:1"
	if _, err := e.Create(ctx, missing); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("create without the image: %v, want not found", err)
	}
	if _, err := e.Image(ctx, missing.Container.Image); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("look for the image: %v, want not found", err)
	}
	if err := e.Pull(ctx, "127.0.0.1:1/none:1", nil); err == nil || errors.Is(err, engine.ErrUnavailable) {
		t.Errorf("pull from nowhere: %v, want an error that is not the engine's absence", err)
	}
	// The engine looks up the networks only when the container starts.
	for _, networks := range [][]string{{e.name("none")}, {e.name("a"), e.name("none")}} {
		half := e.spec("half", networks...)
		id, err := e.Create(ctx, half)
		if err == nil {
			err = errors.Join(e.Start(ctx, id), e.Destroy(ctx, id))
		}
		if !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("on networks %v: %v, want not found", networks, err)
		}
	}
	bad := e.spec("bad", e.name("a"))
	bad.Container.Command = []string{"/no/such/program"}
	id, err := e.Create(ctx, bad)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(ctx, id); err == nil || errors.Is(err, engine.ErrNotFound) || errors.Is(err, engine.ErrUnavailable) {
		t.Errorf("start with a missing program: %v, want the engine's own error", err)
	}
}

func TestLiveEvents(t *testing.T) {
	e := live(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	events, failed := e.Events(ctx)
	spec := e.spec("web", e.network(t, "a"))
	spec.Container.Healthcheck = &desired.Healthcheck{
		Test: []string{"CMD", "/helper", "exists", "/helper"}, Interval: 100 * time.Millisecond,
		Timeout: time.Second, Retries: 1,
	}
	c := e.run(t, spec)
	if c.Health == engine.HealthNone {
		t.Error("a container with a healthcheck reports HealthNone")
	}
	// wait returns the next event with one of the given actions.
	wait := func(action ...engine.EventAction) engine.Event {
		t.Helper()
		for {
			select {
			case ev := <-events:
				if ev.Container != c.ID {
					t.Errorf("event %+v of another container", ev)
				}
				if slices.Contains(action, ev.Action) {
					return ev
				}
			case err := <-failed:
				t.Fatal(err)
			case <-time.After(10 * time.Second):
				t.Fatalf("no event of %v", action)
			}
		}
	}
	wait(engine.ActionCreate)
	wait(engine.ActionConnect)
	wait(engine.ActionStart)
	wait(engine.ActionHealth)
	if c, err := e.Inspect(ctx, c.ID); err != nil || c.Health != engine.HealthHealthy {
		t.Errorf("health %s, error %v", c.Health, err)
	}
	if err := e.Recheck(ctx, c.ID); err != nil {
		t.Fatal(err)
	}
	wait(engine.ActionPause)
	wait(engine.ActionUnpause)
	if c, err := e.Inspect(ctx, c.ID); err != nil || c.Status != engine.StatusRunning || !c.HealthDue.After(c.StartedAt) || c.Health != engine.HealthHealthy {
		t.Errorf("after Recheck: %+v, error %v", c, err)
	}
	if err := e.Stop(ctx, c.ID); err != nil {
		t.Fatal(err)
	}
	if ev := wait(engine.ActionKill); ev.Signal != 15 || ev.Replica != "web" {
		t.Errorf("kill event %+v", ev)
	}
	// Docker 23 and later may report the stop event first.
	if one, other := wait(engine.ActionDie, engine.ActionStop), wait(engine.ActionDie, engine.ActionStop); one.Action == other.Action {
		t.Errorf("%s twice", one.Action)
	}
	if err := e.Destroy(ctx, c.ID); err != nil {
		t.Fatal(err)
	}
	wait(engine.ActionDestroy)
	cancel()
	if err := <-failed; err == nil {
		t.Error("a canceled stream ended without an error")
	}
}

// TestLiveListUsers checks that the engine's filter finds the running and stopped users of any of the volumes.
func TestLiveListUsers(t *testing.T) {
	e, ctx := live(t), t.Context()
	for _, name := range []string{"one", "two", "other"} {
		if err := e.EnsureVolume(ctx, engine.Volume{Name: e.name(name), Labels: map[string]string{engine.LabelCluster: e.cluster}}); err != nil {
			t.Fatal(err)
		}
		spec := e.spec(name)
		spec.Volumes = map[string]string{"data": e.name(name)}
		spec.Container.Mounts = []desired.Mount{{Kind: desired.VolumeMount, Volume: "data", Target: "/data"}}
		if name == "one" {
			e.run(t, spec)
		} else if _, err := e.Create(ctx, spec); err != nil {
			t.Fatal(err)
		}
	}
	users, err := e.ListUsers(ctx, []string{e.name("one"), e.name("two"), e.name("missing")})
	var got []string
	for _, c := range users {
		got = append(got, c.Mounts[0].Volume)
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, []string{e.name("one"), e.name("two")}) {
		t.Errorf("the users mount %q (error %v), want the volumes one and two", got, err)
	}
}
