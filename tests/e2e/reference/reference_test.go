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

	"github.com/jaco-sh/jaco/agent/docker"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestMain(m *testing.M) { rig.Main(m, "reference") }

// project is the name of every deployment and Compose project in this suite.
const project = "shop"

// bench runs JACO's engine client and Docker Compose against one engine, through a recorder.
type bench struct {
	t       *testing.T
	compose string // path of the docker-compose executable
	node    *rig.Node
	engine  *docker.Engine
	asked   *recorder
	images  map[string]bool
}

// TestSameAsCompose creates each compose file's containers with Docker Compose and with the agent's
// engine client, and compares the requests. It tests generated files, and the files in the
// directory JACO_COMPOSE_CORPUS, which defaults to testdata.
func TestSameAsCompose(t *testing.T) {
	b := newBench(t)
	seed := time.Now().UnixNano()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	for n := range generated {
		text := generate(random)
		t.Run(fmt.Sprint("generated ", n+1), func(t *testing.T) {
			if !b.same(t, text) || t.Failed() {
				t.Errorf("compose file:\n%s", text)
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

// composeProgram returns the path of Docker Compose, which JACO_TEST_COMPOSE overrides.
func composeProgram(t *testing.T) string {
	if path := os.Getenv("JACO_TEST_COMPOSE"); path != "" {
		return path
	}
	return rig.Tool(t, "docker-compose")
}

func newBench(t *testing.T) *bench {
	compose := composeProgram(t)
	b := &bench{t: t, compose: compose, node: rig.Start(t, rig.Config{}).Nodes[0], images: map[string]bool{}}
	b.asked = record(t, b.node.Engine.Docker)
	b.engine = rig.Must[*docker.Engine](t)(docker.New("unix://"+b.asked.socket, "reference"))
	return b
}

// same compares the requests for the compose file text, and reports differences as test errors. It
// returns false only if JACO or Docker Compose rejects the file.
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

// image tags the rig's test image with reference, so that the engine need not pull it.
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

// ours returns the normalized requests that JACO sends for d, by service.
func (b *bench) ours(t *testing.T, d *desired.Deployment) map[string]request {
	out := map[string]request{}
	for _, s := range d.Services {
		spec := engine.ContainerSpec{Name: "ours-" + s.Name, Container: s.Container, Volumes: map[string]string{}, Files: map[string]string{}}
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
			t.Logf("%s: the engine rejected JACO's container: %v", s.Name, err)
		}
		out[s.Name] = plain(asked[0], b.node.Dir)
	}
	return out
}

// theirs returns the normalized requests that Docker Compose sends for the project in dir, by
// service. taken reports whether it sent any.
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
	// A request can be compared even if the engine rejected it.
	if taken = len(out) > 0; err != nil {
		t.Logf("docker compose: %v\n%s", err, output)
	}
	for _, c := range rig.Must[[]rig.Container](t)(b.node.Engine.Containers(t.Context(), "com.docker.compose.project="+project)) {
		err := b.node.Engine.Do(t.Context(), http.MethodDelete, "/containers/"+c.ID+"?force=1&v=1", nil, nil)
		if err != nil && !strings.Contains(err.Error(), "No such container") { // the engine was already removing a container that it had rejected
			t.Error(err)
		}
	}
	return out, taken
}
