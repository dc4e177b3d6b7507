package rig_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

//rig:program jacod-fast ./cmd/jacod -X main.clockOffset=1h

func TestDaemonThatEnds(t *testing.T) {
	r := rig.Start(t, rig.Config{NoEngine: true})
	d, err := rig.NewDaemon(r.Node(), rig.DaemonConfig{
		Jacod: "/bin/ls", Jaco: "/bin/ls", Settings: map[string]any{"name": nil, "log": map[string]any{"level": "debug"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	err = d.Start(t.Context())
	if err == nil || !strings.Contains(err.Error(), "unrecognized option") || !strings.Contains(err.Error(), "jacod exited") {
		t.Errorf("Start returned %v, want an error that reports the exit and includes the end of the log", err)
	}
	config := string(rig.Must[[]byte](t)(os.ReadFile(d.ConfigFile)))
	for _, want := range []string{"advertise_address: 10.190.0.1\n", "log:\n    level: debug\n", "data_dir: "} {
		if !strings.Contains(config, want) {
			t.Errorf("configuration lacks %q:\n%s", want, config)
		}
	}
	if strings.Contains(config, "name:") {
		t.Errorf("configuration still contains the removed key:\n%s", config)
	}
	if _, err := d.Run(t.Context(), "status"); rig.ExitCode(err) != 2 {
		t.Errorf("exit code %d of %v, want 2", rig.ExitCode(err), err)
	}
}

// initialize creates a single-node cluster and returns its ID.
func initialize(t *testing.T, d *rig.Daemon) string {
	t.Helper()
	key := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	rig.Must[string](t)(d.Run(t.Context(), "bootstrap", "init", "--cluster", "rig", "--signer", "alice="+key.Private+".pub"))
	return clusterID(t, d)
}

// clusterID waits for the cluster's ID. After a start, the state is available only after the first
// election.
func clusterID(t *testing.T, d *rig.Daemon) string {
	t.Helper()
	var status struct{ Cluster struct{ ID string } }
	rig.Eventually(t, 20*time.Second, "status to report a cluster", func(ctx context.Context) (bool, string) {
		if err := d.Status(ctx, &status); err != nil {
			return false, err.Error()
		}
		return status.Cluster.ID != "", "no cluster yet"
	}, d)
	return status.Cluster.ID
}

// TestDaemon pauses and kills jacod, fills its disk, cuts its power and wipes its data.
func TestDaemon(t *testing.T) {
	ctx := t.Context()
	r := rig.Start(t, rig.Config{NoEngine: true})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d := rig.StartDaemon(t, r.Node(), rig.DaemonConfig{DataSize: 48 << 20})
	id := initialize(t, d)

	check(d.Pause(ctx))
	short, cancel := context.WithTimeout(ctx, silence)
	if out, err := d.Run(short, "status"); err == nil {
		t.Errorf("status succeeded while jacod was paused:\n%s", out)
	}
	cancel()
	check(d.Resume(ctx))
	clusterID(t, d)
	check(d.Pause(ctx))
	check(d.Kill(ctx))
	if err := d.Pause(ctx); err == nil {
		t.Error("Pause succeeded although jacod is not running")
	}

	check(d.FillDisk(ctx))
	file := filepath.Join(d.DataDir, "more")
	if err := os.WriteFile(file, []byte("more"), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("WriteFile on a full disk = %v, want ENOSPC", err)
	}
	check(d.FillDisk(ctx))
	check(d.FreeDisk(ctx))
	check(os.WriteFile(file, []byte("more"), 0o600))

	check(r.Node().PowerOff(ctx))
	if err := d.Start(ctx); err == nil || !strings.Contains(err.Error(), "powered off") {
		t.Errorf("Start on a powered-off node = %v, want a \"powered off\" error", err)
	}
	check(r.Node().PowerOn(ctx))
	check(d.Start(ctx))
	if got := clusterID(t, d); got != id {
		t.Errorf("cluster ID after a power failure = %q, want %q", got, id)
	}

	if err := d.Wipe(ctx); err == nil {
		t.Error("Wipe succeeded while jacod was running")
	}
	check(d.Stop(ctx))
	check(d.Wipe(ctx))
	if entries := rig.Must[[]os.DirEntry](t)(os.ReadDir(d.DataDir)); len(entries) != 0 {
		t.Errorf("data directory after Wipe contains %v, want it empty", entries)
	}
	check(d.Start(ctx))
	if again := initialize(t, d); again == id {
		t.Errorf("cluster ID after Wipe is still %s, want a new ID", id)
	}
}

// TestDaemonWithoutDisk checks that FillDisk refuses to fill the machine's own disk.
func TestDaemonWithoutDisk(t *testing.T) {
	r := rig.Start(t, rig.Config{NoEngine: true})
	d, err := rig.NewDaemon(r.Node(), rig.DaemonConfig{Jacod: "/bin/ls", Jaco: "/bin/ls"})
	if err != nil {
		t.Fatal(err)
	}
	if d.FillDisk(t.Context()) == nil || d.FreeDisk(t.Context()) == nil {
		t.Error("FillDisk or FreeDisk succeeded without a dedicated disk")
	}
}

// TestWrongClock runs the jacod that was built with a clock an hour ahead.
func TestWrongClock(t *testing.T) {
	r := rig.Start(t, rig.Config{NoEngine: true})
	d := rig.StartDaemon(t, r.Node(), rig.DaemonConfig{Jacod: rig.Must[string](t)(rig.Bin("jacod-fast"))})
	initialize(t, d)
	out := rig.Must[string](t)(d.Run(t.Context(), "audit", "-o", "json"))
	var records []struct{ Time time.Time }
	if err := json.Unmarshal([]byte(out), &records); err != nil || len(records) == 0 {
		t.Fatalf("%v\n%s", err, out)
	}
	if ahead := time.Until(records[0].Time); ahead < 59*time.Minute || ahead > time.Hour {
		t.Errorf("the log is %s ahead, want an hour", ahead)
	}
}

func TestTailOmitsRequests(t *testing.T) {
	const (
		request = `time=1 level=DEBUG msg="selected upstream" process=edge logger=http.handlers.jaco` + "\n"
		others  = `time=1 level=DEBUG msg="scheduling decision"` + "\n" + `time=1 level=WARN msg=aborting logger=http.handlers.jaco` + "\n"
	)
	p := &rig.Proc{Log: filepath.Join(t.TempDir(), "jacod.log")}
	if err := os.WriteFile(p.Log, []byte("older\n"+others+request+request), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, want := p.Tail(2), "--- "+p.Log+"\n"+others; got != want {
		t.Errorf("tail = %q, want %q", got, want)
	}
}
