package teams

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The checks in this file neither wait nor trigger a poll. If a person must wait, that takes a counted command.

// checkFinished checks that the node has accepted the branch, that nothing waits or is held, and that each domain
// serves its release.
func (tr *trial) checkFinished() {
	tr.T.Helper()
	st := tr.Member(0).Status()
	isHeld := slices.ContainsFunc(st.Deployments, func(d status.Deployment) bool { return d.Sync == status.AxisHeld })
	waiting := len(st.Sync.Pending) + len(st.Sync.Outdated) + len(st.Sync.Releases)
	if isHeld || waiting > 0 || st.Sync.Accepted != tr.onOrigin("rev-parse main") {
		tr.t().Fatalf("the task is unfinished:\n%s", tr.Member(0).Jaco("status"))
	}
	tr.checkSites()
}

func (tr *trial) checkSites() {
	tr.T.Helper()
	client := tr.Rig.LAN.NetNS.HTTPClient()
	client.Timeout = waitTimeout
	for domain, want := range tr.sites {
		url := "http://" + tr.Member(0).Node.Address.String()
		request := rig.Must[*http.Request](tr.T)(http.NewRequestWithContext(tr.T.Context(), http.MethodGet, url, nil))
		request.Host = domain
		response := rig.Must[*http.Response](tr.T)(client.Do(request))
		got := string(rig.Must[[]byte](tr.T)(io.ReadAll(response.Body)))
		tr.Check(response.Body.Close())
		if page := fmt.Sprintf("%s\nversion %s\n", want.message, want.version); !strings.HasPrefix(got, page) {
			tr.t().Fatalf("%s serves %q, want %q\n%s", domain, got, page, tr.Member(0).Jaco("status"))
		}
	}
}

// onOrigin runs git in the bare repository, and returns its trimmed output.
func (tr *trial) onOrigin(arguments string) string {
	tr.T.Helper()
	return strings.TrimSpace(tr.alice.mustRunUncounted("git -C " + tr.origin() + " " + arguments))
}

func (c *computer) mustRunUncounted(script string) string {
	c.trial.T.Helper()
	out, err := c.runUncounted(script)
	if err != nil {
		c.trial.t().Fatalf("%s: %v\n%s\n%s", script, err, out, c.trial.Snapshot(25))
	}
	return out
}

// decrypt returns the value that sops reads from a file of the branch with the person's key, or "" if it cannot.
func (c *computer) decrypt(file string) string {
	const script = "git -C %s show main:%s > ~/copy.sops.txt; sops decrypt ~/copy.sops.txt 2>/dev/null || true"
	return c.mustRunUncounted(fmt.Sprintf(script, c.trial.origin(), file))
}

// checkReaders checks that each person can decrypt a file of the branch.
func (tr *trial) checkReaders(file, want string, people ...*computer) {
	tr.T.Helper()
	for _, p := range people {
		if got := p.decrypt(file); got != want {
			tr.t().Errorf("%s reads %q in %s, want %q", p.key.Name, got, file, want)
		}
	}
}

// mountedSecret returns the value of a secret in the running container of a deployment's service web.
func (tr *trial) mountedSecret(deployment, name string) string {
	tr.T.Helper()
	_, id := tr.RunningContainer(deployment, "web")
	return tr.alice.mustRunUncounted(fmt.Sprintf("ssh root@node-1 docker cp -L %s:/run/secrets/%s - | tar -xO", id, name))
}

func (tr *trial) checkSecret(deployment, name, want string) {
	tr.T.Helper()
	if got := tr.mountedSecret(deployment, name); got != want {
		tr.t().Errorf("%s has %q as its secret %s, want %q", deployment, got, name, want)
	}
}

// acceptsPassword reports whether the application's role can log in to a deployment's database.
func (tr *trial) acceptsPassword(deployment, password string) bool {
	tr.T.Helper()
	node, id := tr.RunningContainer(deployment, "db")
	_, err := node.Engine.Exec(tr.T.Context(), id, "psql", "-c", "select 1", "user=app dbname=postgres password="+password)
	return err == nil
}

// checkLogin checks that the database accepts the password that the service web has, and none of the old passwords.
func (tr *trial) checkLogin(deployment string, oldPasswords ...string) {
	tr.T.Helper()
	if !tr.acceptsPassword(deployment, tr.mountedSecret(deployment, "db_password")) {
		tr.t().Errorf("the database of %s refuses the application's password", deployment)
	}
	for _, old := range oldPasswords {
		if tr.acceptsPassword(deployment, old) {
			tr.t().Errorf("the database of %s accepts the password %q", deployment, old)
		}
	}
}

// watchContainers returns a function that checks that no container of the deployments was replaced or restarted since.
func (tr *trial) watchContainers(deployments ...string) (checkUntouched func()) {
	started := func() (times []map[string]string) {
		for _, name := range deployments {
			times = append(times, tr.Started(name))
		}
		return times
	}
	before := fmt.Sprint(started())
	return func() {
		tr.T.Helper()
		st := tr.Member(0).Status()
		for _, name := range deployments {
			if !stage.Whole(stage.Deployment(st, name)) {
				tr.t().Errorf("%s has not converged:\n%s", name, stage.Summary(st))
			}
		}
		if now := fmt.Sprint(started()); now != before {
			tr.t().Errorf("the containers of %s were %s, and are now %s", deployments, before, now)
		}
	}
}
