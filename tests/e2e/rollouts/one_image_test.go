package rollouts

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// wantBuilds checks the variable BUILD of each running container of a deployment.
func (r registries) wantBuilds(t *testing.T, deployment string, want ...string) {
	t.Helper()
	var builds []string
	for _, c := range r.Containers() {
		if c.Labels["sh.jaco.deployment"] != deployment || c.State != "running" {
			continue
		}
		var details struct{ Config struct{ Env []string } }
		r.Check(r.Named(c.Node).Node.Engine.Do(t.Context(), http.MethodGet, "/containers/"+c.ID+"/json", nil, &details))
		for _, variable := range details.Config.Env {
			if build, found := strings.CutPrefix(variable, "BUILD="); found {
				builds = append(builds, build)
			}
		}
	}
	if slices.Sort(builds); !slices.Equal(builds, want) {
		t.Fatalf("%s runs the builds %v, want %v", deployment, builds, want)
	}
}

// scaled returns a deployment with the service web.
func scaled(deployment, image, pullPolicy string, replicas int) map[string]string {
	return map[string]string{stage.Path(deployment): fmt.Sprintf(`services:
  web:
    image: %s
    pull_policy: %s
    environment: {RELEASE: "1"}
    deploy: {replicas: %d, update_config: {monitor: 1s}}
`, image, pullPolicy, replicas)}
}

// scalingKeepsImage adds replicas on both nodes after the tag has moved, and after another deployment has pulled it.
func (r registries) scalingKeepsImage(t *testing.T) {
	for _, policy := range []string{"always", "missing"} {
		name, image := "live-"+policy, r.Registry.Name(policy+":stable")
		r.publish(t, policy+":stable", 1)
		r.Deploy(scaled(name, image, policy, 1))
		r.publish(t, policy+":stable", 2)
		r.Deploy(scaled("trial", image, "always", 2))
		r.wantBuilds(t, "trial", "2", "2")
		r.Deploy(scaled(name, image, policy, 3))
		r.wantBuilds(t, name, "1", "1", "1")
	}
}

// pinEndsMixedImages starts a service on two nodes that have cached different images for its tag.
func (r registries) pinEndsMixedImages(t *testing.T) {
	image := r.Registry.Name("mixed:stable")
	pullOn := func(m stage.Member, build int) {
		r.publish(t, "mixed:stable", build)
		r.Check(m.Node.Engine.Do(t.Context(), http.MethodPost, "/images/create?fromImage="+image, nil, nil))
	}
	pullOn(r.Member(1), 1)
	pullOn(r.Member(0), 2)
	r.Deploy(scaled("mixed", image, "missing", 2))
	r.wantBuilds(t, "mixed", "1", "2")

	shell := r.NewShell(t, r.Any(), r.Alice, r.Repo)
	if out, code := shell.Try("jaco bootstrap images --pin mixed"); code != 1 || !strings.Contains(out, "it runs several images") {
		t.Errorf("without --newest, the exit code is %d:\n%s", code, out)
	}
	out := shell.Run("jaco status mixed")
	remedy := regexp.MustCompile(`jaco bootstrap images --pin.*`).FindString(out)
	if remedy == "" {
		t.Fatalf("status prints no remedy:\n%s", out)
	}
	t.Logf("%s\n$ %s\n%s", out, remedy, shell.Run(remedy))
	r.Deploy(nil)
	r.wantBuilds(t, "mixed", "2", "2")
	if warnings := stage.Deployment(r.Any().Status(), "mixed").Warnings; len(warnings) > 0 {
		t.Errorf("warnings: %v", warnings)
	}

	r.publish(t, "mixed:stable", 3)
	r.Deploy(map[string]string{"cluster.yaml": fmt.Sprintf("nodes: {%s: {availability: drain}}\n", r.Member(1).Name())})
	r.Eventually(failTime, "the drain", func(st *status.Status) (bool, string) {
		drain := stage.Node(st, r.Member(1).Name()).Drain
		return drain != nil && drain.Done, stage.Summary(st)
	})
	r.wantBuilds(t, "mixed", "2", "2")
	rig.Must[string](t)(r.Repo.Shell(t.Context(), `sed -i 's/RELEASE: "1"/RELEASE: "2"/' `+stage.Path("mixed")))
	r.Deploy(map[string]string{"cluster.yaml": "nodes: {}\n"})
	shell.Run("jaco audit review mixed --rollback --sign --yes")
	r.wantBuilds(t, "mixed", "2", "2")
	r.Check(r.Repo.Remove("deployments/mixed"))
	r.Deploy(nil)
}

// moveKeepsImage moves a volume to a node that has the same image, and then to a node that has an older image under the
// same tag.
func (r registries) moveKeepsImage(t *testing.T) {
	image := r.Registry.Name("store:16")
	pullOn := func(m stage.Member) {
		r.Check(m.Node.Engine.Do(t.Context(), http.MethodPost, "/images/create?fromImage="+image, nil, nil))
	}
	placedOn := func(m stage.Member) map[string]string {
		return map[string]string{stage.Path("store"): fmt.Sprintf(`services:
  web:
    image: %s
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 1s}}
volumes:
  data: {x-jaco-node: %s}
`, image, m.Name())}
	}
	awaitOn := func(m stage.Member) {
		r.awaitBuild(t, "store", 9, func(p stage.Placed) bool { return p.Node == m.Name() })
	}
	first := r.Member(0)
	second := r.Member(1)
	r.publish(t, "store:16", 9)
	pullOn(first)
	r.Deploy(placedOn(first))
	r.Deploy(placedOn(second))
	awaitOn(second)

	r.publish(t, "store:16", 1)
	pullOn(first)
	running := r.awaitBuild(t, "store", 9, nil)
	r.Commit(placedOn(first))
	r.Push()
	var remedy string
	pin := regexp.MustCompile(`jaco bootstrap images --pin [\w/]+`)
	r.Eventually(failTime, "the move to wait", func(st *status.Status) (bool, string) {
		remedy = pin.FindString(stage.Deployment(st, "store").Reason)
		return remedy != "", stage.Summary(st)
	})
	r.awaitBuild(t, "store", 9, func(p stage.Placed) bool { return p.ID == running.ID })
	r.NewShell(t, r.Any(), r.Alice, r.Repo).Run(remedy)
	r.Deploy(nil)
	awaitOn(first)
}

// commitRetriesWithRebuiltImage fixes a failed release by rebuilding its image. The next commit changes no setting.
func (r registries) commitRetriesWithRebuiltImage(t *testing.T) {
	image := r.Registry.Name("rebuilt:latest")
	r.publish(t, "rebuilt:latest", 1)
	r.Deploy(stopFirst("rebuilt", image, 1))
	r.publish(t, "rebuilt:latest", 2, "EXIT_AFTER=2", "EXIT_CODE=1")
	r.Commit(stopFirst("rebuilt", image, 2))
	r.Push()
	r.awaitHeld("rebuilt")
	r.publish(t, "rebuilt:latest", 3)
	r.Deploy(map[string]string{"deployments/rebuilt/README.md": "The image was rebuilt.\n"})
	r.awaitBuild(t, "rebuilt", 3, nil)
}
