package images

import (
	"cmp"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const previewRule = `  - {paths: ["deployments/shop/env/*/images.env"], environments: [pr1, pr2, pr3], signers: [bot, alice]}` + "\n"

// newPreviewFleet returns a fleet whose shop has production and three preview environments.
func newPreviewFleet(t *testing.T) *fleet {
	f := newFleetWith(t, fleetTrust+previewRule+"environments: [prod, pr1, pr2, pr3]\n")
	files := map[string]string{shopCompose: twoServices, shopImages: "WEB=0\nAPI=0\n", "deployments/shop/env/prod/images.env": "WEB=1\n"}
	for _, name := range []string{"pr1", "pr2", "pr3"} {
		files["deployments/shop/env/"+name+"/jaco.yaml"] = "preview: true\nroutes: [{domain: " + name + ".example.net, service: web, port: 80}]\n"
	}
	f.push(f.alice, files)
	return f
}

// at returns a new bot whose clock shows the given hour of the next day.
func (f *fleet) at(hour int) *Updater {
	u := f.updater(tagged{})
	u.Now = func() time.Time { return time.Now().Truncate(24 * time.Hour).Add(time.Duration(24+hour) * time.Hour) }
	return u
}

// open sets tags for a pull request, with the hour as the order number. It returns the environment, or "closed".
func (f *fleet) open(pullRequest uint64, hour int, texts ...string) string {
	f.t.Helper()
	p := rig.Must[*Report](f.t)(f.at(hour).SetPreview(f.t.Context(), pullRequest, assignments(f.t, texts...), uint64(hour))).Preview
	return cmp.Or(p.Target.Environment, string(p.State))
}

func (f *fleet) close(pullRequest uint64, hour int) PreviewState {
	f.t.Helper()
	return rig.Must[*Report](f.t)(f.at(hour).ClosePreview(f.t.Context(), pullRequest, "shop", uint64(hour))).Preview.State
}

func (f *fleet) previewTags(environment string) map[string]string {
	f.t.Helper()
	return desired.ImageTags(f.run("show", "HEAD:"+Target{"shop", environment}.file()))
}

func TestPreviewsUseTheEnvironmentThatIsFreeLongest(t *testing.T) {
	f := newPreviewFleet(t)
	used := []string{f.open(1, 1, "shop/WEB=a", "shop/API=a"), f.open(2, 2, "shop/WEB=b"), f.open(1, 3, "shop/WEB=c"), f.open(3, 4, "shop/WEB=d")}
	if tags := f.previewTags("pr1"); tags[desired.PreviewVariable] != "1-1" || tags["WEB"] != pinned("web", "c") || tags["API"] != pinned("api", "a") {
		t.Errorf("after an update, pr1 has %v", tags)
	}
	f.wantRefused("shop@pr2: pull request 2", func() (*Report, error) { return f.at(5).SetPreview(t.Context(), 4, assignments(t, "shop/WEB=e"), 5) })
	f.close(2, 6)
	f.close(1, 7)
	used = append(used, f.open(4, 8, "shop/WEB=e"), f.open(5, 9, "shop/WEB=f"))
	if got, want := strings.Join(used, " "), "pr1 pr2 pr1 pr3 pr2 pr1"; got != want {
		t.Errorf("the builds used %s, want %s", got, want)
	}
	if tags := f.previewTags("pr1"); tags[desired.PreviewVariable] != "5-9" || tags["API"] != "0" {
		t.Errorf("the next pull request has %v", tags)
	}
}

func TestSlowBuildsChangeNoPreview(t *testing.T) {
	f := newPreviewFleet(t)
	f.open(1, 1, "shop/WEB=a")
	f.close(1, 3)
	f.close(2, 5) // before its first build has ended
	head := f.run("rev-parse", "HEAD")
	if first, second := f.open(1, 2, "shop/WEB=b"), f.open(2, 4, "shop/WEB=b"); first != "closed" || second != "closed" || f.close(1, 3) != PreviewClosed {
		t.Errorf("the slow builds got %s and %s", first, second)
	}
	if f.run("rev-parse", "HEAD") != head {
		t.Error("a slow build or a repeated close has pushed a commit")
	}
	reopened := f.open(1, 7, "shop/WEB=c")
	if f.open(1, 6, "shop/WEB=b"); f.close(1, 3) != PreviewOpen || f.previewTags(reopened)["WEB"] != pinned("web", "c") {
		t.Errorf("the reopened preview has %v", f.previewTags(reopened))
	}
}

func TestConcurrentBotsGetDifferentEnvironments(t *testing.T) {
	f := newPreviewFleet(t)
	results := make([]string, 5)
	var all sync.WaitGroup
	for i := range results {
		u, tags := f.updater(tagged{}), assignments(t, "shop/WEB=a")
		u.Backoff = wait.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
		all.Go(func() {
			if report, err := u.SetPreview(t.Context(), uint64(i+1), tags, uint64(i+1)); err != nil {
				results[i], _, _ = strings.Cut(err.Error(), " ")
			} else {
				results[i] = report.Preview.URL
			}
		})
	}
	all.Wait()
	slices.Sort(results)
	if want := []string{"all", "all", "https://pr1.example.net", "https://pr2.example.net", "https://pr3.example.net"}; !slices.Equal(results, want) {
		t.Errorf("the bots got %q, want %q", results, want)
	}
}

func TestPreviewsExpire(t *testing.T) {
	f := newPreviewFleet(t)
	f.open(1, 1, "shop/WEB=a")
	f.open(2, 2, "shop/WEB=a")
	f.open(1, 5, "shop/WEB=b")
	stranger := f.at(100)
	f.must(stranger.Author.SetKey(rig.Must[[]byte](t)(os.ReadFile(f.withBob("").Private))))
	if expired := rig.Must[[]Preview](t)(stranger.ExpirePreviews(t.Context(), time.Hour)); len(expired) > 0 {
		t.Errorf("a signer without the rule has closed %+v", expired)
	}
	expired := rig.Must[[]Preview](t)(f.at(12).ExpirePreviews(t.Context(), 10*time.Hour))
	if len(expired) != 1 || expired[0].PullRequest != 2 || len(f.previewTags("pr2")) > 0 || len(f.previewTags("pr1")) == 0 {
		t.Errorf("expired: %+v", expired)
	}
	if again := f.open(2, 2, "shop/WEB=a"); again != "pr3" {
		t.Errorf("a repeated build of an expired preview got %s", again)
	}
}

func TestOtherRunsSkipPreviews(t *testing.T) {
	f := newPreviewFleet(t)
	f.open(1, 1, "shop/WEB=a")
	f.wantRefused("add --preview", func() (*Report, error) { return f.set(2, "shop@pr1/WEB=b") })
	for _, p := range []Promotion{{"shop", "pr1", "prod"}, {"shop", "prod", "pr2"}} {
		f.wantRefused("cannot take part in a promotion", func() (*Report, error) {
			return f.at(2).Promote(t.Context(), []Promotion{p}, signing.Hash{})
		})
	}
	f.push(f.alice, map[string]string{shopCompose: service("web:${WEB}", "digest")})
	if report := rig.Must[*Report](t)(f.at(3).Run(t.Context())); len(report.Changes) != 1 || report.Changes[0].Deployment != "shop@prod" {
		t.Errorf("the poll changed %+v, want only production", report.Changes)
	}
}

func TestPreviewBotCannotMisleadOtherRuns(t *testing.T) {
	f := newPreviewFleet(t)
	f.push(f.bot, map[string]string{"deployments/shop/env/pr2/images.env": strings.Repeat("#", 2<<20)})
	if _, err := f.set(2, "shop@prod/WEB=b"); err != nil {
		t.Errorf("an oversized file of a preview stops production's pipeline: %v", err)
	}

	f = newPreviewFleet(t)
	f.push(f.alice, map[string]string{"deployments/shop/env/pr3/jaco.yaml": "routes: []\n", "deployments/shop/env/pr3/images.env": "WEB=2\n"})
	f.push(f.withBob(""), map[string]string{"deployments/shop/env/pr3/jaco.yaml": "preview: true\n", "deployments/shop/env/pr3/images.env": "WEB=2\nJACO_PREVIEW=7-7\n"})
	if expired := rig.Must[[]Preview](t)(f.at(12).ExpirePreviews(t.Context(), time.Hour)); len(expired) > 0 {
		t.Errorf("the bot has believed an unapproved `preview: true`: %+v", expired)
	}
}
