package everyday

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

func TestMain(m *testing.M) { rig.Main(m, "everyday") }

// deployTime is the timeout for deploying two replicas on a busy machine.
const deployTime = 2 * time.Minute

// live is a team together with a real node that deploys the team's pushes.
type live struct {
	*stage.Stage
	*team
}

// start creates a cluster and a team that pushes to the cluster's repository.
func start(t *testing.T) *live {
	t.Helper()
	s := stage.New(t, stage.Config{})
	l := &live{s, &team{t: t, git: s.Git, dir: filepath.Join(s.Rig.Dir, "team"), keys: newKeys(t, s.Git, s.Alice)}}
	s.Commit(l.policyFiles(2))
	s.Push()
	s.Check(os.MkdirAll(l.dir, 0o755))
	s.Check(os.Symlink(filepath.Join(s.Daemon.DataDir, "repo.git"), l.origin()))
	l.join()
	return l
}

// in makes the team and the stage report failures to the subtest t.
func (l *live) in(t *testing.T) {
	before := l.t
	l.t = t
	l.In(t)
	t.Cleanup(func() { l.t = before })
}

// TestTeam plays habits against a real node. A fully signed habit must be deployed automatically.
// The habit is then repeated with one unsigned commit, and the commands that status prints must
// resolve the refusal and approve the change.
func TestTeam(t *testing.T) {
	l := start(t)
	played := 0
	for _, h := range habits {
		if h.live == "" || testing.Short() && played == 4 {
			continue
		}
		played++
		t.Run(h.name, func(t *testing.T) {
			l.in(t)
			if !h.refused {
				l.begin()
				l.play(h.script, "")
				l.wantRuns(h.want)
			}
			l.begin()
			l.play(h.script, h.live)
			l.follow(remedies(l.refused().Advice)[0])
			l.approvePending(h.waits[h.live])
			l.wantRuns(h.want)
		})
	}
	if out := l.Jaco("audit", "verify", "--anchor", l.Anchor); !strings.HasPrefix(out, "verified") {
		t.Errorf("audit verify output does not start with \"verified\":\n%s", out)
	}
}

// refused waits until the branch head is refused, and returns the refusal.
func (l *live) refused() status.Refusal {
	l.t.Helper()
	var found status.Refusal
	head := l.tip()
	l.Eventually(deployTime, "the refusal of "+head, func(st *status.Status) (bool, string) {
		for _, r := range st.Sync.Refused {
			if r.Head == head && st.Sync.State == cluster.SyncStalled {
				found = r
				return true, ""
			}
		}
		return false, stage.Summary(st)
	})
	lines := strings.Split(found.Advice, "\n")
	if len(lines) < 2 {
		l.t.Fatalf("the refusal's advice contains no command: %+v", found)
	}
	if out := l.Jaco("status", "sync"); !strings.Contains(out, lines[1]) {
		l.t.Errorf("status sync does not print the advice\n%s\n%s", found.Advice, out)
	}
	return found
}

// approvePending waits until the head is accepted, and checks that exactly the named changes are
// pending. Bob then runs their approval commands.
func (l *live) approvePending(want string) {
	l.t.Helper()
	l.waitAccepted()
	var names []string
	for _, p := range l.Status().Sync.Pending {
		names = append(names, p.Deployment)
		l.sh(filepath.Join(l.dir, "bob"), p.Command)
	}
	if got := strings.Join(names, " "); got != want {
		l.t.Errorf("%q was pending, want %q\n%s", got, want, l.graph())
	}
}

// waitAccepted waits until the head is accepted.
func (l *live) waitAccepted() {
	l.t.Helper()
	head := l.tip()
	l.Eventually(deployTime, "the head to be accepted", func(st *status.Status) (bool, string) {
		return st.Sync.Accepted == head && st.Sync.State == cluster.SyncSynced, stage.Summary(st)
	})
}

// wantRuns waits until the head is accepted and deployed, and checks that the containers match
// want.
func (l *live) wantRuns(want string) {
	l.t.Helper()
	l.waitAccepted()
	l.Jaco("status", "--wait", "--timeout", deployTime.String())
	if got := l.containers(); got != want {
		l.t.Fatalf("running %s, want %s\n%s", got, want, l.graph())
	}
}

// containers describes the engine's containers, for example "blog one white, shop two red".
func (l *live) containers() string {
	l.t.Helper()
	var all []string
	for _, c := range l.Containers() {
		details := rig.Must[rig.Details](l.t)(l.Node.Engine.Inspect(l.t.Context(), c.ID))
		message := ""
		for _, env := range details.Config.Env {
			if value, found := strings.CutPrefix(env, "MESSAGE="); found {
				message = value
			}
		}
		all = append(all, fmt.Sprintf("%s %s %s", details.Config.Labels["sh.jaco.deployment"], message, details.Config.Labels["color"]))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// TestGoodAndInvalid pushes a valid commit followed by a commit that does not compile. The valid
// commit must be deployed, although it was never the branch head at a poll.
func TestGoodAndInvalid(t *testing.T) {
	l := start(t)
	l.begin()
	l.play(`bob: say shop two; git commit -q -am "Shop says two"; sed -i s/image:/imaeg:/ deployments/shop/compose.yaml; git commit -q -am "A slip"; git push -q`, "")
	rig.Eventually(t, deployTime, "the good commit to run", func(ctx context.Context) (bool, string) {
		st, err := l.TryStatus(ctx)
		if err != nil {
			return false, err.Error()
		}
		d := stage.Deployment(st, "shop")
		runs := l.containers()
		return d != nil && d.Sync == status.AxisInvalid && runs == "blog one white, shop two white", runs + "\n" + stage.Summary(st)
	}, l)
}

// TestAmended amends a commit and force-pushes it. Once a root signer confirms the rewrite, the
// amended content must wait for approval, and then be deployed.
func TestAmended(t *testing.T) {
	l := start(t)
	l.begin()
	l.sh(l.origin(), "git config receive.denyNonFastForwards false")
	l.play(`carol: say shop two; git commit -q -am "Shop says two"; git push -q`, "")
	l.wantRuns("blog one white, shop two white")
	l.play(`carol: say shop three; git commit -q -a --amend -m "Shop says three"; git push -q --force`, "")
	ways := remedies(l.refused().Advice)
	l.follow(ways[len(ways)-1])
	l.approvePending("shop")
	l.wantRuns("blog one white, shop three white")
	if d := stage.Deployment(l.Status(), "shop"); !slices.Equal(d.Signers, []string{"bob"}) {
		t.Errorf("signers of shop = %v, want [bob]", d.Signers)
	}
}
