package approve_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// combiningTeam is a policy under which a pull request keeps its approval while the branch changes.
var combiningTeam = "combine_approvals: true\n" + clitest.TeamRules(1)

func TestReviewShowsTheMerge(t *testing.T) {
	const web = "services:\n  web:\n    image: web:1\n    restart: always\n    init: true\n"
	const route = "routes:\n  - domain: a.example\n    service: web\n    port: 80\n    tls: \"off\"\n"
	m := clitest.NewTeam(t, combiningTeam)
	m.Commit(t, m.Keys["alice"], map[string]string{
		"deployments/moved/compose.yaml":    web,
		"deployments/anchor/compose.yaml":   "x-common: &common\n  restart: always\n  init: true\nservices:\n  web:\n    <<: *common\n    image: web:1\n",
		"deployments/variable/compose.yaml": web,
		"deployments/variable/.env":         "TZ=UTC\n",
		"deployments/route/compose.yaml":    web,
		"deployments/route/jaco.yaml":       route,
	})
	m.As("erin").Sh(`git checkout -qb pr && cd deployments &&
		echo '    ports: ["8080:80"]' >> moved/compose.yaml &&
		sed -i '/restart/a\  user: root' anchor/compose.yaml &&
		echo REGISTRY=erin.example >> variable/.env &&
		sed -i '/port: 80/a\    tls: internal\n  - domain: b.example\n    service: web\n    port: 81' route/jaco.yaml &&
		git commit -qam 'From an old base' && git checkout -q main`)
	m.As("alice").Sh(`cd deployments &&
		sed -i '/web:1/a\    restart: on-failure\n  admin:\n    image: admin:1' moved/compose.yaml &&
		printf '  db:\n    <<: *common\n    image: db:1\n' >> anchor/compose.yaml &&
		printf '  db:\n    image: ${REGISTRY:-our.example}/db:1\n' >> variable/compose.yaml &&
		echo '    allow: [192.0.2.0/24]' >> route/jaco.yaml && git commit -qam 'Later work'`)
	m.Push()
	for name, parts := range map[string][]string{
		"moved":    {"service admin publishes", "!service web publishes"},
		"anchor":   {"web  user: (none) → root", "db  user: (none) → root"},
		"variable": {"db  image: our.example/db:1 → erin.example/db:1", "!no setting changes"},
		"route":    {"192.0.2.0/24"},
	} {
		out := m.As("bob").Run("", "audit review "+name+" --head pr")
		wantParts(t, out, append(parts, "those of the merge into origin/main", "cannot tell whether the merge ends a rollback", "!own diff")...)
	}
}

// The tag approves all lines of the pull request, which count again if the branch reverts its own copy of them.
func TestReviewShowsLinesThatTheBranchAlreadyHas(t *testing.T) {
	m := clitest.NewTeam(t, combiningTeam)
	m.Propose(clitest.ShopFile, "s/a0/risky/; s/b0/b1/")
	m.As("alice").Edit(clitest.ShopFile, "s/a0/risky/").Push()
	wantParts(t, m.As("bob").Run("", "audit review --head pr"), "environment.B: b0 → b1", "!environment.A", "own diff", "+      A: risky")
}

func TestReviewShowsADeploymentThatTheBranchHasRenamed(t *testing.T) {
	m := clitest.NewTeam(t, combiningTeam)
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	m.As("alice").Sh("git mv deployments/shop deployments/store && git commit -qm Rename")
	m.Push()
	wantParts(t, m.As("bob").Run("", "audit review --head pr"), "Change of store", "environment.A: a0 → a1", "needs a rebase")
}

func TestReviewOfAPullRequestDuringARollback(t *testing.T) {
	m := clitest.NewTeam(t, combiningTeam)
	m.Serve()
	good := strings.TrimSpace(m.Sh("git rev-parse main"))
	m.As("alice").Edit(clitest.ShopFile, "s/a0/bad/").Push()
	bad := strings.TrimSpace(m.Sh("git rev-parse main"))
	m.Node.Mu.Lock()
	m.Node.Rollback = &status.Deployment{Name: "shop", Revision: good, Target: bad, Withdrawn: bad, RolledBackOnRequest: true}
	m.Node.Mu.Unlock()

	m.Propose(clitest.ShopFile, "s/b0/b1/")
	wantParts(t, m.As("bob").Run("", "audit review --head pr"),
		"Net change of shop after the merge", "this ends the rollback, and brings back web environment.A: a0 → bad", "!cannot tell", "!NOT SIGNED")
	m.Propose(clitest.ShopFile, "s/bad/fixed/")
	wantParts(t, m.As("bob").Run("", "audit review --head pr"), "ends the requested rollback", "a0 → fixed", "!brings back")
	m.Propose(clitest.ShopImages, "s/1/2/")
	wantParts(t, m.As("bob").Run("", "audit review --head pr"), "stays rolled back", "!shop starts")
}

func TestReviewOfAStackedPullRequest(t *testing.T) {
	for _, base := range []string{"origin/main", "lower"} {
		t.Run(strings.TrimPrefix(base, "origin/"), func(t *testing.T) {
			withAndWithoutNode(t, combiningTeam, func(t *testing.T, m *clitest.Team) {
				m.Propose(clitest.ShopFile, "s/a0/a1/")
				wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "shop starts")
				m.Sh("git branch -m pr lower && git checkout -qb pr lower")
				m.As("alice").Edit(clitest.ShopFile, "s/b0/b1/").Sh("git checkout -q main")
				wantParts(t, m.As("bob").Run("y\n", clitest.SignHead+" --base "+base), "stacked on lower", "!shop starts", "Pushed")

				m.As("bot").Edit(clitest.ShopImages, "s/1/2/").Push()
				m.As("hub").Sh("git merge -q --squash lower && git commit -qm Lower")
				m.Push()
				m.WantWaiting()
				merged := strings.TrimSpace(m.Sh("git rev-parse main"))

				// The remedy: a rebase and a new review.
				m.As("alice").Sh("git rebase -q --onto " + merged + " lower pr && git checkout -q main")
				wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "shop starts", "!stacked", "Pushed")
				m.Squash()
				m.WantWaiting()
			})
		})
	}
}

func TestReviewOfBranchesThatShareCommits(t *testing.T) {
	m := clitest.NewTeam(t, combiningTeam)
	m.Propose(clitest.ShopFile, "s/a0/a1/")
	m.Sh("git branch -m pr lower && git checkout -qb pr lower && sed -i s/b0/b1/ " + clitest.ShopFile + " && git commit -qam Upper")
	m.Sh("git checkout -q lower && sed -i s/a1/a2/ " + clitest.ShopFile + " && git commit -qam Fixup && git checkout -q main")
	for head, other := range map[string]string{"pr": "lower", "lower": "pr"} { // the history does not show which is below
		wantParts(t, m.As("bob").Run("", "audit review --head "+head), "If the pull request is stacked on "+other, "!shop starts", "!shop waits")
	}
	m.Sh("git checkout -q lower && git reset -q --soft HEAD~ && git commit -q --amend -m Reworded && git checkout -q main")
	wantParts(t, m.Run("", "audit review --head pr"), "If the pull request is stacked on lower", "!shop starts")

	m.Sh("git branch -qD lower && git branch outdated pr~ && git push -q origin pr")
	wantParts(t, m.Run("", "audit review --head origin/pr"), "shop starts", "!stacked")
}

func TestUnapprovedBranchHidesNoDanger(t *testing.T) {
	const publish = `s/^    image: .*/&\n    ports: ["5432:5432"]/`
	for name, edit := range map[string]string{
		"an invalid file": "echo 'routes: [' > jaco.yaml",
		"another file":    "echo 'files: [other.yaml]' > jaco.yaml && cp compose.yaml other.yaml",
		"the same line":   "sed -i '" + publish + "' compose.yaml",
	} {
		t.Run(name, func(t *testing.T) {
			m := clitest.NewTeam(t, combiningTeam)
			m.Propose(clitest.ShopFile, publish+"; s/b0/b1/")
			m.Sh("cd deployments/shop && " + edit + " && git add . && git commit -q --no-gpg-sign -m Guest")
			m.Push()
			wantParts(t, m.As("bob").Run("", "audit review --head pr"), "service web publishes its port")
		})
	}
}

// A deployment keeps running on its shared files when its folder gains only another environment.
func TestReviewOfADeploymentOnSharedFiles(t *testing.T) {
	withAndWithoutNode(t, clitest.TeamRules(1), func(t *testing.T, m *clitest.Team) {
		m.Commit(t, m.Keys["alice"], map[string]string{"deployments/wiki/compose.yaml": clitest.TeamShop, "deployments/wiki/images.env": "TAG=1\n"})
		m.Commit(t, m.Keys["alice"], map[string]string{"deployments/wiki/env/staging/images.env": "TAG=2\n"})
		m.Commit(t, m.Keys["alice"], map[string]string{"deployments/lab/compose.yaml": clitest.TeamShop, "deployments/lab/env/staging/images.env": "TAG=2\n"})
		m.As("bob").Sh("git tag -s -m Approve approve/all@staging/2 && git push -q --tags")
		m.Push()
		m.WantWaiting()
		m.Propose("deployments/wiki/compose.yaml deployments/lab/compose.yaml", "s/a0/a1/")
		wantParts(t, m.As("bob").Run("y\n", clitest.SignHead), "lab@staging, wiki@", " and wiki@",
			" start with 1 approval",
			"!lab@prod", "!which is new")
		m.Squash()
		m.WantWaiting()
	}, "prod", "staging")
}

// approvedShop compiles the revision of shop that the node has approved.
func approvedShop(m *clitest.Team) (*desired.Deployment, error) {
	head := rig.Must[*localgit.Head](m.T)(localgit.OpenHead(m.T.Context(), m.Dir))
	defer head.Close()
	return desired.Compile(signing.NewTreeFS(head, m.Node.At.Units["shop"].Tree), "shop", "deployments/shop")
}

// randomEdit returns a shell command that changes shop. Many of the edits change the meaning of other edits.
func randomEdit(dice *rand.Rand, n int) string {
	edits := []string{
		`sed -i '/^x-common/a\  user: u#' compose.yaml`,
		`sed -i '/^  init:/a\  hostname: h#' compose.yaml`,
		`printf '  s#:\n    <<: *common\n    image: ${REGISTRY:-our.example}/s#:1\n' >> compose.yaml`,
		`echo '    stop_grace_period: #s' >> compose.yaml`,
		`sed -i '/^    restart: always/a\  t#:\n    image: t#:1' compose.yaml`,
		`sed -i '/^      B:/a\      C#: ${VALUE:-none}' compose.yaml`,
		`sed -i 's/^      A: .*/      A: a#/' compose.yaml`,
		`sed -i 's/^      A: .*/      A: same/' compose.yaml`,
		`echo REGISTRY=r#.example >> .env`,
		`sed -i '1i VALUE=v#' .env`,
	}
	return "(cd deployments/shop && " + strings.ReplaceAll(edits[dice.IntN(len(edits))], "#", fmt.Sprint(n)) + ")"
}

// TestReviewedEffectsAreTheNodes merges random pull requests that overlap with changes on the branch. The effects in each
// review must be the difference between the revisions that the node approves before and after the merge.
func TestReviewedEffectsAreTheNodes(t *testing.T) {
	const start = "x-common: &common\n  stop_signal: TERM\n  tty: true\n  init: true\nservices:\n  web:\n    <<: *common\n    image: web:1\n" +
		"    environment:\n      A: a\n      P: p\n      Q: q\n      B: b\n    restart: always\n    read_only: true\n    stdin_open: true\n"
	seed, rounds := rand.Uint64(), 200
	if testing.Short() {
		seed, rounds = 1, 12
	}
	dice, compared := rand.New(rand.NewPCG(seed, 0)), 0
	m := clitest.NewTeam(t, combiningTeam)
	for round := range rounds {
		files := map[string]string{clitest.ShopFile: start,
			"deployments/shop/.env": fmt.Sprintf("TZ=UTC\nROUND=%d\nLANG=C\n", round)}
		m.Commit(t, m.Keys["alice"], files)
		edit := func(n int) string {
			return randomEdit(dice, n) + " && " + randomEdit(dice, n+1) + " && git commit -qam Edit"
		}
		m.As("alice").Sh("git checkout -qB pr && " + edit(1) + " && git checkout -q main && " + edit(3))
		m.Push()
		before, err := approvedShop(m)
		if _, conflict := m.Shell(t.Context(), "git merge-tree --write-tree main pr"); err != nil || conflict != nil {
			continue
		}
		var shown []review.Review
		check(t, json.Unmarshal([]byte(m.Run("", "audit review --head pr -o json")), &shown))
		m.Sh("git merge -q --squash pr && git commit -q --allow-empty -m Merge")
		m.Push()
		after, err := approvedShop(m)
		if len(shown) != 1 || (err != nil) != (shown[0].Invalid != "") {
			t.Fatalf("seed %d, round %d: the merge compiles with the error %v, and the reviews are %+v", seed, round, err, shown)
		}
		if err != nil {
			continue
		}
		want := []review.Change{}
		for _, change := range desired.Diff(before, after) {
			for _, value := range change.Values(before, after) {
				want = append(want, review.Change{Service: change.Service, Kind: change.Kind, FieldChange: value})
			}
		}
		lines := func(changes []review.Change) (all []string) {
			for _, c := range changes {
				all = append(all, fmt.Sprint(c.Service, " ", c.Kind, " ", c.Field, " ", c.Old, " ", c.New))
			}
			return slices.Sorted(slices.Values(all))
		}
		if diff := cmp.Diff(lines(want), lines(shown[0].Changes)); diff != "" {
			t.Fatalf("seed %d, round %d: the effects differ (-node +review):\n%s", seed, round, diff)
		}
		compared++
	}
	t.Logf("seed %d: compared %d of %d merges", seed, compared, rounds)
	if compared < rounds/5 {
		t.Errorf("seed %d: only %d of %d merges were valid", seed, compared, rounds)
	}
}

func TestWithdrawnApprovalOfAPullRequest(t *testing.T) {
	withAndWithoutNode(t, combiningTeam, func(t *testing.T, m *clitest.Team) {
		const withdraw = "audit review --head pr --withdraw --sign"
		m.Propose(clitest.ShopFile, "s/a0/a1/")
		m.As("bob").Run("y\n", clitest.SignHead)
		m.Sh("git clone -q " + m.Origin + " .git/colleague")
		m.As("bot").Edit(clitest.ShopImages, "s/1/2/").Push()
		m.As("alice").Sh("git rebase -q main pr && git checkout -q main")
		wantParts(t, m.As("carol").Run("y\n", withdraw), "error: the git host has no approval tag of yours")
		wantParts(t, m.As("bob").Run("y\n", withdraw), "approves shop", "Withdrew the approval", "!error")
		m.Sh("git -C .git/colleague push -q --tags origin")
		m.Squash()
		m.WantWaiting("shop")
	})
}

func TestWithdrawnApprovalOfAWaitingChange(t *testing.T) {
	m := clitest.NewTeam(t, clitest.TeamRules(2))
	m.Serve()
	m.As("erin").Edit(clitest.ShopFile, "s/a0/a1/").Push()
	m.As("bob").Run("y\n", "audit review shop --sign")
	m.WantWaiting("shop")
	m.Sh("git clone -q " + m.Origin + " .git/colleague")
	const withdraw = "audit review shop --withdraw --sign"
	wantParts(t, m.As("carol").Run("y\n", withdraw), "error: ", "no open release or waiting change")
	wantParts(t, m.As("bob").Run("y\n", withdraw), "waiting change of shop", "Withdrew the approval", "!error")
	m.Sh("git -C .git/colleague push -q --tags origin")
	m.WantWaiting("shop")
	if have := m.Node.Pending[0].Have; slices.Contains(have, "bob") {
		t.Errorf("the change still has the approvals of %q", have)
	}
	m.As("carol").Run("y\n", "audit review shop --sign")
	m.WantWaiting("shop")
	m.As("bob").Run("y\n", "audit review shop --sign")
	m.WantWaiting()
}
