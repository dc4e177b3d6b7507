package reference

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/rig"
)

func TestMain(m *testing.M) { rig.Main(m, "reference") }

// project is the name of every deployment here.
const project = "shop"

// bench has both sides ask one engine.
type bench struct {
	t       *testing.T
	compose string // the program
	node    *rig.Node
	engine  *docker.Engine
	asked   *recorder
	images  map[string]bool
}

// TestSameAsCompose creates the containers of files twice, by docker compose and as the
// agent does, and compares what the engine was asked for: for generated files, and for those
// in the folder that JACO_COMPOSE_CORPUS names.
func TestSameAsCompose(t *testing.T) {
	b := newBench(t)
	seed := time.Now().UnixNano()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	for n := range generated {
		text := generate(random)
		t.Run(fmt.Sprint("generated ", n+1), func(t *testing.T) {
			if !b.same(t, text) || t.Failed() {
				t.Errorf("it is:\n%s", text)
			}
		})
	}
	files, err := filepath.Glob(filepath.Join(cmp.Or(os.Getenv("JACO_COMPOSE_CORPUS"), "testdata"), "*.y*ml"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if !b.same(t, string(data)) {
				t.Skip("on purpose: one of the two does not take the file")
			}
		})
	}
}

func newBench(t *testing.T) *bench {
	// JACO_TEST_COMPOSE names one that is elsewhere than where Debian has it.
	compose := cmp.Or(os.Getenv("JACO_TEST_COMPOSE"), "/usr/libexec/docker/cli-plugins/docker-compose")
	version, err := exec.CommandContext(t.Context(), compose, "version").Output()
	if err != nil || !strings.Contains(string(version), "version 2") {
		t.Skip("on purpose: docker compose 2 is not in the packages of this release")
	}
	b := &bench{t: t, compose: compose, node: rig.Start(t, rig.Config{}).Nodes[0], images: map[string]bool{}}
	b.asked = record(t, b.node.Engine.Docker)
	b.engine = rig.Must[*docker.Engine](t)(docker.New("unix://"+b.asked.socket, "reference"))
	return b
}

// same compares one file, unless one of the two does not take it.
func (b *bench) same(t *testing.T, text string) bool {
	dir := filepath.Join(t.TempDir(), project)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	d, err := desired.CompileWith(os.DirFS(dir), project, "deployments/"+project, desired.Options{Ungated: true})
	if err != nil {
		t.Log(err)
		return false
	}
	for _, s := range d.Services {
		b.image(t, s.Container.Image)
	}
	ours := b.ours(t, d)
	theirs, taken := b.theirs(t, dir)
	for name, their := range theirs {
		if diff := gocmp.Diff(their, ours[name]); diff != "" {
			t.Errorf("%s (-compose +ours):\n%s", name, diff)
		}
	}
	return taken
}

// image gives the rig's image the name that a file uses.
func (b *bench) image(t *testing.T, reference string) {
	if b.images[reference] {
		return
	}
	b.images[reference] = true
	if len(b.images) == 1 {
		rig.Must[string](t)(b.node.Engine.Build(t.Context(), rig.Image{Ref: "base:1", Binary: rig.Must[string](t)(rig.Bin("web"))}))
	}
	name, _, _ := strings.Cut(reference, "@")
	if err := b.node.Engine.Tag(t.Context(), "base:1", name); err != nil {
		t.Fatal(err)
	}
}

// ours is what the agent asks for, by service.
func (b *bench) ours(t *testing.T, d *desired.Deployment) map[string]request {
	out := map[string]request{}
	for _, s := range d.Services {
		spec := agent.ContainerSpec{Name: "ours-" + s.Name, Container: s.Container, Volumes: map[string]string{}, Files: map[string]string{}}
		spec.Privileges, _ = d.AssumedGrants(nil)
		spec.Privileges = append(spec.Privileges, "network:bridge")
		for _, m := range s.Container.Mounts {
			spec.Volumes[m.Volume] = project + "_" + m.Volume
			spec.Privileges = append(spec.Privileges, "volume:"+spec.Volumes[m.Volume])
			spec.Files[m.Target] = b.node.Dir
		}
		id, err := b.engine.Create(t.Context(), spec)
		asked := b.asked.take()
		if len(asked) != 1 {
			t.Fatalf("%s: %d requests, %v", s.Name, len(asked), err)
		}
		if err == nil {
			err = b.engine.Remove(t.Context(), id)
		}
		if err != nil {
			t.Logf("%s: the engine refuses ours: %v", s.Name, err)
		}
		out[s.Name] = plain(asked[0], b.node.Dir)
	}
	return out
}

// theirs is what docker compose asks for, by service.
func (b *bench) theirs(t *testing.T, dir string) (all map[string]request, taken bool) {
	cmd := exec.CommandContext(t.Context(), b.compose, "--project-name", project, "--progress", "quiet", "create", "--no-build", "--pull", "never")
	cmd.Dir = dir
	cmd.Env = []string{"DOCKER_HOST=unix://" + b.asked.socket, "HOME=" + dir, "PATH=" + os.Getenv("PATH")}
	output, err := cmd.CombinedOutput()
	out := map[string]request{}
	for _, asked := range b.asked.take() {
		labels, _ := asked["Labels"].(map[string]any)
		out[fmt.Sprint(labels["com.docker.compose.service"])] = plain(asked, filepath.Dir(dir))
	}
	// What the engine refuses, it was asked for all the same.
	if taken = len(out) > 0; err != nil {
		t.Logf("docker compose: %v\n%s", err, output)
	}
	for _, c := range rig.Must[[]rig.Container](t)(b.node.Engine.Containers(t.Context(), "com.docker.compose.project="+project)) {
		err := b.node.Engine.Do(t.Context(), http.MethodDelete, "/containers/"+c.ID+"?force=1&v=1", nil, nil)
		if err != nil && !strings.Contains(err.Error(), "No such container") { // the engine was about to remove one that it refused
			t.Error(err)
		}
	}
	return out, taken
}
