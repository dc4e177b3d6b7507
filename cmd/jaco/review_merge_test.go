package main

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
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// combiningTeam is a policy under which a pull request keeps its approval while the branch changes.
var combiningTeam = "combine_approvals: true\n" + teamRules(1)

func TestReviewShowsTheMerge(t *testing.T) {
	const web = "services:\n  web:\n    image: web:1\n    restart: always\n    init: true\n"
	const route = "routes:\n  - domain: a.example\n    service: web\n    port: 80\n    tls: \"off\"\n"
	m := newTeam(t, combiningTeam)
	m.commit(t, m.keys["alice"], map[string]string{
		"deployments/moved/compose.yaml":    web,
		"deployments/anchor/compose.yaml":   "x-common: &common\n  restart: always\n  init: true\nservices:\n  web:\n    <<: *common\n    image: web:1\n",
		"deployments/variable/compose.yaml": web,
		"deployments/variable/.env":         "TZ=UTC\n",
		"deployments/route/compose.yaml":    web,
		"deployments/route/jaco.yaml":       route,
	})
	m.as("erin").sh(`git checkout -qb pr && cd deployments &&
		echo '    ports: ["8080:80"]' >> moved/compose.yaml &&
		sed -i '/restart/a\  user: root' anchor/compose.yaml &&
		echo REGISTRY=erin.example >> variable/.env &&
		sed -i '/port: 80/a\    tls: internal\n  - domain: b.example\n    service: web\n    port: 81' route/jaco.yaml &&
		git commit -qam 'From an old base' && git checkout -q main`)
	m.as("alice").sh(`cd deployments &&
		sed -i '/web:1/a\    restart: on-failure\n  admin:\n    image: admin:1' moved/compose.yaml &&
		printf '  db:\n    <<: *common\n    image: db:1\n' >> anchor/compose.yaml &&
		printf '  db:\n    image: ${REGISTRY:-our.example}/db:1\n' >> variable/compose.yaml &&
		echo '    allow: [192.0.2.0/24]' >> route/jaco.yaml && git commit -qam 'Later work'`)
	m.push()
	for name, parts := range map[string][]string{
		"moved":    {"service admin publishes", "!service web publishes"},
		"anchor":   {"web  user: (none) → root", "db  user: (none) → root"},
		"variable": {"db  image: our.example/db:1 → erin.example/db:1", "!no setting changes"},
		"route":    {"192.0.2.0/24"},
	} {
		out := m.as("bob").run("", "audit review "+name+" --head pr")
		wantParts(t, out, append(parts, "those of the merge into origin/main", "cannot tell whether the merge ends a rollback", "!own diff")...)
	}
}

// The tag approves all lines of the pull request, which count again if the branch reverts its own copy of them.
func TestReviewShowsLinesThatTheBranchAlreadyHas(t *testing.T) {
	m := newTeam(t, combiningTeam)
	m.propose(shopFile, "s/a0/risky/; s/b0/b1/")
	m.as("alice").edit(shopFile, "s/a0/risky/").push()
	wantParts(t, m.as("bob").run("", "audit review --head pr"), "environment.B: b0 → b1", "!environment.A", "own diff", "+      A: risky")
}

func TestReviewShowsADeploymentThatTheBranchHasRenamed(t *testing.T) {
	m := newTeam(t, combiningTeam)
	m.propose(shopFile, "s/a0/a1/")
	m.as("alice").sh("git mv deployments/shop deployments/store && git commit -qm Rename")
	m.push()
	wantParts(t, m.as("bob").run("", "audit review --head pr"), "Change of store", "environment.A: a0 → a1", "needs a rebase")
}

func TestReviewOfAPullRequestDuringARollback(t *testing.T) {
	m := newTeam(t, combiningTeam)
	m.serve()
	good := strings.TrimSpace(m.sh("git rev-parse main"))
	m.as("alice").edit(shopFile, "s/a0/bad/").push()
	bad := strings.TrimSpace(m.sh("git rev-parse main"))
	m.node.mu.Lock()
	m.node.rollback = &status.Deployment{Name: "shop", Revision: good, Target: bad, Withdrawn: bad, RolledBackOnRequest: true}
	m.node.mu.Unlock()

	m.propose(shopFile, "s/b0/b1/")
	wantParts(t, m.as("bob").run("", "audit review --head pr"),
		"Net change of shop after the merge", "this ends the rollback, and brings back web environment.A: a0 → bad", "!cannot tell", "!NOT SIGNED")
	m.propose(shopFile, "s/bad/fixed/")
	wantParts(t, m.as("bob").run("", "audit review --head pr"), "ends the requested rollback", "a0 → fixed", "!brings back")
	m.propose(shopImages, "s/1/2/")
	wantParts(t, m.as("bob").run("", "audit review --head pr"), "stays rolled back", "!shop starts")
}

func TestReviewOfAStackedPullRequest(t *testing.T) {
	for _, base := range []string{"origin/main", "lower"} {
		t.Run(strings.TrimPrefix(base, "origin/"), func(t *testing.T) {
			withAndWithoutNode(t, combiningTeam, func(t *testing.T, m *team) {
				m.propose(shopFile, "s/a0/a1/")
				wantParts(t, m.as("bob").run("y\n", signHead), "shop starts")
				m.sh("git branch -m pr lower && git checkout -qb pr lower")
				m.as("alice").edit(shopFile, "s/b0/b1/").sh("git checkout -q main")
				wantParts(t, m.as("bob").run("y\n", signHead+" --base "+base), "stacked on lower", "!shop starts", "Pushed")

				m.as("bot").edit(shopImages, "s/1/2/").push()
				m.as("hub").sh("git merge -q --squash lower && git commit -qm Lower")
				m.push()
				m.wantWaiting()
				merged := strings.TrimSpace(m.sh("git rev-parse main"))

				// The remedy: a rebase and a new review.
				m.as("alice").sh("git rebase -q --onto " + merged + " lower pr && git checkout -q main")
				wantParts(t, m.as("bob").run("y\n", signHead), "shop starts", "!stacked", "Pushed")
				m.squash()
				m.wantWaiting()
			})
		})
	}
}

func TestReviewOfBranchesThatShareCommits(t *testing.T) {
	m := newTeam(t, combiningTeam)
	m.propose(shopFile, "s/a0/a1/")
	m.sh("git branch -m pr lower && git checkout -qb pr lower && sed -i s/b0/b1/ " + shopFile + " && git commit -qam Upper")
	m.sh("git checkout -q lower && sed -i s/a1/a2/ " + shopFile + " && git commit -qam Fixup && git checkout -q main")
	for head, other := range map[string]string{"pr": "lower", "lower": "pr"} { // the history does not show which is below
		wantParts(t, m.as("bob").run("", "audit review --head "+head), "If the pull request is stacked on "+other, "!shop starts", "!shop waits")
	}
	m.sh("git checkout -q lower && git reset -q --soft HEAD~ && git commit -q --amend -m Reworded && git checkout -q main")
	wantParts(t, m.run("", "audit review --head pr"), "If the pull request is stacked on lower", "!shop starts")

	m.sh("git branch -qD lower && git branch outdated pr~ && git push -q origin pr")
	wantParts(t, m.run("", "audit review --head origin/pr"), "shop starts", "!stacked")
}

func TestUnapprovedBranchHidesNoDanger(t *testing.T) {
	const publish = `s/^    image: .*/&\n    ports: ["5432:5432"]/`
	for name, edit := range map[string]string{
		"an invalid file": "echo 'routes: [' > jaco.yaml",
		"another file":    "echo 'files: [other.yaml]' > jaco.yaml && cp compose.yaml other.yaml",
		"the same line":   "sed -i '" + publish + "' compose.yaml",
	} {
		t.Run(name, func(t *testing.T) {
			m := newTeam(t, combiningTeam)
			m.propose(shopFile, publish+"; s/b0/b1/")
			m.sh("cd deployments/shop && " + edit + " && git add . && git commit -q --no-gpg-sign -m Guest")
			m.push()
			wantParts(t, m.as("bob").run("", "audit review --head pr"), "service web publishes its port")
		})
	}
}

// A deployment keeps running on its shared files when its folder gains only another environment.
func TestReviewOfADeploymentOnSharedFiles(t *testing.T) {
	withAndWithoutNode(t, teamRules(1), func(t *testing.T, m *team) {
		m.commit(t, m.keys["alice"], map[string]string{"deployments/wiki/compose.yaml": teamShop, "deployments/wiki/images.env": "TAG=1\n"})
		m.commit(t, m.keys["alice"], map[string]string{"deployments/wiki/env/staging/images.env": "TAG=2\n"})
		m.commit(t, m.keys["alice"], map[string]string{"deployments/lab/compose.yaml": teamShop, "deployments/lab/env/staging/images.env": "TAG=2\n"})
		m.as("bob").sh("git tag -s -m Approve approve/all@staging/2 && git push -q --tags")
		m.push()
		m.wantWaiting()
		m.propose("deployments/wiki/compose.yaml deployments/lab/compose.yaml", "s/a0/a1/")
		wantParts(t, m.as("bob").run("y\n", signHead), "wiki@prod starts", "wiki@staging starts", "lab@staging starts", "!lab@prod", "!which is new")
		m.squash()
		m.wantWaiting()
	}, "prod", "staging")
}

// approvedShop compiles the revision of shop that the node has approved.
func (m *team) approvedShop() (*desired.Deployment, error) {
	head := rig.Must[*localgit.Head](m.t)(localgit.OpenHead(m.t.Context(), m.Dir))
	defer head.Close()
	return desired.Compile(signing.NewTreeFS(head, m.node.at.Units["shop"].Tree), "shop", "deployments/shop")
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
	m := newTeam(t, combiningTeam)
	for round := range rounds {
		files := map[string]string{shopFile: start, "deployments/shop/.env": fmt.Sprintf("TZ=UTC\nROUND=%d\nLANG=C\n", round)}
		m.commit(t, m.keys["alice"], files)
		edit := func(n int) string {
			return randomEdit(dice, n) + " && " + randomEdit(dice, n+1) + " && git commit -qam Edit"
		}
		m.as("alice").sh("git checkout -qB pr && " + edit(1) + " && git checkout -q main && " + edit(3))
		m.push()
		before, err := m.approvedShop()
		if _, conflict := m.Shell(t.Context(), "git merge-tree --write-tree main pr"); err != nil || conflict != nil {
			continue
		}
		var shown []review.Review
		check(t, json.Unmarshal([]byte(m.run("", "audit review --head pr -o json")), &shown))
		m.sh("git merge -q --squash pr && git commit -q --allow-empty -m Merge")
		m.push()
		after, err := m.approvedShop()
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
