package teams

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestGitLab takes a merge request to production with examples/ci/gitlab/pipeline.yaml.
func TestGitLab(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	newTeam(t, choices{approvals: 2, merges: squash, protected: true}, newGitLab(t)).take(stepsThrough("release"))
}

// gitLab runs a pipeline in gitlab-ci-local, with the shell executor.
type gitLab struct {
	*runner
	program string
}

var _ pipeline = (*gitLab)(nil)

func newGitLab(t *testing.T) *gitLab {
	program, err := exec.LookPath("gitlab-ci-local")
	if err != nil {
		t.Skip("on purpose: gitlab-ci-local is not installed; install it with npm, and install rsync")
	}
	return &gitLab{program: program}
}

func (g *gitLab) install(r *runner) {
	g.runner = r
	text := withoutKeys(r.cluster.T, r.readExample("gitlab/pipeline.yaml"), "image", "services")
	r.cluster.Check(r.app.repo.Write(map[string]string{".gitlab-ci.yml": text, ".gitignore": ".gitlab-ci-local*\n"}))
}

func (g *gitLab) run(e event) (log string, passed bool) {
	t := g.cluster.T
	t.Helper()
	secrets := rig.Must[[]byte](t)(json.Marshal(g.projectVariables(e)))
	g.cluster.Check(g.app.repo.Write(map[string]string{".gitlab-ci-local-variables.yml": string(secrets)}))
	args := []string{"--shell-isolation", "--no-artifacts-to-source", "--no-color"}
	for name, value := range g.predefinedVariables(e) {
		args = append(args, "--variable", name+"="+value)
	}
	if e.kind == closed {
		args = append([]string{"close"}, args...) // GitLab starts the environment's on_stop job
	}
	log, passed = g.execute(g.app.repo.Dir, g.program, args...)
	t.Log(fmt.Sprintf(".gitlab-ci.yml for the event %q:\n%s", e.kind, log))
	return log, passed
}

// projectVariables returns the secrets as the file's first comment describes them.
func (g *gitLab) projectVariables(e event) stage.Object {
	variables := stage.Object{}
	for name, value := range g.secrets {
		variables[name] = value
		if strings.HasSuffix(name, "_KEY") {
			variables[name] = stage.Object{"type": "file", "values": stage.Object{"*": value}}
		}
	}
	if e.kind != pushed {
		delete(variables, "RELEASE_KEY") // it is protected
	}
	return variables
}

// predefinedVariables returns the variables that GitLab would set, and that gitlab-ci-local cannot know.
func (g *gitLab) predefinedVariables(e event) map[string]string {
	variables := map[string]string{
		"CI_DEFAULT_BRANCH":      "main",
		"CI_PIPELINE_CREATED_AT": e.time.Format(time.RFC3339),
		"CI_PROJECT_ID":          "7",
		"CI_REGISTRY":            g.app.registry.Addr,
		"CI_REGISTRY_IMAGE":      g.app.services[0].image,
		"CI_REGISTRY_USER":       registryUser,
		"CI_REGISTRY_PASSWORD":   registryPassword,
	}
	if e.kind != pushed {
		variables["CI_COMMIT_BRANCH"] = ""
		variables["CI_PIPELINE_SOURCE"] = "merge_request_event"
		variables["CI_MERGE_REQUEST_IID"] = strconv.Itoa(e.pullRequest)
		variables["CI_MERGE_REQUEST_SOURCE_PROJECT_ID"] = variables["CI_PROJECT_ID"]
	}
	return variables
}
