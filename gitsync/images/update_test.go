package images

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/trustfile"
)

// fleet is a repository on a real git server, with a person and a bot in trust.yaml.
type fleet struct {
	t          *testing.T
	git        *rig.Git
	clone      *rig.Repo
	server     *rig.GitHTTP
	alice, bot *rig.Key
	anchor     signing.Hash
}

// fleetTrust is the policy that init writes, with the bot. Its format arguments are the keys of alice and the bot.
var fleetTrust = withBot(trustfile.Default())

// withBot adds the bot to a policy, as the manual describes, and limits the first rule to alice. It returns a format like fleetTrust.
func withBot(policy string) string {
	policy = strings.NewReplacer("keys/alice.pub", `"%s"`, "approvals: 1}", "signers: [alice]}").Replace(policy)
	return trustfile.Extend(policy, 1, `  bot: {class: bot, keys: ["%s"]}`+"\n",
		`  - {paths: ["deployments/*/images.env"], signers: [alice, bot], approvals: 1}`+"\n")
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	return newFleetWith(t, fleetTrust)
}

// newFleetWith creates a fleet with another first policy, which is a format like fleetTrust.
func newFleetWith(t *testing.T, trust string) *fleet {
	t.Helper()
	f := &fleet{t: t, git: rig.StartGit(t)}
	root := t.TempDir()
	bare := filepath.Join(root, "fleet.git")
	f.must(f.git.InitBare(t.Context(), bare))
	f.alice = rig.Must[*rig.Key](t)(f.git.NewSSHKey(t.Context(), "alice", "ed25519"))
	f.bot = rig.Must[*rig.Key](t)(f.git.NewSSHKey(t.Context(), "bot", "ed25519"))
	f.clone = rig.Must[*rig.Repo](t)(f.git.Clone(t.Context(), bare, ""))
	f.anchor = f.push(f.alice, map[string]string{"trust.yaml": fmt.Sprintf(trust, f.alice.Public, f.bot.Public)})
	f.server = rig.StartGitHTTP(t, &rig.Space{Name: "test", Address: netip.AddrFrom4([4]byte{127, 0, 0, 1})}, root)
	return f
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// push commits on top of the remote branch, and pushes.
func (f *fleet) push(key *rig.Key, files map[string]string) signing.Hash {
	f.t.Helper()
	if f.server != nil {
		rig.Must[string](f.t)(f.clone.Git(f.t.Context(), "pull", "-q", "--ff-only", "origin", "main"))
	}
	id := rig.Must[string](f.t)(f.clone.CommitFiles(f.t.Context(), files, rig.CommitOptions{Message: "By " + key.Name, Key: key}))
	f.must(f.clone.Push(f.t.Context()))
	return rig.Must[signing.Hash](f.t)(signing.ParseHash(id))
}

func (f *fleet) mirror() *gitsync.Mirror {
	f.t.Helper()
	c := gitsync.DefaultConfig()
	c.Repository.URL, c.Directory = f.server.URL("fleet.git"), filepath.Join(f.t.TempDir(), "mirror")
	c.Repository.Credentials.Token = []byte(f.server.User + ":" + f.server.Password)
	m := rig.Must[*gitsync.Mirror](f.t)(gitsync.OpenMirror(c))
	f.t.Cleanup(func() { _ = m.Close() })
	return m
}

func (f *fleet) updater(registry Registry) *Updater {
	f.t.Helper()
	u := &Updater{Repository: f.mirror(), Branch: "main", Registry: registry, Now: time.Now, Author: Author{Name: "bot", Email: "bot@example.com"}}
	f.must(u.Author.SetKey(rig.Must[[]byte](f.t)(os.ReadFile(f.bot.Private))))
	return u
}

// verdict verifies the branch as a node would.
func (f *fleet) verdict() *signing.Verdict {
	f.t.Helper()
	m := f.mirror()
	head := rig.Must[signing.Hash](f.t)(m.Fetch(f.t.Context()))
	position, _, err := signing.Anchor(m, f.anchor)
	f.must(err)
	options := cluster.VerifyOptions(cluster.RulesOf(cluster.FormatNewest), time.Now(), "main", m.Tags())
	v := rig.Must[*signing.Verdict](f.t)(signing.Verify(m, position, head, options))
	if v.Refusal != nil {
		f.t.Fatalf("refused: %+v", v.Refusal)
	}
	return v
}

// tagged is a fake Registry that maps images to space-separated tags.
type tagged map[string]string

func (r tagged) Tags(_ context.Context, image string) ([]string, error) {
	tags, found := r[image]
	if !found {
		return nil, errors.New("no such image")
	}
	return strings.Fields(tags), nil
}

func (r tagged) Digest(_ context.Context, image, tag string) (string, error) {
	return fmt.Sprintf("sha256:%064x", len(image+tag)), nil
}

func service(image, tag string) string {
	return fmt.Sprintf("services:\n  web: {image: %q, x-jaco-update: {tag: %q}}\n", image, tag)
}

func TestUpdate(t *testing.T) {
	f := newFleet(t)
	f.push(f.alice, map[string]string{
		"deployments/blog/compose.yaml":  service("blog:${BLOG:-1.0}", "semver:1.x"),
		"deployments/shop/compose.yaml":  service("shop/web:${WEB_TAG}", "semver:^1.4"),
		"deployments/shop/images.env":    "# the bot's\nWEB_TAG=1.4.2\n",
		"deployments/shop-2/compose.yml": service("gone:$TAG", "semver:*"),
		"deployments/plain/compose.yaml": "not even a compose file",
		"deployments/README.md":          "a file",
	})
	registry := tagged{"blog": "1.0 1.1 1.1.1", "shop/web": "1.4.2 1.5.0 2.0.0"}
	u := f.updater(registry)
	report := rig.Must[*Report](t)(u.Run(t.Context()))
	want := []Change{
		{"blog", "blog", "BLOG", "1.0", "1.1@" + rig.Must[string](t)(registry.Digest(t.Context(), "blog", "1.1"))},
		{"shop", "shop/web", "WEB_TAG", "1.4.2", "1.5.0@" + rig.Must[string](t)(registry.Digest(t.Context(), "shop/web", "1.5.0"))},
	}
	if diff := cmp.Diff(want, report.Changes); diff != "" {
		t.Errorf("changes (-want +got):\n%s", diff)
	}
	if len(report.Problems) != 1 || report.Problems[0].Deployment != "shop-2" || report.Problems[0].Err.Error() != "no such image" {
		t.Errorf("problems %+v, want that of shop-2 alone", report.Problems)
	}
	if len(report.Commits) != 2 || len(report.Waiting) != 0 {
		t.Errorf("commits %v, waiting %v; want two that wait for nobody", report.Commits, report.Waiting)
	}
	rig.Must[string](t)(f.clone.Git(t.Context(), "pull", "-q", "--ff-only", "origin", "main"))
	if got := rig.Must[string](t)(f.clone.Git(t.Context(), "show", "--format=%an: %s", "--name-only", "HEAD")); got != "bot: shop: update shop/web to 1.5.0\n\ndeployments/shop/images.env" {
		t.Errorf("the last commit is\n%s", got)
	}
	if got, want := rig.Must[string](t)(f.clone.Git(t.Context(), "show", "HEAD:deployments/shop/images.env")), "# the bot's\nWEB_TAG="+want[1].To; got != want {
		t.Errorf("images.env is\n%s\nwant\n%s", got, want)
	}
	rig.Must[string](t)(f.clone.Git(t.Context(), "fsck", "--strict"))
	if v := f.verdict(); v.Position.Commit != report.Commits[1] || len(v.Pending) > 0 {
		t.Errorf("accepted %s, %+v pending; want the bot's commits approved", v.Position.Commit, v.Pending)
	}
	if again := rig.Must[*Report](t)(u.Run(t.Context())); len(again.Changes)+len(again.Commits) > 0 {
		t.Errorf("changed again: %+v", again)
	}
	// The bot's key cannot approve other files.
	f.push(f.bot, map[string]string{"deployments/shop/compose.yaml": service("evil/web:${WEB_TAG}", "semver:^1.4")})
	if v := f.verdict(); len(v.Pending) != 1 || v.Pending[0].Unit != "shop" {
		t.Errorf("pending %+v, want shop, whose compose file the bot changed", v.Pending)
	}
}

// pushedBefore simulates a concurrent push just before the bot's push.
type pushedBefore struct {
	Repository
	push  func()
	times int
}

func (r *pushedBefore) Push(ctx context.Context, from, to signing.Hash, objects []signing.Object) error {
	if r.times > 0 {
		r.times--
		r.push()
	}
	return r.Repository.Push(ctx, from, to, objects)
}

// failingPush fails every push.
type failingPush struct {
	Repository
	err error
}

func (r failingPush) Push(context.Context, signing.Hash, signing.Hash, []signing.Object) error {
	return r.err
}

func TestUpdateWhileOthersPush(t *testing.T) {
	f := newFleet(t)
	f.push(f.alice, map[string]string{"deployments/shop/compose.yaml": service("web:$TAG", "semver:*")})
	u := f.updater(tagged{"web": "1.0.0"})
	pushes := 0
	others := &pushedBefore{Repository: u.Repository, times: 2, push: func() {
		pushes++
		f.push(f.alice, map[string]string{"notes": strings.Repeat("x", pushes)})
	}}
	u.Repository = others
	report := rig.Must[*Report](t)(u.Run(t.Context()))
	if v := f.verdict(); pushes != 2 || len(report.Commits) != 1 || v.Position.Commit != report.Commits[0] {
		t.Errorf("%d pushes, commits %v, accepted %s", pushes, report.Commits, v.Position.Commit)
	}
	u.Repository = failingPush{others, gitsync.ErrMoved}
	u.Registry = tagged{"web": "1.0.1"}
	if _, err := u.Run(t.Context()); !errors.Is(err, gitsync.ErrMoved) {
		t.Errorf("error %v, want ErrMoved in the end", err)
	}
}

func TestUpdateWithUnknownKey(t *testing.T) {
	f := newFleet(t)
	before := f.push(f.alice, map[string]string{"deployments/shop/compose.yaml": service("web:$TAG", "semver:*")})
	u := f.updater(tagged{"web": "1.0.0"})
	stranger := rig.Must[*rig.Key](t)(f.git.NewSSHKey(t.Context(), "stranger", "ecdsa"))
	f.must(u.Author.SetKey(rig.Must[[]byte](t)(os.ReadFile(stranger.Private))))
	if _, err := u.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "nothing was pushed") {
		t.Errorf("error %v, want that nothing was pushed", err)
	}
	if head := rig.Must[signing.Hash](t)(u.Repository.Fetch(t.Context())); head != before {
		t.Errorf("the branch is at %s, want %s", head, before)
	}
}

func TestUpdateThatWaits(t *testing.T) {
	f := newFleet(t)
	f.push(f.alice, map[string]string{"trust.yaml": strings.NewReplacer("version: 1", "version: 2", "[alice, bot], approvals: 1", "[alice, bot], approvals: 2").Replace(
		fmt.Sprintf(fleetTrust, f.alice.Public, f.bot.Public))})
	f.push(f.alice, map[string]string{"deployments/shop/compose.yaml": service("web:$TAG", "semver:*")})
	report := rig.Must[*Report](t)(f.updater(tagged{"web": "1.0.0"}).Run(t.Context()))
	if want := []string{"shop waits for approval by 1 of: alice; for the next step, run: jaco status shop"}; !cmp.Equal(report.Waiting, want) {
		t.Errorf("waiting %q, want %q", report.Waiting, want)
	}
	if v := f.verdict(); len(v.Pending) != 1 {
		t.Errorf("pending %+v, want shop", v.Pending)
	}
}

func TestSharedVariables(t *testing.T) {
	const digest, semver, manual = ", x-jaco-update: {tag: digest}", `, x-jaco-update: {tag: "semver:*"}`, ", x-jaco-update: {tag: manual}"
	tests := map[string]struct{ one, two, problem string }{
		"same":         {`"web:${TAG:-1.0.0}"` + digest, `"web:${TAG:-1.0.0}"` + digest, ""},
		"follower":     {`"web:${TAG:-0.9.0}"` + semver, `"web:${TAG:-0.9.0}"` + manual, ""},
		"repositories": {`"web:$TAG"` + semver, `"other:$TAG"` + semver, "one and two share TAG, but use different images"},
		"manual":       {`"web:$TAG"` + semver, `"other:$TAG"` + manual, "one and two share TAG, but use different images"},
		"defaults":     {`"web:${TAG:-latest}"` + digest, `"web:${TAG:-worker}"` + digest, "(web:latest and web:worker)"},
		"ranges":       {`"web:${TAG:-1.0.0}"` + digest, `"web:${TAG:-1.0.0}"` + semver, "differ in x-jaco-update"},
		"left-behind":  {`"web:${TAG:-0.9.0}"`, `"web:${TAG:-0.9.0}"` + semver, "service one would keep its old image"},
	}
	f, files := newFleet(t), map[string]string{}
	for name, test := range tests {
		files["deployments/"+name+"/compose.yaml"] = fmt.Sprintf("services:\n  one: {image: %s}\n  two: {image: %s}\n", test.one, test.two)
	}
	f.push(f.alice, files)
	u := f.updater(tagged{"web": "1.0.0", "other": "1.0.0"})
	u.DryRun = true
	report := rig.Must[*Report](t)(u.Run(t.Context()))
	changes, problems := map[string]int{}, map[string]string{}
	for _, c := range report.Changes {
		changes[c.Deployment]++
	}
	for _, p := range report.Problems {
		problems[p.Deployment] += p.Err.Error()
	}
	for name, test := range tests {
		switch {
		case test.problem == "" && (changes[name] != 1 || problems[name] != ""):
			t.Errorf("%s: %d changes and problem %q, want one change", name, changes[name], problems[name])
		case test.problem != "" && (changes[name] != 0 || !strings.Contains(problems[name], test.problem)):
			t.Errorf("%s: %d changes and problem %q, want no change and %q", name, changes[name], problems[name], test.problem)
		}
	}
	if len(report.Commits) > 0 {
		t.Errorf("a dry run pushed %v", report.Commits)
	}
}

// TestRegistry uses a real registry.
func TestRegistry(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("the rig's processes need root")
	}
	host := rig.Must[*rig.Host](t)(rig.NewHost(t.Context()))
	t.Cleanup(func() { _ = host.Close(context.WithoutCancel(t.Context())) })
	server := rig.StartRegistry(t, &host.Space)
	image := server.Name("shop/web")
	repository := rig.Must[name.Repository](t)(name.NewRepository(image))
	platforms, err := random.Index(10, 1, 2)
	if err != nil {
		t.Fatal(err)
	}
	const count = 120 // more than a page, which is 100
	for i := range count {
		if err := remote.WriteIndex(repository.Tag(fmt.Sprintf("1.4.%d", i)), platforms); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("HOME", t.TempDir())
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	registry := rig.Must[Registry](t)(NewRegistry())
	if tags, err := registry.Tags(t.Context(), image); err != nil || len(tags) != count {
		t.Errorf("%d tags, %v; want %d", len(tags), err, count)
	}
	want := rig.Must[v1.Hash](t)(platforms.Digest()).String()
	if digest, err := registry.Digest(t.Context(), image, "1.4.2"); err != nil || digest != want {
		t.Errorf("digest %s, %v; want that of all platforms, %s", digest, err, want)
	}
	if _, err := registry.Digest(t.Context(), image, "2.0"); err == nil || !strings.Contains(err.Error(), "no such image or tag") {
		t.Errorf("error %v, want that there is no such tag", err)
	}
	if err := server.Protect(t.Context(), "bot", "secret"); err != nil {
		t.Fatal(err)
	}
	registry = rig.Must[Registry](t)(NewRegistry())
	if _, err := registry.Tags(t.Context(), image); err == nil || !strings.Contains(err.Error(), "requires a login") {
		t.Errorf("error %v, want that a login is wanted", err)
	}
	config := fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, server.Addr, base64.StdEncoding.EncodeToString([]byte("bot:secret")))
	if err := os.WriteFile(filepath.Join(os.Getenv("DOCKER_CONFIG"), "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	registry = rig.Must[Registry](t)(NewRegistry())
	if digest, err := registry.Digest(t.Context(), image, "1.4.2"); err != nil || digest != want {
		t.Errorf("digest %s, %v; want it with the account of docker's configuration", digest, err)
	}
}
