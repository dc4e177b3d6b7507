package data

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// sharedPaths matches the setting that status suggests for shared storage.
var sharedPaths = regexp.MustCompile("shared_paths: [^`]+")

// TestHostPath drains the node of a database in a host path, and then kills its jacod. The nodes of the
// rig have one file system, so a second server would be recorded as a second writer, and the path
// can serve as shared storage at the end.
func TestHostPath(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "db")
	f := newFleet(t, map[string]database{"shop": {service: "db", image: plainImage, hostPath: dir, replicas: 1, backup: true}})
	home, started := f.home("shop").node, f.started()
	unchanged := func(after string) {
		t.Helper()
		if now := f.started(); now != started {
			t.Fatalf("containers after %s:\n%s\nwant them unchanged:\n%s\n%s", after, now, started, f.Tail(40))
		}
	}
	f.Eventually(time.Minute, "the path to be listed with both users", func(st *status.Status) (bool, string) {
		return slices.ContainsFunc(st.HostPaths, func(h status.HostPath) bool {
			return h.Node == home.Name && h.State == status.HostPathLive && slices.Equal(h.UsedBy, []string{"shop/backup.1", "shop/db.1"})
		}), stage.Summary(st)
	})
	if text := f.Any().Jaco("status", "volumes"); !strings.Contains(text, dir) {
		t.Errorf("jaco status volumes does not list %s:\n%s", dir, text)
	}

	drain := "nodes:\n  " + home.Name + ": {availability: drain}\n"
	f.push("Drain "+home.Name, map[string]string{"cluster.yaml": drain})
	f.Eventually(time.Minute, "the drain to leave both services", func(st *status.Status) (bool, string) {
		d := stage.Node(st, home.Name).Drain
		return d != nil && d.Done && len(d.Stays) == 2 && strings.Contains(d.Stays[1].Reason, "host path "+dir), stage.Summary(st)
	})
	unchanged("the drain")

	f.Check(f.memberOn(home).Kill(t.Context()))
	f.down(home)
	f.says("shop", "host path "+dir+" is on node "+home.Name+", which is down")
	st := f.Any().Status()
	if d := stage.Deployment(st, "shop"); d.Health == status.HealthHealthy {
		t.Errorf("shop is %s while its node is down", d.Health)
	}
	unchanged("the death of jacod")
	f.Check(f.memberOn(home).Start(t.Context()))
	f.settle()
	unchanged("the return of jacod")

	f.push("Share the path", map[string]string{"cluster.yaml": drain + sharedPaths.FindString(said(st, "shop")) + "\n"})
	f.Eventually(settleTime, "the drain to move both services", func(st *status.Status) (bool, string) {
		d := stage.Node(st, home.Name).Drain
		return d != nil && d.Done && len(d.Stays) == 0, stage.Summary(st)
	})
	f.settle()
	if log, err := os.ReadFile(filepath.Join(dir, "writers.log")); err == nil {
		t.Errorf("two servers used the path at once:\n%s", log)
	}
}

// grantHostPaths commits the privileges that the databases need for their host paths.
func (f *fleet) grantHostPaths() {
	f.T.Helper()
	grants := ""
	for name, d := range f.databases {
		paths := slices.DeleteFunc([]string{d.hostPath, d.nextPath, d.file}, func(path string) bool { return path == "" })
		if len(paths) > 0 {
			grants += "  - {deployment: " + name + ", privileges: [\"bind:" + strings.Join(paths, "\", \"bind:") + "\"]}\n"
		}
	}
	if grants == "" {
		return
	}
	trust := string(rig.Must[[]byte](f.T)(os.ReadFile(filepath.Join(f.Repo.Dir, "trust.yaml"))))
	files := map[string]string{"trust.yaml": strings.Replace(trust, "version: 1", "version: 2", 1) + "allow:\n" + grants}
	rig.Must[string](f.T)(f.Repo.CommitFiles(f.T.Context(), files, rig.CommitOptions{Message: "Allow host paths", Key: f.Alice}))
}
