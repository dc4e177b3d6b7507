package delivery

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

// deployTime is the timeout for one deployment step on a busy machine.
const deployTime = 4 * time.Minute

// team holds the two clusters and the keys of the people and programs that change the repository.
// Alice, whose key is in the embedded Cluster, is the root signer and approves production.
type team struct {
	*stage.Cluster
	staging  stage.Member // the only node of the staging cluster
	prod     stage.Member // the node that created the production cluster
	follower stage.Member // the second production node

	dev, ci, hub *rig.Key
	gitToken     string // path of the file with the repository's credential
	trustVersion int
}

// newTeam creates both clusters. Production starts without environments, like a cluster that
// already existed.
func newTeam(t *testing.T) *team {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Registry: true, NoInit: true})
	w := &team{
		Cluster: c, staging: c.Member(0), prod: c.Member(1), follower: c.Member(2),
		dev: c.NewKey("dev"), ci: c.NewKey("ci"), hub: c.NewKey("hub"),
		gitToken: filepath.Join(c.Rig.Dir, "git-token"), trustVersion: 1,
	}
	c.Check(os.WriteFile(w.gitToken, c.Credential(), 0o600))
	w.changeTrust("", "")
	c.InitOn(w.staging, "staging", "--environment", "staging")
	c.InitOn(w.prod, "production")
	w.follower.Jaco(stage.JoinArgs(w.prod.Server(), w.prod.Token())...)
	c.Eventually(deployTime, "both production nodes to be ready", func(st *status.Status) (bool, string) {
		return st.Cluster.Ready == 2, stage.Summary(st)
	}, w.prod, w.follower)
	return w
}

// changeTrust pushes the next trust.yaml. The arguments are the entries of clusters, and additional
// fields for production's rules.
func (w *team) changeTrust(clusters, prodRule string) {
	w.trustVersion++
	const signers = `  dev: {keys: [keys/dev.pub]}
  ci: {class: bot, keys: [keys/ci.pub]}
  hub: {class: forge, keys: [keys/hub.pub], commits: propose}
`
	const rules = `  - {paths: ["deployments/media/**"], approvals: 1, image_tags_by: [hub]}
  - {paths: ["deployments/shop/env/staging/images.env"], signers: [ci, dev, alice]}
  - {paths: ["deployments/shop/**"], environments: [prod], signers: [alice]%s}
`
	text := trustfile.Extend(stage.TrustFile, w.trustVersion, signers, fmt.Sprintf(rules, prodRule)) + "environments: [staging, prod]\n"
	if clusters != "" {
		text += "clusters:\n" + clusters
	}
	w.pull()
	w.Commit(map[string]string{"trust.yaml": text, "keys/dev.pub": w.dev.Public, "keys/ci.pub": w.ci.Public, "keys/hub.pub": w.hub.Public})
	w.Push()
}

func (w *team) git(args ...string) string {
	w.T.Helper()
	return rig.Must[string](w.T)(w.Repo.Git(w.T.Context(), args...))
}

// pull adds the commits of other pushers to the clone.
func (w *team) pull() {
	w.T.Helper()
	if w.git("ls-remote", "origin", "refs/heads/main") != "" {
		w.git("pull", "-q", "--ff-only", "origin", "main")
	}
}

// push commits files with the key on top of the branch head, and returns the commit.
func (w *team) push(key *rig.Key, files map[string]string) string {
	w.T.Helper()
	w.pull()
	commit := w.CommitAs(key, files)
	w.Push()
	w.notify()
	return commit
}

// tag pushes a signed tag.
func (w *team) tag(key *rig.Key, name, commit, message string) {
	w.T.Helper()
	rig.Must[string](w.T)(w.Repo.Tag(w.T.Context(), name, commit, rig.CommitOptions{Message: message, Key: key}))
	w.Check(w.Repo.Push(w.T.Context(), "refs/tags/"+name))
	w.notify()
}

// notify sends the git host's webhook to both clusters.
func (w *team) notify() {
	w.T.Helper()
	w.Deliver(w.staging)
	w.Deliver(w.prod)
}

// images runs "jaco bootstrap images" as a CI job does, on a machine that is not a node. It returns
// the printed revision, and may be called concurrently.
func (w *team) images(ctx context.Context, args ...string) (string, error) {
	jaco, err := rig.Bin("jaco")
	if err != nil {
		return "", err
	}
	return w.Rig.LAN.Run(ctx, jaco, append([]string{
		"bootstrap", "images", "--repo", w.RepositoryURL(), "--token-file", w.gitToken, "--signing-key", w.ci.Private, "--print-revision",
	}, args...)...)
}

// build is the CI job that deploys a tag to staging.
func (w *team) build(ctx context.Context, tag string, order int) (string, error) {
	return w.images(ctx, "--set", "shop@staging/WEB_TAG="+tag, "--order", strconv.Itoa(order))
}

// synced waits until every node has accepted the branch head, and checks that no commit was refused.
func (w *team) synced() {
	w.T.Helper()
	w.pull()
	head := w.Head()
	w.notify()
	w.Eventually(deployTime, "every node to accept "+head, func(st *status.Status) (bool, string) {
		return st.Sync.Accepted == head && st.Sync.State == cluster.SyncSynced && len(st.Sync.Refused) == 0, stage.Summary(st)
	})
}

// await waits until a deployment has the given sync state on a node. Unless it was rolled back, the
// deployment must also be healthy.
func (w *team) await(on stage.Member, name string, want status.SyncAxis) {
	w.T.Helper()
	w.Eventually(deployTime, fmt.Sprintf("%s to be %s on %s", name, want, on.Name()), func(st *status.Status) (bool, string) {
		d := stage.Deployment(st, name)
		return d != nil && d.Sync == want && (want == status.AxisHeld || d.Health == status.HealthHealthy), stage.Summary(st)
	}, on)
}

// serves waits until the ingress of a node answers a request for the host with the given message and
// image version.
func (w *team) serves(on stage.Member, host, message, version string) {
	w.T.Helper()
	want := message + "\nversion " + version + "\n"
	rig.Eventually(w.T, deployTime, fmt.Sprintf("%s to answer %q on %s", host, want, on.Name()), func(ctx context.Context) (bool, string) {
		body, err := w.get(ctx, on, host)
		return err == nil && strings.HasPrefix(body, want), fmt.Sprintf("%q, %v", body, err)
	}, w)
}

func (w *team) get(ctx context.Context, on stage.Member, host string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+on.Node.Address.String()+"/", nil)
	if err != nil {
		return "", err
	}
	request.Host = host
	response, err := w.Rig.LAN.NetNS.HTTPClient().Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// productionReplicas returns the sorted IDs of shop's replicas in production.
func (w *team) productionReplicas() string {
	w.T.Helper()
	var ids []string
	for _, s := range stage.Deployment(w.prod.Status(), "shop").Services {
		for _, r := range s.Replicas {
			ids = append(ids, r.ID)
		}
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}
