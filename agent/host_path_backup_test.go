package agent

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/backup"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

var pathName = cluster.DataName{Deployment: "shop", Volume: "host-srv-db"}

// namedPaths gives each host path its own name as its directory in the fake archive.
type namedPaths struct{}

func (namedPaths) OpenDirectory(_ context.Context, d engine.HostDirectory) (string, func(), error) {
	return d.Path, func() {}, nil
}

// withPathBackups runs a scenario in which shop has an hourly backup of /srv/db, which has the given content.
func withPathBackups(t *testing.T, content cluster.PathContent, change func(*desired.VolumeBackup), scenario func(*world, *pathEngine)) {
	t.Helper()
	inWorld(t, "", func(w *world) {
		w.kill()
		view, host := backedUp(change), &pathEngine{content: content}
		d := view.Deployments["shop"].Desired
		d.Services[0].Container.Mounts = []desired.Mount{{Kind: desired.BindMount, Source: "/srv/db", Target: "/data"}}
		d.Services[0].PathBackups = []desired.Volume{{Name: pathName.Volume, Backup: d.Volumes[0].Backup, HostPath: &desired.BackedUpPath{Path: "/srv/db", Service: "web"}}}
		d.Volumes = nil
		w.archive = newFakeArchive()
		w.archive.write("/srv/db", "3 orders")
		w.state.extra.paths = []cluster.HostPath{{
			Node: "node-1", Path: "/srv/db", Content: content, Claim: 1, Writers: []cluster.PathWriter{{ServiceKey: cluster.ServiceKey{Deployment: "shop", Service: "web"}, Slot: 1}},
		}}
		w.host = host
		w.configure = func(d *Deps) { d.Directories = namedPaths{} }
		w.state.accept(view)
		scenario(w, host)
	})
}

func (w *world) pathBackup() cluster.Backup {
	record, _ := w.state.Read().Backup(pathName.Deployment, pathName.Volume)
	return record
}

func TestHostPathBackups(t *testing.T) {
	for name, change := range map[string]func(*desired.VolumeBackup){
		"files": nil, "paused": func(b *desired.VolumeBackup) { b.Pause = true }, "a dump": commands,
		"files that are checked": func(b *desired.VolumeBackup) { b.Service, b.Check = "web", []string{"count"} },
	} {
		t.Run(name, func(t *testing.T) {
			withPathBackups(t, cluster.PathFilled, change, func(w *world, _ *pathEngine) {
				w.archive.write("", "3 orders") // the fake dump reads the volume of the last mount
				w.state.assign(assigned("a")...)
				w.start()
				w.advance(5*time.Hour + 30*time.Minute)
				if b := w.pathBackup(); b.Problem+b.Unproved != "" || b.Saved.IsZero() || !b.Proved.Equal(b.Saved) || len(b.Kept) != 3 {
					t.Errorf("the record is %+v", b)
				}
				if paused := w.archive.freezes > 0; paused != (name == "paused") {
					t.Errorf("the service was paused %d times", w.archive.freezes)
				}
				if got := w.archive.data["/srv/db"]; got != "3 orders" {
					t.Errorf("the verification has changed the path to %q", got)
				}
			})
		})
	}
}

// TestEmptyHostPathIsNotBackedUp unmounts the path's disk. An empty backup would become the latest backup.
func TestEmptyHostPathIsNotBackedUp(t *testing.T) {
	withPathBackups(t, cluster.PathFilled, nil, func(w *world, host *pathEngine) {
		host.content = cluster.PathEmpty
		w.start()
		w.advance(time.Minute)
		if b := w.pathBackup(); !b.Saved.IsZero() || !strings.Contains(b.Problem, "empty or not mounted") {
			t.Errorf("the record is %+v", b)
		}
	})
}

func TestEmptyHostPathWaitsForItsBackups(t *testing.T) {
	for _, hasBackups := range []bool{false, true} {
		withPathBackups(t, cluster.PathEmpty, nil, func(w *world, host *pathEngine) {
			if hasBackups {
				w.store("3 orders", time.Hour, backup.Info{Name: pathName, Verification: cluster.VerifiedReadBack})
			}
			w.start()
			w.state.assign(assigned("a")...)
			w.advance(time.Minute)
			if hasBackups {
				w.expect("a=Preparing")
				if why := w.state.get("a").Reason; !strings.Contains(why, "has backups of it") || !strings.Contains(why, "x-jaco-restore: {") {
					t.Errorf("the reason is %q", why)
				}
				w.kill()
				host.content = cluster.PathFilled // the user creates a file
				w.start()
				w.advance(time.Minute)
			}
			w.expect("a=Running")
		})
	}
}
