package teams

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// dependabot is the actor whose runs get no secrets.
const dependabot = "dependabot[bot]"

// gitHub runs workflows in act, directly on the runner.
type gitHub struct {
	*runner
	act      string
	example  string   // the application's file in examples/ci/github
	workflow workflow // of the application
}

var _ pipeline = (*gitHub)(nil)

// workflow is a file in .github/workflows.
type workflow struct {
	file string
	text string
	// numbers has the run number of each event. GitHub counts the runs of each file from 1.
	numbers map[int]int
}

func newWorkflow(file, text string) workflow {
	return workflow{file: file, text: text, numbers: map[int]int{}}
}

func newGitHub(t *testing.T, example string) *gitHub {
	return &gitHub{act: rig.Tool(t, "act"), example: example}
}

// stepShell wraps bash on the runner. It appends the output of a failed step to the file in FAILED_STEPS, because act
// closes the terminal of a failed step without reading the rest of its output. act starts a step with --noprofile.
const stepShell = `#!/bin/bash
[ "$1" = --noprofile ] || exec /bin/bash "$@"
output=$(mktemp)
/bin/bash "$@" 2>&1 | tee "$output"
code=${PIPESTATUS[0]}
[ "$code" = 0 ] || cat "$output" >>"$FAILED_STEPS"
exit "$code"
`

func (g *gitHub) install(r *runner) {
	g.runner = r
	r.cluster.Check(os.Chmod(r.write("bin/bash", stepShell), 0o755))
	text := r.readExample("github/" + g.example)
	for _, s := range r.app.services[1:] {
		text = addGitHubImage(r.cluster.T, text, s)
	}
	g.workflow = newWorkflow(g.example, text)
}

// addGitHubImage follows the workflow's comment: it copies the step web, and adds the image's variable after a comma.
func addGitHubImage(t rig.TB, workflow string, s service) string {
	t.Helper()
	const stepOfWeb = `(?m)^      - id: web\n(        .*\n)+`
	step := regexp.MustCompile(stepOfWeb).FindString(workflow)
	step = replace(t, step, `id: web`, "id: "+s.name)
	step = replace(t, step, `tags: \$\{\{ env.IMAGE \}\}`, "file: "+s.dockerfile+"\n          tags: "+s.image)
	workflow = replace(t, workflow, stepOfWeb, "${0}"+strings.ReplaceAll(step, "$", "$$"))
	return replace(t, workflow, `tags: WEB_TAG(=.*steps\.)web(.*)`, "${0},"+s.variable+"${1}"+s.name+"${2}")
}

// plan runs plan.yaml for a pull request of the fleet repository. It fails the test if the job fails.
func (g *gitHub) plan(p proposal, actor string) (log string) {
	t := g.cluster.T
	t.Helper()
	e := g.app.newEvent(opened)
	e.actor = actor
	e.pullRequest = rig.Must[int](t)(strconv.Atoi(path.Base(p.path)))
	e.commit = p.author.Run("git rev-parse HEAD")
	secrets := map[string]string{}
	if actor != dependabot {
		secrets["STAGING_READ_TOKEN"] = g.secrets["READ_TOKEN"]
	}
	w := newWorkflow("plan.yaml", g.readExample("github/plan.yaml"))
	log, passed := g.start(w, e, p.author.repo.Dir, g.gitea.PushURL("ci", g.secrets["FLEET_TOKEN"]), secrets)
	if !passed {
		t.Fatal("plan.yaml has failed:\n" + log)
	}
	return log
}

func (g *gitHub) run(e event) (log string, passed bool) {
	g.cluster.T.Helper()
	secrets := maps.Clone(g.secrets)
	switch {
	case e.actor == dependabot:
		clear(secrets)
	case e.kind != pushed:
		delete(secrets, "RELEASE_KEY") // its environment is limited to the default branch
	}
	secrets["GITHUB_TOKEN"] = registryPassword
	return g.start(g.workflow, e, g.app.repo.Dir, g.app.repo.Dir, secrets)
}

// usedAction matches a step's action, and captures its name without the version.
var usedAction = regexp.MustCompile(`uses: (([\w/-]+)@\S+)`)

// start runs a workflow for an event of the repository that is cloned in dir. The stand-ins for actions fetch from source.
func (g *gitHub) start(w workflow, e event, dir, source string, secrets map[string]string) (log string, passed bool) {
	t := g.cluster.T
	t.Helper()
	if w.numbers[e.id] == 0 {
		w.numbers[e.id] = len(w.numbers) + 1
	}
	name, payload := gitHubEvent(e)
	failedSteps := g.write("failed-steps.log", "")
	args := []string{
		name,
		"--workflows", g.write("workflows/"+w.file, withoutKeys(t, w.text, "container")),
		"--eventpath", g.write("event.json", string(rig.Must[[]byte](t)(json.Marshal(payload)))),
		"--actor", e.actor,
		"--platform", "ubuntu-latest=-self-hosted",
		"--no-cache-server",
		"--no-skip-checkout",
		"--env", "SOURCE_URL=" + source,
		"--env", "FAILED_STEPS=" + failedSteps,
		"--env", fmt.Sprint("GITHUB_RUN_ID=", 17_000_000_000+e.id),
		"--env", fmt.Sprint("GITHUB_RUN_NUMBER=", w.numbers[e.id]),
		"--env", fmt.Sprint("GITHUB_RUN_ATTEMPT=", e.attempt),
	}
	for name, value := range secrets {
		args = append(args, "--secret", name+"="+value)
	}
	for _, action := range usedAction.FindAllStringSubmatch(w.text, -1) {
		standIn := rig.Must[string](t)(filepath.Abs(filepath.Join("testdata/actions", action[2])))
		args = append(args, "--local-repository", action[1]+"="+standIn)
	}
	log, passed = g.execute(dir, g.act, args...)
	if output := rig.Must[[]byte](t)(os.ReadFile(failedSteps)); len(output) > 0 {
		log += "The complete output of the failed steps:\n" + string(output)
	}
	t.Log(fmt.Sprintf("%s for the event %q:\n%s", w.file, e.kind, log))
	return log, passed
}

// gitHubEvent returns the name and the payload of an event. GitHub gives pushed_at in seconds only in a push.
func gitHubEvent(e event) (name string, payload stage.Object) {
	stamp := e.time.Format(time.RFC3339)
	repository := stage.Object{"full_name": "acme/shop", "default_branch": "main", "private": true, "fork": false, "pushed_at": stamp}
	payload = stage.Object{"repository": repository, "sender": stage.Object{"login": e.actor}}
	if e.kind == pushed {
		repository["pushed_at"] = e.time.Unix()
		payload["ref"] = "refs/heads/main"
		payload["after"] = e.commit
		payload["deleted"] = false
		payload["head_commit"] = stage.Object{"id": e.commit, "timestamp": e.time.In(time.FixedZone("", -5*3600)).Format(time.RFC3339)}
		return "push", payload
	}
	payload["action"] = e.kind
	payload["number"] = e.pullRequest
	payload["pull_request"] = stage.Object{
		"number":     e.pullRequest,
		"updated_at": stamp,
		"user":       stage.Object{"login": e.actor},
		"base":       stage.Object{"ref": "main", "repo": repository},
		"head":       stage.Object{"ref": fmt.Sprint("change-", e.pullRequest), "sha": e.commit, "repo": repository},
	}
	return "pull_request", payload
}
