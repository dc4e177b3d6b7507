package images

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

const (
	shopCompose = "deployments/shop/compose.yaml"
	shopImages  = "deployments/shop/images.env"
	twoServices = `services:
  web: {image: "web:${WEB}", x-jaco-update: {tag: set}}
  api: {image: "api:${API}", x-jaco-update: {tag: set}}
`
)

// pinned returns the value that the bot writes for a tag of the fake registry.
func pinned(image, tag string) string { return fmt.Sprintf("%s@sha256:%064x", tag, len(image+tag)) }

func assignments(t *testing.T, texts ...string) []Assignment {
	t.Helper()
	var all []Assignment
	for _, text := range texts {
		all = append(all, rig.Must[[]Assignment](t)(ParseAssignments(text))...)
	}
	return all
}

// set runs a new bot, as a CI job does.
func (f *fleet) set(order uint64, texts ...string) (*Report, error) {
	f.t.Helper()
	return f.updater(tagged{}).Set(f.t.Context(), assignments(f.t, texts...), order)
}

func (f *fleet) mustSet(order uint64, texts ...string) *Report {
	f.t.Helper()
	return rig.Must[*Report](f.t)(f.set(order, texts...))
}

// run runs git in the clone, after updating it.
func (f *fleet) run(args ...string) string {
	f.t.Helper()
	rig.Must[string](f.t)(f.clone.Git(f.t.Context(), "pull", "-q", "--ff-only", "origin", "main"))
	return rig.Must[string](f.t)(f.clone.Git(f.t.Context(), args...))
}

func (f *fleet) wantFile(file string, lines ...string) {
	f.t.Helper()
	if got, want := f.run("show", "HEAD:"+file), strings.Join(lines, "\n"); got != want {
		f.t.Errorf("%s is\n%s\nwant\n%s", file, got, want)
	}
}

// wantRefused checks that a run fails with the given text, and pushes nothing.
func (f *fleet) wantRefused(want string, run func() (*Report, error)) {
	f.t.Helper()
	before := f.run("rev-parse", "HEAD")
	if _, err := run(); err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("error %v, want %q", err, want)
	}
	if after := f.run("rev-parse", "HEAD"); after != before {
		f.t.Errorf("the branch moved from %s to %s", before, after)
	}
}

// withBob adds the signer bob to the trust policy, appends more text to it, and returns bob's key.
func (f *fleet) withBob(more string) *rig.Key {
	f.t.Helper()
	bob := rig.Must[*rig.Key](f.t)(f.git.NewSSHKey(f.t.Context(), "bob", "ed25519"))
	f.extendTrust(fmt.Sprintf("  bob: {keys: [%q]}\n", bob.Public), more)
	return bob
}

// extendTrust pushes the second version of the policy, with further signers and an appended text.
func (f *fleet) extendTrust(signers, appended string) {
	f.t.Helper()
	f.push(f.alice, map[string]string{"trust.yaml": trustfile.Extend(f.run("show", "HEAD:trust.yaml")+"\n", 2, signers, appended)})
}

// approve pushes an approval tag by alice.
func (f *fleet) approve(tag string, commit signing.Hash) {
	f.t.Helper()
	f.run("-c", "gpg.format=ssh", "-c", "user.signingkey="+f.alice.Private, "tag", "-s", "-m", "Approve", tag, commit.String())
	f.run("push", "-q", "origin", "refs/tags/"+tag)
}

func TestSet(t *testing.T) {
	f := newFleet(t)
	f.push(f.alice, map[string]string{shopCompose: twoServices, "deployments/blog/compose.yaml": service("blog:$TAG", "set")})
	first := f.mustSet(7, "shop/WEB=a", "shop/API=a", "blog/TAG=a")
	if v := f.verdict(); len(first.Commits) != 1 || len(first.Changes) != 3 || v.Position.Commit != first.Revision || len(v.Pending) > 0 {
		t.Fatalf("report %+v, pending %+v; want one approved commit with three changes", first, v.Pending)
	}
	f.wantFile(shopImages, "# order API 7", "API="+pinned("api", "a"), "# order WEB 7", "WEB="+pinned("web", "a"))
	f.run("fsck", "--strict")

	f.push(f.alice, map[string]string{"README": "unrelated"})
	if again := f.mustSet(7, "shop/WEB=a", "shop/API=a", "blog/TAG=a"); len(again.Commits)+len(again.Superseded) > 0 || again.Revision != first.Revision {
		t.Errorf("second run: %+v, want only revision %s", again, first.Revision)
	}
	f.wantRefused("has tag a for order 7", func() (*Report, error) { return f.set(7, "shop/WEB=b") })

	// Build 9 has the same image as build 7, and must still keep build 8 out.
	ninth := f.mustSet(9, "shop/WEB=a")
	if late := f.mustSet(8, "shop/WEB=b"); len(late.Commits) > 0 || late.Revision != ninth.Revision || len(late.Superseded) != 1 || late.Superseded[0] != (Superseded{"shop", "WEB", "a", 8, 9, ""}) {
		t.Errorf("late build: %+v", late)
	}
	// Each variable has its own order.
	if partly := f.mustSet(8, "shop/WEB=b", "shop/API=bb"); len(partly.Changes) != 1 || len(partly.Superseded) != 1 {
		t.Errorf("partly superseded build: %+v", partly)
	}
	f.wantFile(shopImages, "# order API 8", "API="+pinned("api", "bb"), "# order WEB 9", "WEB="+pinned("web", "a"))

	if polled := rig.Must[*Report](t)(f.updater(tagged{}).Run(t.Context())); len(polled.Changes)+len(polled.Problems) > 0 {
		t.Errorf("polling touched tags that CI sets: %+v", polled)
	}
}

func TestSetRefusals(t *testing.T) {
	f := newFleet(t)
	f.push(f.alice, map[string]string{
		shopCompose:                       twoServices,
		"deployments/polled/compose.yaml": service("web:$TAG", "digest"),
		"deployments/manual/compose.yaml": service("web:$TAG", "manual"),
		"deployments/shared/compose.yaml": strings.ReplaceAll(twoServices, "API", "WEB"),
		"deployments/name/compose.yaml":   `services: {web: {image: "${NAME:-web}:${TAG}", x-jaco-update: {tag: set}}}`,
	})
	for text, want := range map[string]string{
		"gone/TAG=a": "has no folder deployments/gone", "shop@prod/WEB=a": "has no environments", "shop/DB=a": "no service has",
		"polled/TAG=a": "no service has", "manual/TAG=a": "no service has", "name/NAME=evil": "no service has", "shared/WEB=a": "use different images",
	} {
		f.wantRefused(want, func() (*Report, error) { return f.set(1, "shop/API=a", text) })
	}
	for _, text := range []string{"shop/WEB", "WEB=a", "/WEB=a", "shop@/WEB=a", "shop/WEB=", "shop/WEB=evil/web:1", "shop/WEB=a\nAPI=b", "shop/WEB=a\n", "shop/x/WEB=a", "shop/WEB=a@sha256:1"} {
		if a, err := ParseAssignments(text); err == nil {
			t.Errorf("ParseAssignments(%q) = %+v, want an error", text, a)
		}
	}
}

// lostResponse performs its first push, but reports that the connection broke.
type lostResponse struct {
	Repository
	lost bool
}

func (r *lostResponse) Push(ctx context.Context, from, to signing.Hash, objects []signing.Object) error {
	err := r.Repository.Push(ctx, from, to, objects)
	if err == nil && !r.lost {
		r.lost, err = true, gitsync.ErrUnreachable
	}
	return err
}

func TestSetWithFailingPushes(t *testing.T) {
	f := newFleet(t)
	f.push(f.alice, map[string]string{shopCompose: twoServices})
	u := f.updater(tagged{})
	mirror := u.Repository
	u.Repository = failingPush{mirror, gitsync.ErrRefused}
	if _, err := u.Set(t.Context(), assignments(t, "shop/WEB=a"), 1); !errors.Is(err, gitsync.ErrRefused) {
		t.Errorf("error %v, want ErrRefused", err)
	}
	u.Repository = &lostResponse{Repository: mirror}
	report := rig.Must[*Report](t)(u.Set(t.Context(), assignments(t, "shop/WEB=a"), 1))
	if head, count := f.run("rev-parse", "HEAD"), f.run("rev-list", "--count", "HEAD"); report.Revision.String() != head || count != "3" {
		t.Errorf("revision %s, head %s, %s commits; want the head and one new commit", report.Revision, head, count)
	}
}

func TestOrderSurvivesSquashAndLongHistory(t *testing.T) {
	f := newFleet(t)
	base := f.push(f.alice, map[string]string{shopCompose: twoServices})
	f.mustSet(4, "shop/WEB=a")
	f.mustSet(5, "shop/WEB=b")
	f.run("reset", "-q", "--soft", base.String())
	squash := rig.Must[string](t)(f.clone.CommitFiles(t.Context(), nil, rig.CommitOptions{Message: "Squashed", Key: f.alice}))
	rig.Must[string](t)(f.clone.Git(t.Context(), "push", "-q", "--force", "origin", "main"))

	u := f.updater(tagged{})
	head := rig.Must[signing.Hash](t)(u.Repository.Fetch(t.Context()))
	builder := newCommitBuilder(u.Repository, head)
	for i := range 1000 {
		rig.Must[*signing.Commit](t)(builder.commit(&u.Author, map[string]string{"notes": fmt.Sprint(i)}, "Note\n", time.Now()))
	}
	f.must(u.Repository.Push(t.Context(), head, builder.head, builder.objects))
	if late := f.mustSet(3, "shop/WEB=c"); len(late.Superseded) != 1 || len(late.Commits) > 0 || late.Revision.String() != squash {
		t.Errorf("report %+v, want a superseded build and revision %s", late, squash)
	}
}

func TestEnvironments(t *testing.T) {
	const staging, prod = "deployments/shop/env/staging/images.env", "deployments/shop/env/prod/images.env"
	f := newFleet(t)
	bob := f.withBob(`  - {paths: ["deployments/*/env/*/images.env"], signers: [alice, bot]}
  - {paths: ["deployments/*/env/*/images.env"], environments: [prod], signers: [alice, bot], approvals: 2}
environments: [staging, prod]
`)
	f.push(f.alice, map[string]string{
		shopCompose:                         twoServices + `  db: {image: "db:${DB:-1.0}", x-jaco-update: {tag: "semver:1.x"}}`,
		"deployments/shop/env/staging/.env": "A=1\n", "deployments/shop/env/prod/.env": "A=2\n",
	})
	promote := func(revision signing.Hash) func() (*Report, error) {
		return func() (*Report, error) {
			return f.updater(nil).Promote(t.Context(), []Promotion{{"shop", "staging", "prod"}}, revision)
		}
	}
	f.wantRefused("name one of shop@staging, shop@prod", func() (*Report, error) { return f.set(1, "shop/WEB=a") })
	f.wantRefused("has no tag", promote(signing.Hash{}))
	f.wantRefused("does not contain commit", promote(signing.Hash{1}))

	older := f.mustSet(1, "shop@staging/WEB=a")
	tested := f.mustSet(2, "shop@staging/WEB=bb")
	f.mustSet(3, "shop@staging/WEB=ccc")
	if report := rig.Must[*Report](t)(promote(tested.Revision)()); len(tested.Waiting) > 0 || !strings.HasPrefix(fmt.Sprint(report.Waiting), "[shop@prod waits for approval by 1 of: alice;") {
		t.Errorf("staging waits for %q, and prod for %q", tested.Waiting, report.Waiting)
	}
	f.wantFile(prod, "# order WEB 2", "WEB="+pinned("web", "bb"))
	if late := rig.Must[*Report](t)(promote(older.Revision)()); len(late.Commits) > 0 || len(late.Superseded) != 1 {
		t.Errorf("promotion of an older build: %+v", late)
	}

	u := f.updater(tagged{"db": "1.0 1.1"})
	u.Environment = "staging"
	if report := rig.Must[*Report](t)(u.Run(t.Context())); len(report.Changes) != 1 || report.Changes[0].Deployment != "shop@staging" {
		t.Errorf("polling for staging: %+v", report)
	}
	f.wantFile(staging, "# order WEB 3", "WEB="+pinned("web", "ccc"), "DB="+pinned("db", "1.1"))
	u.Environment = ""
	rig.Must[*Report](t)(u.Run(t.Context()))
	f.wantFile(prod, "# order WEB 2", "WEB="+pinned("web", "bb"), "DB="+pinned("db", "1.1"))

	proposed := f.push(bob, map[string]string{staging: "WEB=proposed\n"})
	f.wantRefused("does not show an approval", promote(signing.Hash{}))
	f.approve("approve/shop@prod/1", proposed)
	f.wantRefused("does not show an approval", promote(signing.Hash{}))
	f.approve("approve/shop@staging/1", proposed)
	rig.Must[*Report](t)(promote(signing.Hash{})())
	f.wantFile(prod, "# order WEB 2", "WEB=proposed", "DB="+pinned("db", "1.1"))
}

// TestPromoteKeepsHigherVersion covers a hotfix that went to production first.
func TestPromoteKeepsHigherVersion(t *testing.T) {
	const staging, prod = "deployments/shop/env/staging/images.env", "deployments/shop/env/prod/images.env"
	f := newFleet(t)
	f.withBob(`  - {paths: ["deployments/*/env/*/images.env"], signers: [alice, bot]}
environments: [staging, prod]
`)
	f.push(f.alice, map[string]string{shopCompose: twoServices, staging: "WEB=1.5.0-rc9\nAPI=2.1\n", prod: "WEB=1.5.0-rc10\nAPI=2.0\n"})
	u, promotion := f.updater(nil), []Promotion{{"shop", "staging", "prod"}}
	if report := rig.Must[*Report](t)(u.Promote(t.Context(), promotion, signing.Hash{})); len(report.Superseded) != 1 || report.Superseded[0].LowerVersion != "1.5.0-rc9" {
		t.Errorf("got %+v", report)
	}
	f.wantFile(prod, "WEB=1.5.0-rc10", "API=2.1")
	u.AllowDowngrade = true
	rig.Must[*Report](t)(u.Promote(t.Context(), promotion, signing.Hash{}))
	f.wantFile(prod, "WEB=1.5.0-rc9", "API=2.1")
}

// TestPromoteKeepsHotfixInRange covers a polled image, in a fleet that declared its environments after init.
func TestPromoteKeepsHotfixInRange(t *testing.T) {
	f := newFleet(t)
	f.extendTrust("", environmentRules)
	head := f.push(f.alice, map[string]string{shopCompose: service("web:${TAG}", "semver:^1"), stagingImages: "TAG=1.0.0\n", prodImages: "TAG=1.1.0\n"})
	report := rig.Must[*Report](t)(f.promote())
	want := Superseded{Deployment: "shop@prod", Variable: "TAG", Tag: "1.1.0", LowerVersion: "1.0.0"}
	if len(report.Superseded) != 1 || report.Superseded[0] != want || f.run("rev-parse", "HEAD") != head.String() {
		t.Errorf("report %+v, want only %+v and no commit", report, want)
	}
}

// TestPromoteAfterBotWasAuthorized covers a fleet that has had environments since init. The bot's tag is approved
// only under the second policy, which has the settings that init writes.
func TestPromoteAfterBotWasAuthorized(t *testing.T) {
	f := newFleetWith(t, "environments: [staging, prod]\n"+fleetTrust)
	f.push(f.alice, map[string]string{shopCompose: service("web:${WEB}", "set"), stagingImages: "WEB=1.0.0\n", prodImages: "WEB=1.0.0\n"})
	f.extendTrust("", `  - {paths: ["deployments/*/env/*/images.env"], signers: [alice, bot], approvals: 1}`+"\n")
	tested := f.mustSet(1, "shop@staging/WEB=1.1.0")
	rig.Must[*Report](t)(f.updater(nil).Promote(t.Context(), []Promotion{{"shop", "staging", "prod"}}, tested.Revision))
	f.wantFile(prodImages, "# order WEB 1", "WEB="+pinned("web", "1.1.0"))
}

// TestPromoteAfterForge checks that a person's edit does not make a forge's tag promotable.
func TestPromoteAfterForge(t *testing.T) {
	const staging = "deployments/shop/env/staging/images.env"
	f := newFleet(t)
	hub := rig.Must[*rig.Key](t)(f.git.NewSSHKey(t.Context(), "hub", "ed25519"))
	text := strings.NewReplacer("version: 1", "version: 2", "rules:", fmt.Sprintf("  hub: {class: forge, keys: [%q], commits: propose}\nrules:", hub.Public)).
		Replace(fmt.Sprintf(fleetTrust, f.alice.Public, f.bot.Public))
	f.push(f.alice, map[string]string{"trust.yaml": text + `  - {paths: ["deployments/*/env/*/images.env"], signers: [alice, bot]}
environments: [staging, prod]
`})
	f.push(f.alice, map[string]string{shopCompose: twoServices, staging: "WEB=a\nAPI=a\n", "deployments/shop/env/prod/.env": "A=2\n"})
	promote := func() (*Report, error) {
		return f.updater(nil).Promote(t.Context(), []Promotion{{"shop", "staging", "prod"}}, signing.Hash{})
	}
	f.push(hub, map[string]string{staging: "WEB=proposed\nAPI=a\n"})
	edited := f.push(f.alice, map[string]string{staging: "WEB=proposed\nAPI=b\n"})
	f.wantRefused("does not show an approval", promote)
	f.approve("approve/shop@staging/1", edited)
	f.mustSet(1, "shop@staging/API=c")
	rig.Must[*Report](t)(promote())
}

// TestConcurrentPushers runs twenty bots at once, against git over HTTP and a real registry. Each
// bot sets its own deployment, and a variable that all bots share.
func TestConcurrentPushers(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the rig's processes need root")
	}
	const pushers = 20
	host := rig.Must[*rig.Host](t)(rig.NewHost(t.Context()))
	t.Cleanup(func() { _ = host.Close(context.WithoutCancel(t.Context())) })
	image := rig.StartRegistry(t, &host.Space).Name("shop/web")
	repository := rig.Must[name.Repository](t)(name.NewRepository(image))
	f := newFleet(t)
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	files, values := map[string]string{shopCompose: service(image+":$TAG", "set")}, make([]string, pushers)
	for i := range pushers {
		built := rig.Must[v1.Image](t)(random.Image(10, 1))
		f.must(remote.Write(repository.Tag(fmt.Sprint("build-", i)), built))
		values[i] = fmt.Sprintf("TAG=build-%d@%s", i, rig.Must[v1.Hash](t)(built.Digest()))
		files[fmt.Sprintf("deployments/app-%d/compose.yaml", i)] = files[shopCompose]
	}
	base := f.push(f.alice, files)

	var all errgroup.Group
	start := make(chan struct{})
	for i := range uint64(pushers) {
		u := f.updater(rig.Must[Registry](t)(NewRegistry()))
		u.Backoff = wait.Backoff{Min: 200 * time.Millisecond, Max: 3 * time.Second}
		tags := assignments(t, fmt.Sprintf("app-%d/TAG=build-%[1]d", i), fmt.Sprint("shop/TAG=build-", i))
		all.Go(func() error {
			<-start
			_, err := u.Set(t.Context(), tags, i)
			return err
		})
	}
	close(start)
	f.must(all.Wait())

	for i := range pushers {
		f.wantFile(fmt.Sprintf("deployments/app-%d/images.env", i), fmt.Sprint("# order TAG ", i), values[i])
	}
	f.wantFile(shopImages, fmt.Sprint("# order TAG ", pushers-1), values[pushers-1])
	commits := strings.Fields(f.run("rev-list", "--reverse", base.String()+"..HEAD"))
	var last uint64
	for _, commit := range commits {
		order := readOrders(f.run("show", commit+":"+shopImages))["TAG"]
		if order < last {
			t.Errorf("commit %s replaced build %d with build %d", commit, last, order)
		}
		last = order
	}
	if v := f.verdict(); len(commits) != pushers || len(v.Pending) > 0 {
		t.Errorf("%d commits, pending %+v; want %d approved commits", len(commits), v.Pending, pushers)
	}
}
