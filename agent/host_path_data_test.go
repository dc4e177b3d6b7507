package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// diskData keeps volumes and host paths in a real directory.
type diskData struct {
	fakeData
	dir string
}

func (d diskData) VolumePath(ctx context.Context, name string) (string, error) {
	if err := d.FindVolume(ctx, name); err != nil {
		return "", err
	}
	return filepath.Join(d.dir, name), os.MkdirAll(filepath.Join(d.dir, name), 0o755)
}

func (d diskData) OpenDirectory(_ context.Context, host engine.HostDirectory) (string, func(), error) {
	return filepath.Join(d.dir, host.Path), func() {}, nil
}

type localCopies struct{ protection.Copies }

func (localCopies) CopyDirectory(_ context.Context, from, to string) error {
	return os.CopyFS(to, os.DirFS(from))
}

// conversion is a node whose volume shop/data is planned as a copy of /srv/db.
type conversion struct {
	*world
	dir  string
	host *pathEngine
}

func withConversion(t *testing.T, scenario func(conversion)) {
	t.Helper()
	withRestore(t, func(v *desired.Volume) { v.Backup, v.From = nil, "/srv/db" }, func(w *world) {
		c := conversion{w, w.t.TempDir(), &pathEngine{content: cluster.PathFilled}}
		w.kill()
		w.host = c.host
		w.configure = func(d *Deps) {
			disk := diskData{d.Data.(fakeData), c.dir}
			d.Data, d.Directories, d.Copies = disk, disk, localCopies{}
		}
		c.write("3 orders")
		w.plan(movedVolume)
		w.start()
		scenario(c)
	})
}

func (c conversion) write(text string) {
	if err := os.MkdirAll(filepath.Join(c.dir, "srv/db"), 0o700); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(c.dir, "srv/db/orders"), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

func (c conversion) wantRunningOn(want string) {
	c.t.Helper()
	c.advance(2 * time.Minute)
	c.expect("a=Running")
	if got, err := os.ReadFile(filepath.Join(c.dir, movedVolume, "orders")); string(got) != want {
		c.t.Errorf("the volume holds %q, want %q: %v", got, want, err)
	}
	if mark := c.mark(movedVolume); mark.Partial || mark.Discardable() || c.recorded().State != cluster.VolumePresent {
		c.t.Errorf("the volume has the mark %+v and the state %s", mark, c.recorded().State)
	}
}

func (c conversion) wantWait(reason string) {
	c.t.Helper()
	c.advance(time.Minute)
	if r := c.state.get("a"); r.Phase != cluster.Preparing || !strings.Contains(r.Reason, reason) {
		c.t.Errorf("the replica is %s: %s; want it to wait for %q", r.Phase, r.Reason, reason)
	}
	c.wantNoVolume(movedVolume)
}

func TestHostPathCopyWaitsForContent(t *testing.T) {
	withConversion(t, func(c conversion) {
		c.host.content = cluster.PathEmpty
		c.state.assign(assigned("a")...)
		c.wantWait("host path /srv/db is empty or not mounted")
		c.kill()
		c.host.content = cluster.PathFilled
		c.start()
		c.wantRunningOn("3 orders")
	})
}

func TestHostPathCopyWaitsForWriters(t *testing.T) {
	withConversion(t, func(c conversion) {
		other := engine.ContainerSpec{Name: "old-db", Container: desired.Container{
			Image: "web:1", Mounts: []desired.Mount{{Kind: desired.BindMount, Source: "/srv/db/base", Target: "/d"}},
		}}
		c.engine.images["web:1"] = engine.Image{ID: "web"}
		id, err := c.agent.Engine.Create(c.t.Context(), other)
		if err == nil {
			err = c.agent.Engine.Start(c.t.Context(), id)
		}
		if err != nil {
			c.t.Fatal(err)
		}
		c.state.assign(assigned("a")...)
		c.wantWait("host path /srv/db is in use by container old-db")
		c.write("4 orders")
		if err := c.agent.Engine.Stop(c.t.Context(), id); err != nil {
			c.t.Fatal(err)
		}
		c.wantRunningOn("4 orders")
	})
}

func TestInterruptedHostPathCopyIsRepeated(t *testing.T) {
	for _, mark := range []engine.CopyMark{{Partial: true, Restoring: true}, {Restored: true, Unused: true}} {
		withConversion(t, func(c conversion) {
			c.kill()
			c.engine.volumes[movedVolume] = engine.Volume{Name: movedVolume, Mark: mark}
			c.state.assign(assigned("a")...)
			c.start()
			c.wantRunningOn("3 orders")
		})
	}
}

// TestLostVolumeIsNotCopiedAgain has a leader that plans the volume a second time.
func TestLostVolumeIsNotCopiedAgain(t *testing.T) {
	for name, lose := range map[string]func(conversion){
		"on another node": func(c conversion) { c.record(cluster.Volume{Node: "node-2", State: cluster.VolumeMissing}) },
		"given up": func(c conversion) {
			view := *c.state.View()
			view.GiveUps = make([]verified.GiveUp, 1)
			view.GiveUps[0].Node, view.GiveUps[0].Volume = "node-1", movedVolume
			c.state.accept(&view)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withConversion(t, func(c conversion) {
				lose(c)
				c.state.assign(assigned("a")...)
				c.wantWait("copies host path /srv/db only once")
			})
		})
	}
}
