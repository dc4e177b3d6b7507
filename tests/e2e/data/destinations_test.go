package data

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestUnpreparedDestinations moves shop to a node that lacks a mounted file, and blog to an empty host path. The nodes
// of the rig have one file system, so the file is deleted while the running container keeps its mount.
func TestUnpreparedDestinations(t *testing.T) {
	dir := t.TempDir()
	file, oldPath, newPath := filepath.Join(dir, "init.sql"), filepath.Join(dir, "old"), filepath.Join(dir, "db")
	if err := os.WriteFile(file, []byte("select 1;"), 0o644); err != nil {
		t.Fatal(err)
	}
	f := newFleet(t, map[string]database{
		"shop": {service: "db", image: plainImage, volume: "data", replicas: 1, file: file},
		"blog": {service: "db", image: plainImage, hostPath: oldPath, nextPath: newPath, replicas: 1},
	})
	home, started := f.home("shop").node, f.started()
	target := f.Rig.Nodes[slices.IndexFunc(f.Rig.Nodes, func(n *rig.Node) bool { return n != home })].Name
	f.Check(os.Rename(file, file+".new"))
	shop, blog := f.databases["shop"], f.databases["blog"]
	shop.to, blog.hostPath = target, newPath
	blog.node = f.home("blog").node.Name // every node will see the copy
	f.databases["shop"], f.databases["blog"] = shop, blog
	plan := func() string {
		f.Check(f.Repo.Write(map[string]string{stage.Path("shop"): shop.compose("shop"), stage.Path("blog"): blog.compose("blog")}))
		return strings.Join(strings.Fields(f.memberOn(home).Jaco("status", "plan", f.Repo.Dir)), " ")
	}
	missing, empty := "needs host path "+file+", which does not exist on node "+target, "would start on the empty host path "+newPath
	if text := plan(); !strings.Contains(text, missing) || !strings.Contains(text, empty) {
		t.Errorf("the plan does not name both problems:\n%s", text)
	}
	f.push("Move both databases", nil)
	f.says("shop", missing)
	f.says("blog", empty)
	if now := f.started(); now != started {
		t.Fatalf("containers:\n%s\nwant them unchanged:\n%s\n%s", now, started, f.Tail(40))
	}
	rename := regexp.MustCompile("`(mv [^`]+)`").FindStringSubmatch(said(f.Any().Status(), "blog"))[1]

	f.Check(os.Rename(file+".new", file))
	f.change("Stop the blog", func(d *database) { d.replicas = 0 }, "blog")
	f.Eventually(settleTime, "the blog to stop", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "blog").Health == status.HealthSuspended && len(f.Started("blog")) == 0, stage.Summary(st)
	})
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", "cp -a "+oldPath+" "+newPath+".new && "+rename).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if text := plan(); strings.Contains(text, missing) || strings.Contains(text, empty) {
		t.Errorf("the plan still names a problem:\n%s", text)
	}
	f.change("Start the blog", func(d *database) { d.replicas = 1 }, "blog")
	f.Eventually(settleTime, "the shop to move", func(st *status.Status) (bool, string) {
		return stage.Deployment(st, "shop").Health == status.HealthHealthy, stage.Summary(st)
	})
	f.settle()
	if now := f.home("shop").node.Name; now != target {
		t.Errorf("the shop runs on %s, want %s", now, target)
	}
}
