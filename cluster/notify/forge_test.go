package notify

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

func forge(kind desired.Forge, api string) *desired.Notifications {
	return &desired.Notifications{Statuses: &desired.CommitStatuses{
		Forge: kind, API: api, Repository: "acme/fleet", Token: "token", Link: "https://status.example.com",
	}}
}

// wantStatuses checks the commit statuses written since the last call. Each has the form "state
// context revision description", with the revision cut to two digits.
func (r *rig) wantStatuses(when string, want ...string) {
	r.t.Helper()
	var got []string
	for _, c := range r.took() {
		fields := c.fields(r.t)
		got = append(got, strings.Join([]string{fields["state"].(string), fields["context"].(string), c.url[strings.LastIndex(c.url, "/")+1:][:2], fields["description"].(string)}, " "))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		r.t.Errorf("%s: statuses (-want +got):\n%s\n%s", when, diff, r.logged)
	}
}

// TestCommitStatuses checks the commit statuses over the life of a deployment.
func TestCommitStatuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, forge(desired.GitHub, "https://api.github.com"))
		r.deployment(status.Deployment{Name: "blog", Revision: revisionA, Target: revisionA, Health: status.HealthHealthy})
		stop := r.lead()
		r.wantStatuses("what ran before")
		r.deployment(shop("", revisionA, status.HealthProgressing, "web: 1 of 3 healthy"))
		r.wantStatuses("on its way", "pending jaco/prod/shop aa deploying: web: 1 of 3 healthy")
		r.deployment(shop("", revisionA, status.HealthProgressing, "web: 2 of 3 healthy"))
		r.wantStatuses("a little further")
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.wantStatuses("converged", "success jaco/prod/shop aa deployed and healthy")
		r.deployment(shop(revisionA, revisionA, status.HealthProgressing, "a node left"))
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.wantStatuses("mends by itself")
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "web: no node"))
		r.wantStatuses("degraded", "failure jaco/prod/shop aa degraded: web: no node")
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.wantStatuses("healthy again", "success jaco/prod/shop aa deployed and healthy")
		r.set(func(st *status.Status, _ *verified.View) {
			st.Sync.Pending = []status.Pending{{
				Deployment: "shop", Revision: revisionB, Reason: "1 of 2 approvals (alice); waiting for bob",
			}}
		})
		r.wantStatuses("awaits", "pending jaco/prod/shop bb needs approval: 1 of 2 approvals (alice); waiting for bob")
		stop()
		stop = r.lead()
		r.wantStatuses("another leader")
		stop()
		// A later revision arrives while there is no leader.
		r.set(func(st *status.Status, _ *verified.View) { st.Sync.Pending = nil })
		r.deployment(shop(revisionA, revisionC, status.HealthProgressing, ""))
		stop = r.lead()
		r.wantStatuses("replaced", "error jaco/prod/shop bb superseded by a later commit before it was deployed", "pending jaco/prod/shop cc deploying")
		r.set(func(st *status.Status, _ *verified.View) {
			st.Sync.Head = revisionB
			st.Sync.Refused = []status.Refusal{{Revision: revisionB, Head: revisionB, Code: "unsigned", Reason: "no signature"}}
		})
		r.wantStatuses("refused", "failure jaco/prod bb refused (unsigned): no signature")
		r.set(func(st *status.Status, _ *verified.View) { st.Sync.Accepted = revisionB })
		r.wantStatuses("accepted after all", "success jaco/prod bb accepted")
		stop()
	})
}

// TestWaitingThroughOtherPushes checks that a change that awaits approval is reported once per
// content, even when unrelated pushes change its revision or the leader changes.
func TestWaitingThroughOtherPushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := forge(desired.GitHub, "https://api.github.com")
		r := newRig(t, settings)
		r.content = strings.Repeat("1", 40)
		waits := func(revision string) {
			r.set(func(st *status.Status, _ *verified.View) {
				st.Sync.Pending = []status.Pending{{
					Deployment: "shop", Revision: revision, Reason: "0 of 1 approvals; waiting for bob",
				}}
			})
		}
		stop := r.lead()
		waits(revisionA)
		r.wantStatuses("awaits", "pending jaco/prod/shop aa needs approval: 0 of 1 approvals; waiting for bob")
		waits(revisionB)
		r.wantStatuses("another push")
		stop()
		stop = r.lead()
		r.wantStatuses("another leader")
		waits(revisionC)
		r.wantStatuses("another push, another leader")
		r.set(func(_ *status.Status, view *verified.View) { view.Cluster.Notifications = channels(slack("ops")) })
		r.want("a channel", "*awaiting-approval* [prod] deployment shop at cc")
		waits(revisionA)
		r.want("another push to a channel")
		r.mu.Lock()
		r.content = strings.Repeat("2", 40)
		r.mu.Unlock()
		waits(revisionB)
		r.want("another content", "*awaiting-approval* [prod] deployment shop at bb")
		r.set(func(_ *status.Status, view *verified.View) { view.Cluster.Notifications = settings })
		r.wantStatuses("and at the forge", "error jaco/prod/shop aa superseded by a later commit before it was deployed", "pending jaco/prod/shop bb needs approval: 0 of 1 approvals; waiting for bob")
		stop()
	})
}

// TestApprovedAfterOtherPushes checks that a change's status stays on the commit that introduced
// it, even if another push precedes the approval or the leader changes.
func TestApprovedAfterOtherPushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, forge(desired.GitHub, "https://api.github.com"))
		r.content = strings.Repeat("1", 40)
		stop := r.lead()
		waits := func(revision string) {
			r.set(func(st *status.Status, _ *verified.View) {
				st.Sync.Pending = []status.Pending{{
					Deployment: "shop", Revision: revision, Reason: "0 of 1 approvals; waiting for bob",
				}}
			})
		}
		waits(revisionA)
		r.wantStatuses("awaits", "pending jaco/prod/shop aa needs approval: 0 of 1 approvals; waiting for bob")
		waits(revisionB)
		r.wantStatuses("another push")
		r.set(func(st *status.Status, _ *verified.View) { st.Sync.Pending = nil })
		r.deployment(shop("", revisionB, status.HealthProgressing, ""))
		r.wantStatuses("approved", "pending jaco/prod/shop aa deploying")
		stop()
		stop = r.lead()
		r.deployment(shop(revisionB, revisionB, status.HealthHealthy, ""))
		r.wantStatuses("converged", "success jaco/prod/shop aa deployed and healthy")
		r.mu.Lock()
		r.content = strings.Repeat("2", 40)
		r.mu.Unlock()
		r.deployment(shop(revisionB, revisionC, status.HealthProgressing, ""))
		r.wantStatuses("the next one", "pending jaco/prod/shop cc deploying")
		stop()
	})
}

// TestForges checks that the request to each forge matches that forge's API documentation.
func TestForges(t *testing.T) {
	for _, test := range []struct {
		kind    desired.Forge
		api     string
		url     string
		header  map[string]string
		failure string
	}{
		{desired.GitHub, "https://api.github.com", "https://api.github.com/repos/acme/fleet/statuses/" + revisionA,
			map[string]string{"Authorization": "Bearer S3CRET-token", "Accept": "application/vnd.github+json", "X-Github-Api-Version": ""}, "failure"},
		{desired.GitLab, "https://gitlab.com/api/v4", "https://gitlab.com/api/v4/projects/acme%2Ffleet/statuses/" + revisionA,
			map[string]string{"Private-Token": "S3CRET-token"}, "failed"},
		{desired.Gitea, "https://git.example.com/api/v1", "https://git.example.com/api/v1/repos/acme/fleet/statuses/" + revisionA,
			map[string]string{"Authorization": "token S3CRET-token"}, "failure"},
		{desired.Forgejo, "https://codeberg.org/api/v1", "https://codeberg.org/api/v1/repos/acme/fleet/statuses/" + revisionA,
			map[string]string{"Authorization": "token S3CRET-token"}, "failure"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, forge(test.kind, test.api))
			r.deployment(shop(revisionA, revisionA, status.HealthDegraded, strings.Repeat("ä", 200)))
			stop := r.lead()
			defer stop()
			calls := r.took()
			if len(calls) != 1 {
				t.Fatalf("%s: %d calls\n%s", test.kind, len(calls), r.logged)
			}
			c := calls[0]
			if c.method != http.MethodPost || c.url != test.url || c.header.Get("Content-Type") != "application/json" {
				t.Errorf("%s: %s %s %v", test.kind, c.method, c.url, c.header)
			}
			for name, want := range test.header {
				if got := c.header.Get(name); got != want {
					t.Errorf("%s: %s is %q, want %q", test.kind, name, got, want)
				}
			}
			fields := c.fields(t)
			description, _ := fields["description"].(string)
			if len(description) > 140 || !utf8.ValidString(description) || !strings.HasPrefix(description, "degraded: ä") {
				t.Errorf("%s: description %q", test.kind, description)
			}
			delete(fields, "description")
			want := map[string]any{"state": test.failure, "context": "jaco/prod/shop", "target_url": "https://status.example.com"}
			if test.kind == desired.GitLab {
				want["ref"] = "main"
			}
			if diff := cmp.Diff(want, fields); diff != "" {
				t.Errorf("%s: fields (-want +got):\n%s", test.kind, diff)
			}
		})
	}
}

// TestGitLabDuplicateStatus checks that GitLab's rejection of an unchanged state counts as success,
// and that the same response from another forge is a failure.
func TestGitLabDuplicateStatus(t *testing.T) {
	for kind, failures := range map[desired.Forge]int{desired.GitLab: 0, desired.Gitea: 1} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, forge(kind, "https://git.example.com/api"))
			r.answer = func(recorded) *http.Response {
				return respond(http.StatusBadRequest, `{"message":"Cannot transition status via :enqueue from :pending (Reason(s): Status cannot transition via \"enqueue\")"}`)
			}
			r.deployment(shop("", revisionA, status.HealthProgressing, ""))
			stop := r.lead()
			defer stop()
			r.took()
			if n := r.events(cluster.EventNotNotified); len(n) != failures {
				t.Errorf("%s: events %q", kind, n)
			}
		})
	}
}

// TestMissingSecret checks that a missing secret causes an audit event, and that delivery resumes
// without a restart once the secret exists.
func TestMissingSecret(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, forge(desired.GitHub, "https://api.github.com"))
		delete(r.secrets, "token")
		r.deployment(shop("", revisionA, status.HealthProgressing, ""))
		stop := r.lead()
		defer stop()
		r.wantStatuses("without a token")
		if n := r.events(cluster.EventNotNotified); len(n) != 1 || !strings.Contains(n[0], "read secret token: no secret token") {
			t.Errorf("events %q", n)
		}
		r.mu.Lock()
		r.secrets["token"] = "x"
		r.mu.Unlock()
		after(maxRetryDelay)
		r.wantStatuses("with one", "pending jaco/prod/shop aa deploying")
	})
}

// TestRefusedToken checks the advice that is added when a forge rejects the token.
func TestRefusedToken(t *testing.T) {
	for name, test := range map[string]struct {
		kind desired.Forge
		code int
		body string
		want string // "" means no advice
	}{
		"GitLab":              {desired.GitLab, http.StatusForbidden, `{"message":"403 Forbidden"}`, "needs the api scope and the Developer role in acme/fleet; for a protected branch, it needs a role that may push or merge"},
		"GitLab, scope":       {desired.GitLab, http.StatusForbidden, `{"error":"insufficient_scope"}`, "needs the api scope"},
		"GitLab, project":     {desired.GitLab, http.StatusNotFound, `{"message":"404 Project Not Found"}`, "has no access to acme/fleet"},
		"GitLab, commit":      {desired.GitLab, http.StatusNotFound, `{"message":"404 Commit Not Found"}`, ""},
		"GitHub":              {desired.GitHub, http.StatusForbidden, `{"message":"Resource not accessible by personal access token"}`, "needs write permission for commit statuses in acme/fleet"},
		"GitHub, too many":    {desired.GitHub, http.StatusForbidden, `{"message":"You have exceeded a secondary rate limit"}`, ""},
		"Forgejo":             {desired.Forgejo, http.StatusForbidden, `{"message":"token does not have at least one of required scope(s)"}`, "needs the write:repository scope"},
		"any, expired":        {desired.GitLab, http.StatusUnauthorized, `{"message":"401 Unauthorized"}`, "is wrong, revoked or expired"},
		"any, the host fails": {desired.GitLab, http.StatusBadGateway, "", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, forge(test.kind, "https://git.example.com/api"))
			r.answer = func(recorded) *http.Response { return respond(test.code, test.body) }
			r.deployment(shop("", revisionA, status.HealthProgressing, ""))
			stop := r.lead()
			defer stop()
			after(maxRetryDelay)
			events := r.events(cluster.EventNotNotified)
			if len(events) != 1 || !strings.Contains(events[0], test.want) || (test.want == "") == strings.Contains(events[0], "notifications.statuses") {
				t.Errorf("%s: events %q, want %q", name, events, test.want)
			}
			if test.want != "" && !strings.Contains(r.logged.String(), test.want) {
				t.Errorf("%s: the log does not say it:\n%s", name, r.logged)
			}
		})
	}
}
