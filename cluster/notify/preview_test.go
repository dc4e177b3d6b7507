package notify

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig/bubble"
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
			st.Sync.Pending = append(st.Sync.Pending, status.Pending{Deployment: name, Revision: revision, Need: 1, Review: "review " + name})
		}
	}
}

// commitOverlay sets r.source to a repository whose only file is an environment's jaco.yaml, and returns the commit.
func (r *rig) commitOverlay(environment, text string) signing.Hash {
	objects := signing.Objects{}
	r.source = objects.Over(nil)
	add := func(kind signing.ObjectType, data string) signing.Hash {
		object := signing.Object{Type: kind, Data: []byte(data)}
		id, _ := signing.HashObject(object)
		objects[id] = object
		return id
	}
	id := add(signing.BlobObject, text)
	for _, entry := range slices.Backward([]string{"40000 deployments", "40000 shop", "40000 env", "40000 " + environment, "100644 jaco.yaml"}) {
		id = add(signing.TreeObject, entry+"\x00"+string(id[:]))
	}
	return add(signing.CommitObject, fmt.Sprintf("tree %s\nauthor a <a@b> 1 +0000\ncommitter a <a@b> 1 +0000\n\nAdd\n", id))
}

func TestPreviewsSendNothing(t *testing.T) {
	const messages, statuses = 6, 2
	for name, want := range map[string]int{"shop--staging": messages + statuses, "shop--pr1": 0} {
		bubble.Test(t, func(t *testing.T) {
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

func TestUnapprovedPreviewSendsNothing(t *testing.T) {
	for _, test := range []struct {
		environment, overlay string
		want                 []string
	}{
		{"new", "preview: true\n", nil},
		{"new", "routes: []\n", []string{"*awaiting-approval*"}},
		{"staging", "preview: true\n", []string{"*awaiting-approval*"}},
	} {
		bubble.Test(t, func(t *testing.T) {
			r := newRig(t, channels(slack("ops")))
			r.set(addEnvironments)
			r.set(waitingIn(r.commitOverlay(test.environment, test.overlay).String(), "shop--"+test.environment))
			defer r.lead()()
			r.want(test.environment+" with "+test.overlay, test.want...)
		})
	}
}

func TestOneMessageForAChangeInAllEnvironments(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.set(addEnvironments)
		stop := r.lead()
		r.set(waitingIn(revisionA, "shop", "shop--pr1", "shop--staging"))
		want := "shop@prod at aa0000000000 needs approval: 0 of 1 approvals\nIt also waits in shop@staging: 0 of 1 approvals\n```jaco audit review shop --sign```"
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
