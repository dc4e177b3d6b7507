package engine

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// idleVolumes has a job with a named volume, and a service with a named and an unnamed volume.
const idleVolumes = `services:
  store: {image: IMAGE, pull_policy: never, volumes: [data:/data, /cache], deploy: {replicas: REPLICAS}}
jobs:
  report: {image: IMAGE, pull_policy: never, volumes: [reports:/data], triggers: {manual: true},
    command: [-probe, "http://store:8080/healthz"]}
volumes: {data: {}, reports: {}}
`

// TestVolumesSurvivePrune prunes the volumes of a job and of a service without replicas, and restarts Docker.
func TestVolumesSurvivePrune(t *testing.T) {
	s := stage.New(t, stage.Config{})
	engine := s.Node.Engine
	docker := func(args ...string) string {
		t.Helper()
		args = append([]string{"--host", engine.Host()}, args...)
		out, err := exec.CommandContext(t.Context(), rig.Tool(t, "docker"), args...).CombinedOutput()
		if err != nil {
			t.Fatalf("docker %q: %v: %s", args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	deploy := func(replicas string) {
		file := strings.NewReplacer("IMAGE", stage.Image+":1", "REPLICAS", replicas).Replace(idleVolumes)
		s.Deploy(map[string]string{stage.Path("books"): file})
	}
	deploy("1")
	const tag = "run/books/report/1"
	rig.Must[string](t)(s.Repo.Tag(t.Context(), tag, "HEAD", rig.CommitOptions{Message: "Run", Key: s.Alice}))
	s.Check(s.Repo.Push(t.Context(), "refs/tags/"+tag))
	s.Eventually(3*time.Minute, "the job to end", func(st *status.Status) (bool, string) {
		runs := st.Jobs[0].Runs
		return len(runs) > 0 && runs[0].ExitCode != nil, stage.Summary(st)
	})
	deploy("0")
	var volumes []string
	rig.Eventually(t, 3*time.Minute, "three volumes without a container", func(context.Context) (bool, string) {
		volumes = strings.Fields(docker("volume", "ls", "--quiet", "--filter", "dangling=true"))
		return len(volumes) == 3, docker("ps", "--all")
	})
	var files []string
	for _, name := range volumes {
		files = append(files, filepath.Join(docker("volume", "inspect", "--format", "{{.Mountpoint}}", name), "rows"))
		s.Check(os.WriteFile(files[len(files)-1], []byte("1\n"), 0o600))
	}

	version := rig.Must[string](t)(engine.Version(t.Context()))
	major, _, _ := strings.Cut(version, ".")
	prune := []string{"volume", "prune", "--force"}
	if rig.Must[int](t)(strconv.Atoi(major)) >= 23 { // earlier versions always prune named volumes
		prune = append(prune, "--all")
	}
	t.Logf("Docker %s: docker %s", version, strings.Join(prune, " "))
	for _, restarts := range []bool{false, true} {
		if restarts {
			s.Check(engine.Restart(t.Context()))
		}
		docker("volume", "create", "unprotected")
		docker(prune...)
		docker("system", "prune", "--force", "--volumes")
		if err := engine.Do(t.Context(), http.MethodGet, "/volumes/unprotected", nil, nil); !rig.NotFound(err) {
			t.Errorf("the prune has kept a volume that JACO did not create: %v", err)
		}
		for _, file := range files {
			if _, err := os.Stat(file); err != nil {
				t.Errorf("the prune has deleted data: %v", err)
			}
		}
	}
}
