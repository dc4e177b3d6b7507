package badinput

import (
	"crypto/rand"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const engineDiskTimeout = 3 * time.Minute

// TestFullEngineDisk exhausts the ext4 file system of one engine in several ways. Each rollout must finish on the
// other node. Only a disk that is really full may keep replicas away, and only until it is freed.
func TestFullEngineDisk(t *testing.T) {
	if err := rig.LoopMissing(); err != nil {
		t.Skip("on purpose: ", err)
	}
	var disk *rig.EngineDisk
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 2, Registry: true, Daemon: func(node *rig.Node, _ *rig.DaemonConfig) {
		if node.Name == "n1" {
			disk = rig.Must[*rig.EngineDisk](t)(node.Engine.MoveToLoopDisk(t.Context(), 256<<20, 0))
		}
	}})
	deploy := func(name string, web stage.Service, wantOnN1 int) {
		t.Helper()
		web.Name, web.Replicas = "web", 2
		commit := c.Commit(map[string]string{stage.Path(name): stage.Compose(web)})
		c.Push()
		c.EventuallyAny(engineDiskTimeout, name+" to be rolled out", func(st *status.Status) (bool, string) {
			d := stage.Deployment(st, name)
			return st.Sync.Accepted == commit && d != nil && stage.Whole(d), stage.Summary(st)
		}, c.Member(0))
		onN1 := 0
		for _, r := range stage.FindService(c.Member(0).Status(), name, "web").Replicas {
			if r.Node == "n1" && r.Phase.Live() {
				onN1++
			}
		}
		if onN1 != wantOnN1 {
			t.Fatalf("%d replicas of %s run on n1, want %d", onN1, name, wantOnN1)
		}
	}
	wantFull := func(want bool) {
		t.Helper()
		c.Member(0).Eventually(engineDiskTimeout, "the state of n1's disk", func(st *status.Status) (bool, string) {
			n1 := stage.Node(st, "n1")
			return n1.State == cluster.NodeReady && (n1.Code == status.CodeDiskFull) == want, n1.Reason
		})
	}

	deploy("shop", stage.Service{Tag: "1"}, 1)
	check(t, disk.Fill(0))
	deploy("shop", stage.Service{Tag: "2"}, 0)
	wantFull(true)
	check(t, disk.Free())
	wantFull(false)

	check(t, disk.FillInodes())
	deploy("blog", stage.Service{Tag: "1"}, 0)
	wantFull(true)
	deleteDirectoryWithMostFiles(t, c, disk)
	wantFull(false)

	noise := make([]byte, 24<<20)
	rand.Read(noise)
	large := rig.WebImage("large:1", "1", rig.Must[string](t)(rig.Bin("web")))
	large.Files = map[string]string{"/noise": string(noise)}
	other := c.Member(1).Node.Engine
	rig.Must[string](t)(other.Build(t.Context(), large))
	rig.Must[string](t)(c.Registry.Push(t.Context(), other.Docker, large.Ref))
	check(t, disk.Fill(16<<20))
	deploy("large", stage.Service{Image: c.Registry.Name(large.Ref)}, 0)
	wantFull(false)
	deploy("wiki", stage.Service{Tag: "1"}, 1)
}

// deleteDirectoryWithMostFiles follows the advice for node n1, whose disk has no free inodes.
func deleteDirectoryWithMostFiles(t *testing.T, c *stage.Cluster, disk *rig.EngineDisk) {
	t.Helper()
	reason := stage.Node(c.Member(0).Status(), "n1").Reason
	command := regexp.MustCompile("has no free inodes.*`(du [^`]*)`").FindStringSubmatch(reason)
	if command == nil {
		t.Fatalf("the reason has no advice about inodes: %s", reason)
	}
	listing := c.NewShell(t, c.Member(0), c.Alice, c.Repo).Run(command[1])
	fields := strings.Fields(listing)
	if len(fields) == 0 || !strings.HasPrefix(fields[len(fields)-1], disk.Dir()+"/") {
		t.Fatalf("%s lists no directory of the disk:\n%s", command[1], listing)
	}
	check(t, os.RemoveAll(fields[len(fields)-1]))
}

// TestPrunedVolumeIsMissing prunes the volume of a service without replicas. JACO has not created that volume, so it is
// not protected. Docker 20.10 sends no event that names the volume.
func TestPrunedVolumeIsMissing(t *testing.T) {
	s := stage.New(t, stage.Config{})
	books := func(replicas string) map[string]string {
		return map[string]string{stage.Path("books"): "services:\n  store:\n    image: " + stage.Image + ":1\n    pull_policy: never\n" +
			"    volumes: [files:/files]\n    deploy: {replicas: " + replicas + "}\nvolumes:\n  files: {}\n"}
	}
	existing := map[string]string{"Name": "jaco_books_files"}
	check(t, s.Node.Engine.Do(t.Context(), http.MethodPost, "/volumes/create", existing, nil))
	s.Deploy(books("1"))
	s.Deploy(books("0"))
	s.Quiet(time.Minute)
	check(t, s.Node.Engine.Do(t.Context(), http.MethodPost, "/volumes/prune", nil, nil)) // API 1.41 prunes named volumes too
	s.Eventually(30*time.Second, "the volume to be missing", func(st *status.Status) (bool, string) {
		return len(st.Volumes) == 1 && st.Volumes[0].State == cluster.VolumeMissing, s.Jaco("status", "volumes")
	})
}
