package folders

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const likeDockerTime = 4 * time.Minute

// shellImage returns an image with a shell, the user app, and a directory /data that belongs to root.
func shellImage(t *testing.T) rig.Image {
	return rig.Image{
		Ref: "shell:1", Binary: rig.Must[string](t)(rig.Bin("web")), Copies: rig.Must[map[string]string](t)(rig.SharedFiles(t.Context(), "/bin/sh")),
		Files: map[string]string{"/etc/passwd": "root:x:0:0::/:\napp:x:1500:1501::/:\n", "/etc/group": "root:x:0:\nstaff:x:50:\n", "/data/seed": ""},
	}
}

// TestLikeDocker checks behaviour that users know from Docker Compose and Swarm.
func TestLikeDocker(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{shellImage(t)}})
	docker := c.Rig.Node().Engine
	c.Check(docker.Derive(t.Context(), "shell:1", "shell:user", map[string]any{"User": "app"}))
	c.Check(docker.Derive(t.Context(), "shell:1", "shell:slow", map[string]any{"Healthcheck": map[string]any{
		"Test": []string{"CMD-SHELL", "test -e /ready"}, "Interval": 2 * time.Second, "Timeout": time.Minute, "Retries": 1, "StartPeriod": time.Hour,
	}}))
	for _, sub := range []struct {
		name string
		run  func(*testing.T, *stage.Cluster)
	}{
		{"templates", checkTemplates},
		{"owner", checkOwner},
		{"nested", checkNested},
		{"healthcheck", checkHealthcheck},
		{"lfs", checkLFS}, // last, because it leaves an invalid revision
	} {
		t.Run(sub.name, func(t *testing.T) {
			c.In(t)
			sub.run(t, c)
		})
	}
}

// push commits and pushes files. Unlike Deploy, it does not wait for the replicas to become healthy.
func push(c *stage.Cluster, files map[string]string) {
	c.Commit(files)
	c.Push()
}

// running waits until a service has the given number of running containers, and returns them.
func running(t *testing.T, c *stage.Cluster, service string, want int) (found []stage.Placed) {
	t.Helper()
	rig.Eventually(t, likeDockerTime, service+" to run", func(context.Context) (bool, string) {
		found = nil
		for _, placed := range c.Containers() {
			if placed.Labels["sh.jaco.service"] == service && placed.State == "running" {
				found = append(found, placed)
			}
		}
		return len(found) == want, fmt.Sprint(found)
	}, c)
	return found
}

// shell runs a script as the container's user, and returns its output.
func shell(t *testing.T, c *stage.Cluster, in stage.Placed, script string) string {
	t.Helper()
	out, err := c.Rig.Node().Engine.Exec(t.Context(), in.ID, "/bin/sh", "-ec", script)
	if err != nil {
		t.Errorf("%s: %v", in.Labels["sh.jaco.service"], err)
	}
	return out
}

func checkTemplates(t *testing.T, c *stage.Cluster) {
	push(c, map[string]string{stage.Path("slots"): `services:
  peer:
    image: shell:1
    hostname: "peer-{{.Task.Slot}}"
    environment: {MEMBER: "{{.Task.Name}} {{.Node.Hostname}}", FORMAT: "{{.Other}}"}
    deploy: {replicas: 2}
`})
	for _, placed := range running(t, c, "peer", 2) {
		want := fmt.Sprintf("peer-%s slots_peer.%[1]s.%s %s {{.Other}}", placed.Labels["sh.jaco.slot"], placed.Labels["sh.jaco.replica"], placed.Node)
		if got := shell(t, c, placed, `echo "$HOSTNAME $MEMBER $FORMAT"`); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func checkOwner(t *testing.T, c *stage.Cluster) {
	compose := `services:
  numeric: {image: "shell:1", user: "1000:1000", volumes: ["./data:/data", "./config:/config"],
    x-jaco-leave-data: /config}
  named: {image: "shell:1", user: "app:staff", volumes: ["./named:/data", "./config:/config"],
    x-jaco-leave-data: /config}
  from-image: {image: "shell:user", volumes: ["./pinned:/data", "./config:/config:Z"], x-jaco-leave-data: /config}
volumes:
  folder-pinned: {x-jaco-node: ` + c.Any().Name() + "}\n"
	push(c, map[string]string{stage.Path("owned"): compose, "deployments/owned/data/.gitkeep": "", "deployments/owned/config/app.ini": "a\n"})
	for _, service := range []string{"numeric", "named", "from-image"} {
		shell(t, c, running(t, c, service, 1)[0], "test -O /data; test -G /data; echo kept >/data/file; echo b >>/config/app.ini; : >/config/new")
	}
	c.Settle(likeDockerTime)
	push(c, map[string]string{stage.Path("owned"): strings.Replace(compose, "1000:1000", "2000:2000", 1)})
	c.Settle(likeDockerTime)
	shell(t, c, running(t, c, "numeric", 1)[0], "test -s /data/file; if test -O /data || test -O /data/file; then echo existing data has a new owner >&2; exit 1; fi")
}

// checkNested mounts each kind of mount inside each kind of folder.
func checkNested(t *testing.T, c *stage.Cluster) {
	parents := map[string]string{
		"files-ro": `"./site:/srv:ro"`, "files-rw": `"./site:/srv"`, "folder-ro": `"./one:/srv:ro"`, "folder-rw": `"./two:/srv"`,
		"volume": `"outer:/srv"`, "tmpfs": "{type: tmpfs, target: /srv}",
	}
	compose, volumes := "services:\n", "volumes:\n  outer:\n"
	for name, parent := range parents {
		compose += fmt.Sprintf(`  %s:
    image: shell:1
    user: "1000"
    read_only: true
    volumes: [%s, "./motd:/srv/a/file:ro", "./site:/srv/b/folder:ro", "%[1]s:/srv/volume", /srv/anonymous, "./%[1]s:/srv/data"]
    x-jaco-leave-data: /srv
    tmpfs: [/srv/tmp, "/srv/run:exec"]
    configs: [{source: motd, target: /srv/b/folder/config}]
    secrets: [{source: key, target: /srv/c/key}]
`, name, parent)
		volumes += "  " + name + ":\n"
	}
	recipient := strings.TrimSpace(c.Any().Jaco("status", "recipient", "nested"))
	push(c, map[string]string{
		stage.Path("nested"):                 compose + volumes + "configs: {motd: {content: hello}}\nsecrets: {key: {file: key.sops.json}}\n",
		"deployments/nested/site/index.html": "page\n",
		"deployments/nested/motd":            "hello\n",
		"deployments/nested/key.sops.json":   stage.SecretFile(t, recipient, map[string]string{"KEY": "value"}),
	})
	for name := range parents {
		shell(t, c, running(t, c, name, 1)[0], `cd /srv
for f in a/file b/folder/index.html b/folder/config c/key; do test -s $f; done
for d in volume anonymous; do test -d $d; done
for d in data tmp run; do : >$d/new; done`)
	}
}

// checkHealthcheck runs a check that fails until the test lets it pass. With one retry, only the
// image's start period keeps the replicas from becoming unhealthy.
func checkHealthcheck(t *testing.T, c *stage.Cluster) {
	push(c, map[string]string{stage.Path("slow"): `services:
  own-interval: {image: "shell:slow", healthcheck: {interval: 3s}}
  own-test: {image: "shell:slow", healthcheck: {test: "test -f /ready"}}
`})
	docker := c.Rig.Node().Engine
	for service, interval := range map[string]time.Duration{"own-interval": 3 * time.Second, "own-test": 2 * time.Second} {
		placed := running(t, c, service, 1)[0]
		type timing struct {
			Interval, Timeout, StartPeriod time.Duration
			Retries                        int
		}
		var details struct {
			Config struct{ Healthcheck timing }
			State  struct {
				Pid    int
				Health struct {
					Status string
					Log    []struct{ ExitCode int }
				}
			}
		}
		rig.Eventually(t, likeDockerTime, "two failed checks", func(ctx context.Context) (bool, string) {
			err := docker.Do(ctx, http.MethodGet, "/containers/"+placed.ID+"/json", nil, &details)
			return err != nil || len(details.State.Health.Log) >= 2, fmt.Sprint(details)
		})
		if want := (timing{interval, time.Minute, time.Hour, 1}); details.Config.Healthcheck != want || details.State.Health.Status != "starting" {
			t.Fatalf("%s: %+v, want %+v and the status starting", service, details, want)
		}
		c.Check(os.WriteFile(filepath.Join(fmt.Sprintf("/proc/%d/root", details.State.Pid), "ready"), nil, 0o644))
	}
	c.Settle(likeDockerTime)
}

func checkLFS(t *testing.T, c *stage.Cluster) {
	push(c, map[string]string{
		stage.Path("media"):          `services: {gallery: {image: "shell:1", volumes: ["./logo.png:/logo.png:ro"]}}`,
		"deployments/media/logo.png": "picture\n",
	})
	before := running(t, c, "gallery", 1)[0]
	push(c, map[string]string{"deployments/media/logo.png": "version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("4d", 32) + "\nsize 20000\n"})
	c.Eventually(likeDockerTime, "the pointer to be refused", func(st *status.Status) (bool, string) {
		text := fmt.Sprintf("%+v", stage.Deployment(st, "media"))
		return strings.Contains(text, "deployments/media/logo.png") && strings.Contains(text, "Git LFS pointer"), text
	})
	if after := running(t, c, "gallery", 1)[0]; after.ID != before.ID || shell(t, c, after, "read line </logo.png; echo $line") != "picture" {
		t.Error("the running container was replaced or changed")
	}
}
