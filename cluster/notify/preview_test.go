package notify

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// addEnvironments gives shop production, staging and the preview pr1. The environment "new" has no approved revision.
func addEnvironments(st *status.Status, view *verified.View) {
	view.Environments = []string{"prod", "staging", "pr1", "new"}
	st.Cluster.Environments = view.Environments
	view.Deployments["shop--staging"] = &verified.Accepted{Desired: &desired.Deployment{Environment: "staging"}}
	view.Deployments["shop--pr1"] = &verified.Accepted{Desired: &desired.Deployment{Environment: "pr1", Preview: &desired.Preview{ID: "7-1"}}}
}

func waitingIn(revision string, deployments ...string) func(*status.Status, *verified.View) {
	return func(st *status.Status, _ *verified.View) {
		st.Sync.Pending = nil
		for _, name := range deployments {
			st.Sync.Pending = append(st.Sync.Pending, status.Pending{
				Deployment: name, Revision: revision, Reason: "0 of 1 approvals", Review: "review " + name,
			})
		}
	}
}

func TestPreviewsSendNothing(t *testing.T) {
	const messages, statuses = 6, 2
	for name, want := range map[string]int{"shop--staging": messages + statuses, "shop--pr1": 0} {
		synctest.Test(t, func(t *testing.T) {
			settings := forge(desired.GitHub, "https://api.github.com")
			settings.Channels = []desired.Channel{slack("ops")}
			r := newRig(t, settings)
			r.set(addEnvironments)
			defer r.lead()()
			r.set(waitingIn(revisionB, name))
			r.set(func(st *status.Status, _ *verified.View) {
				now := time.Now()
				st.Deployments = []status.Deployment{{
					Name: name, Revision: revisionA, Target: revisionA, Sync: status.AxisPolicyOutdated, Health: status.HealthDegraded, FailingRequests: true,
				}}
				st.Jobs = []status.Job{{Deployment: name, Job: "mail", Runs: []status.Run{{Due: &now, EndedAt: &now, Phase: cluster.Failed}}}}
				st.Routes = []status.Route{{Deployment: name, Domain: "a.test"}}
				st.Certificates = []status.Certificate{{Domain: "a.test", State: status.CertificateFailing}}
			})
			r.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventDriftCorrected, Deployment: name}}})
			after(2 * certificateDelay)
			if got := r.texts(r.took()); len(got) != want {
				t.Errorf("%s sent %q, want %d requests", name, got, want)
			}
		})
	}
}

func TestWaitingCommitSilencesOnlyNewEnvironments(t *testing.T) {
	for name, want := range map[string][]string{
		"shop--new":        nil,
		"blog":             {"*awaiting-approval*"},
		"shop--staging":    {"*awaiting-approval*"},
		"invalid--staging": {"*awaiting-approval*"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, channels(slack("ops")))
			r.declaresPreview = func(_ context.Context, _, revision string) (bool, error) { return revision == revisionB, nil }
			r.set(addEnvironments)
			r.set(func(_ *status.Status, view *verified.View) {
				view.Deployments["invalid--staging"] = &verified.Accepted{Invalid: &verified.Invalid{Revision: signing.Hash{1}}}
			})
			r.set(waitingIn(revisionB, name))
			defer r.lead()()
			r.want(name, want...)
		})
	}
}

func TestNewEnvironmentWaitsForThePollingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		settings := forge(desired.GitHub, "https://api.github.com")
		settings.Channels = []desired.Channel{slack("ops")}
		r := newRig(t, settings)
		var isUp atomic.Bool
		var answers atomic.Int32
		r.declaresPreview = func(_ context.Context, name, _ string) (bool, error) {
			if !isUp.Load() {
				return false, errors.New("connection refused")
			}
			answers.Add(1)
			return name == "blog--pr1", nil
		}
		wantMessageAndStatus := func(name string) {
			t.Helper()
			after(5 * fullInterval)
			if got := r.took(); len(got) != 2 || !strings.Contains(got[0].body, name) || !strings.Contains(got[1].body, name) {
				t.Errorf("sent %v, want two requests about %s", got, name)
			}
		}
		r.set(addEnvironments)
		stop := r.lead()
		r.set(waitingIn(revisionA, "blog--new", "blog--pr1", "shop--staging"))
		wantMessageAndStatus("shop@staging")
		isUp.Store(true)
		wantMessageAndStatus("blog@new")
		if answers.Load() != 2 {
			t.Errorf("the polling node answered %d requests, want one for each new environment", answers.Load())
		}
		stop()

		isUp.Store(false)
		defer r.lead()()
		r.want("the next leader cannot reach the polling node")
	})
}

func TestOneMessageForAChangeInAllEnvironments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.set(addEnvironments)
		stop := r.lead()
		r.set(waitingIn(revisionA, "shop", "shop--pr1", "shop--staging"))
		want := "shop@prod at aa0000000000 needs approval: 0 of 1 approvals\nIt also waits in shop@staging: 0 of 1 approvals\n```jaco audit review --sign```"
		if got := r.texts(r.took()); len(got) != 1 || !strings.HasSuffix(got[0], want) {
			t.Errorf("sent %q", got)
		}
		stop()
		defer r.lead()()
		r.want("the next leader")
		r.set(waitingIn(revisionA, "shop--staging"))
		r.want("production is approved")
		r.set(waitingIn(revisionB, "shop--pr1", "shop--staging"))
		r.want("another change", "*awaiting-approval*")
	})
}
