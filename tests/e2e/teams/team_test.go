package teams

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The guide's domains, and the application's.
const (
	dashboardDomain  = "status.example.com"
	stagingDomain    = "staging.example.com"
	productionDomain = "shop.example.com"
)

// team is the state that the steps share.
type team struct {
	*stage.Cluster
	choices

	fleet      *fleet
	app        *application
	pipeline   pipeline
	alice, bob *person

	// The releases that the environments must serve.
	staging, production release
	// previous is the release that production served before its last new build.
	previous release

	pullRequest event   // opened the previewed pull request
	builds      []event // the merges that have reached staging
}

// release is what an environment serves.
type release struct {
	message string // from the compose file
	version string // from the images
}

// newTeam starts Gitea, a private registry, and a node without a cluster.
func newTeam(t *testing.T, choices choices, p pipeline) *team {
	gitea := rig.Tool(t, "gitea")
	rig.Tool(t, "jq")
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, NoInit: true, Images: []rig.Image{stage.BusyBoxImage(t)}})
	tm := &team{Cluster: c, choices: choices, pipeline: p}
	tm.fleet = &fleet{cluster: c, gitea: c.StartGitea(gitea), merges: directPush, approvals: 1}
	tm.app = newApplication(c, choices.twoImages)
	tm.alice = tm.fleet.clone(t, c.Alice, tm.fleet.gitea.Token)
	tm.bob = tm.fleet.clone(t, c.NewKey("bob"), tm.fleet.gitea.AddWriter("bob"))
	return tm
}

// t returns the current step's test.
func (tm *team) t() *testing.T { return tm.T.(*testing.T) }

// take runs the team's steps as subtests, and stops at the first failure.
func (tm *team) take(steps []step) {
	for _, s := range steps {
		if !s.takenBy(tm.choices) {
			continue
		}
		passed := tm.t().Run(s.name, func(t *testing.T) {
			tm.In(t)
			s.run(tm)
			tm.checkNothingWaits()
			tm.checkServed()
		})
		if !passed {
			return
		}
	}
}

// checkNothingWaits checks that the node has accepted the branch, and that no change awaits approval.
func (tm *team) checkNothingWaits() {
	tm.T.Helper()
	tm.alice.Run("jaco status --wait")
	st := tm.Member(0).Status()
	if len(st.Sync.Pending)+len(st.Sync.Outdated) > 0 {
		tm.t().Fatalf("a change awaits approval:\n%s", tm.alice.Run("jaco status"))
	}
	for i := range st.Deployments {
		if d := &st.Deployments[i]; d.Sync == status.AxisHeld {
			tm.t().Fatalf("%s is held: %s", d.Name, d.Reason)
		}
	}
}

// checkServed checks the environments that exist so far. It does not wait, because a finished pipeline must have waited.
func (tm *team) checkServed() {
	tm.T.Helper()
	if tm.production != (release{}) {
		tm.checkServes("http://"+productionDomain, tm.production)
	}
	if tm.staging != (release{}) {
		tm.checkServes("http://"+stagingDomain, tm.staging)
	}
}

func (tm *team) checkServes(url string, want release) {
	tm.T.Helper()
	for _, s := range tm.app.services {
		page := fmt.Sprintf("%s\nversion %s-%s\n", want.message, s.name, want.version)
		if got := tm.get(url + s.path); !strings.HasPrefix(got, page) {
			tm.t().Fatalf("%s serves %q, want %q\n%s", url+s.path, got, page, tm.alice.Run("jaco status"))
		}
	}
}

// get requests a URL through the node's ingress, and returns the body.
func (tm *team) get(url string) string {
	tm.T.Helper()
	request := rig.Must[*http.Request](tm.T)(http.NewRequestWithContext(tm.T.Context(), http.MethodGet, url, nil))
	request.Host = request.URL.Host
	request.URL.Host = tm.Member(0).Node.Address.String()
	response := rig.Must[*http.Response](tm.T)(tm.httpClient().Do(request))
	defer response.Body.Close()
	return string(rig.Must[[]byte](tm.T)(io.ReadAll(response.Body)))
}

func (tm *team) httpClient() *http.Client {
	client := tm.Rig.LAN.NetNS.HTTPClient()
	client.Timeout = waitTimeout
	return client
}

// runPipeline runs the application's pipeline for an event, and returns its log. Every job must pass.
func (tm *team) runPipeline(e event) string {
	tm.T.Helper()
	log, passed := tm.pipeline.run(e)
	if !passed {
		tm.t().Fatalf("the pipeline has failed for the event %q:\n%s\n%s", e.kind, log, tm.alice.Run("jaco status"))
	}
	return log
}

// gitHub returns the pipeline, for the steps that only GitHub's users take.
func (tm *team) gitHub() *gitHub { return tm.pipeline.(*gitHub) }

func wantText(t rig.TB, text, part string) {
	t.Helper()
	if !strings.Contains(text, part) {
		t.Fatal(fmt.Sprintf("want %q in:\n%s", part, text))
	}
}
