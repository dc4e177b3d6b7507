package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// launcher starts jacod in its own mount namespace, where /var/lib/jaco is the unpacked data directory.
// The archived cluster follows a repository below that path.
const launcher = `#!/bin/sh
exec unshare --mount --propagation slave sh -c 'mount -t tmpfs tmpfs /var/lib && ln -s "$0" /var/lib/jaco && exec "$@"' %q %q "$@"
`

// TestReleasedDataDirectory boots a node from the archived data directory of each release since log
// format 14. The node must reach the newest format, start its deployments, roll back to a revision
// that the release has deployed, and deploy a new commit.
func TestReleasedDataDirectory(t *testing.T) {
	for _, commit := range []string{"ca5545e7", "0cb93fdd", "68b16c94", "26f8cf41", "368c717f"} {
		t.Run(commit, func(t *testing.T) {
			skipOlderIfShort(t, commit)
			checkReleasedDataDirectory(t, commit)
		})
	}
}

func checkReleasedDataDirectory(t *testing.T, commit string) {
	const name, address = "node-1", "10.90.0.1" // of the archived node
	ctx, present := t.Context(), presentRelease(t)
	archive := filepath.Join(rig.Must[string](t)(rig.ModuleRoot()), "cmd/jacod/node/testdata", "data-"+commit+".tar.gz")
	image := rig.WebImage("app:1", "1", rig.Must[string](t)(rig.Bin("web")))
	image.Copies = rig.Must[map[string]string](t)(rig.SharedFiles(ctx, "/bin/echo")) // the healthcheck
	var dir string
	f := &rolling{t: t, Cluster: stage.NewCluster(t, stage.ClusterConfig{
		Nodes: 1, NoInit: true, Images: []rig.Image{image},
		Daemon: func(node *rig.Node, config *rig.DaemonConfig) {
			dir = filepath.Join(node.Dir, "archive")
			rig.Must[string](t)(node.Run(ctx, "sh", "-c", `mkdir "$0" && tar -C "$0" -xzf "$1"`, dir, archive))
			rig.Must[string](t)(node.Run(ctx, "ip", "address", "add", address+"/32", "dev", "lo"))
			createVolumes(t, node, filepath.Join(dir, "volumes.json"))
			config.Jacod = filepath.Join(dir, "jacod")
			if err := os.WriteFile(config.Jacod, fmt.Appendf(nil, launcher, filepath.Join(dir, "data"), present.jacod), 0o755); err != nil {
				t.Fatal(err)
			}
			config.Settings["name"], config.Settings["advertise_address"], config.Settings["data_dir"] = name, address, filepath.Join(dir, "data")
		},
	})}
	node := f.Member(0)
	read := func(file string) string {
		return strings.TrimSpace(string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(dir, file)))))
	}
	f.Alice.Private, f.Alice.Public = filepath.Join(dir, "alice"), read("alice.pub")
	f.Repo = rig.Must[*rig.Repo](t)(f.Git.Clone(ctx, filepath.Join(node.DataDir, "repo.git"), ""))
	f.Check(f.Repo.SignWith(ctx, f.Alice))
	f.waitForNewestFormat(node, present)
	f.Settle(rolloutTimeout)

	target := stage.Deployment(node.Status(), "web").Rollback
	if target == nil || target.Command == "" {
		t.Fatalf("status offers no rollback of web: %+v", target)
	}
	node.Obey(f.Repo, target.Command)
	node.Converge()
	if d := stage.Deployment(node.Status(), "web"); !d.RolledBackOnRequest || d.Revision != target.Revision {
		t.Errorf("web is not rolled back to %s: %+v", target.Revision, d)
	}
	f.Deploy(map[string]string{stage.Path("web"): stage.Compose(stage.Service{Name: "web", Tag: "2", Replicas: 1})})
	f.Settle(rolloutTimeout)
	node.Jaco("audit", "verify", "--anchor", read("anchor"))
}

// createVolumes creates the volumes in a file with the output of "docker volume inspect".
func createVolumes(t *testing.T, node *rig.Node, file string) {
	var volumes []struct {
		Name   string
		Labels map[string]string
	}
	if err := json.Unmarshal(rig.Must[[]byte](t)(os.ReadFile(file)), &volumes); err != nil {
		t.Fatal(err)
	}
	for _, volume := range volumes {
		if err := node.Engine.Do(t.Context(), http.MethodPost, "/volumes/create", volume, nil); err != nil {
			t.Fatal(err)
		}
	}
}
