package notify

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// TestLifeOfADeployment checks the notifications over the life of a deployment.
func TestLifeOfADeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.deployment(shop("", revisionA, status.HealthMissing, "nothing of it runs yet"))
		stop := r.lead()
		r.want("before anything runs")
		r.deployment(shop("", revisionA, status.HealthProgressing, "1 of 3 healthy"))
		r.want("on its way")
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.want("first converged", "*converged* [prod] deployment shop at aa0000000000 is fully deployed and healthy")
		r.deployment(shop(revisionA, revisionA, status.HealthProgressing, "2 of 3 healthy"))
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.want("the same again")
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "web: slot 1 on n2 failed"))
		after(degradedDelay - time.Second)
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.want("degraded for a moment")
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "web: slot 1 on n2 failed"))
		r.want("degraded", "*degraded* [prod] deployment shop at aa0000000000 is degraded: web: slot 1 on n2 failed")
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "web: slot 2 on n2 failed"))
		r.want("degraded for another reason")
		r.deployment(shop(revisionA, revisionA, status.HealthMissing, "no node"))
		r.want("worse")
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.want("healthy again", "*converged* [prod] deployment shop at aa")
		r.deployment(shop(revisionA, revisionB, status.HealthProgressing, ""))
		r.deployment(shop(revisionB, revisionB, status.HealthHealthy, ""))
		r.want("the next revision", "*converged* [prod] deployment shop at bb")
		stop()
	})
}

// TestCertificates checks that certificate problems are reported, and that issuance and renewal are
// reported only after a problem.
func TestCertificates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		stop := r.lead()
		defer stop()
		until := time.Date(2026, 6, 1, 8, 0, 0, 0, time.UTC)
		say := func(state, reason string) {
			c := status.Certificate{Domain: "shop.example.com", State: state, Reason: reason}
			if state != status.CertificateFailing && state != status.CertificatePending {
				at := until
				c.NotAfter = &at
			}
			r.set(func(st *status.Status, _ *verified.View) { st.Certificates = []status.Certificate{c} })
		}
		say(status.CertificatePending, "")
		say(status.CertificateValid, "")
		r.want("the first one")
		until = until.AddDate(0, 3, 0)
		say(status.CertificateValid, "")
		r.want("a renewal")
		say(status.CertificateExpiring, "no such host")
		r.want("not renewed", "*certificate* [prod] the certificate for shop.example.com expires at 2026-09-01T08:00:00Z: no such host")
		say(status.CertificateExpired, "no such host")
		r.want("expired", "*certificate* [prod] the certificate for shop.example.com expired at 2026-09-01T08:00:00Z: no such host")
		until = until.AddDate(0, 3, 0)
		say(status.CertificateValid, "")
		r.want("renewed after all", "*certificate* [prod] shop.example.com now has a certificate that is valid until 2026-12-01T08:00:00Z")
		say(status.CertificateFailing, "it leads elsewhere")
		after(certificateDelay - 15*time.Second) // each call of want advances the clock by 10 s
		r.want("none for a moment")
		r.want("none for long", "*certificate* [prod] cannot obtain a certificate for shop.example.com: it leads elsewhere")
	})
}

// TestDrained checks the notifications that a node is drained and that it is active again.
func TestDrained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		stop := r.lead()
		defer func() { stop() }()
		say := func(availability desired.NodeAvailability, drain *status.Drain) {
			r.set(func(st *status.Status, _ *verified.View) {
				st.Nodes = []status.Node{{Name: "n1", Availability: string(availability), Drain: drain}}
			})
		}
		say(desired.NodeActive, nil)
		r.want("nothing yet")
		say(desired.NodeDrain, &status.Drain{Moving: 2})
		r.want("it moves")
		say(desired.NodeDrain, &status.Drain{Done: true, Stays: []status.StayingReplica{{Replica: "shop/db.1"}}})
		r.want("drained", "*drained* [prod] node n1 is drained and can be stopped or rebooted; replicas that cannot move are still running on it: shop/db.1")
		say(desired.NodeDrain, nil)
		r.want("it is rebooted")
		stop()
		stop = r.lead()
		say(desired.NodeDrain, &status.Drain{Done: true})
		r.want("it is back, and another node leads")
		say(desired.NodeActive, nil)
		r.want("active again", "*drained* [prod] node n1 is active again and accepts replicas")
	})
}

// TestNotices checks that refusals, pending approvals, invalid revisions, down nodes and drift
// are each reported once, with their command if they have one.
func TestNotices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		stop := r.lead()
		defer stop()
		r.set(func(st *status.Status, _ *verified.View) {
			st.Sync = status.Sync{Head: revisionB, Refused: []status.Refusal{
				{Revision: revisionB, Head: revisionB, Code: "unsigned", Reason: "commit bb is not signed", Advice: "git commit --amend -S"},
				{Revision: revisionA, Head: revisionA, Code: "foxtrot-merge"}, // an earlier refusal, already fixed
			}}
		})
		r.want("refused", "*refused* [prod] commit bb0000000000 was refused (unsigned): commit bb is not signed\n```git commit --amend -S```")
		r.set(func(st *status.Status, _ *verified.View) { st.Sync.Accepted = revisionB })
		r.want("accepted after all")
		r.set(func(st *status.Status, _ *verified.View) {
			st.Sync.Head, st.Sync.Refused = revisionC, nil
			st.Sync.Pending = []status.Pending{{
				Deployment: "shop", Revision: revisionC, Reason: "1 of 2 approvals (alice); waiting for bob or carol",
				Command: "git tag -s approve/shop/1",
			}}
		})
		r.want("awaiting", "*awaiting-approval* [prod] deployment shop at cc0000000000 needs approval: 1 of 2 approvals (alice); waiting for bob or carol\n```git tag -s approve/shop/1```")
		r.set(func(st *status.Status, view *verified.View) {
			st.Sync.Pending = nil
			st.Sync.Invalid = &status.Invalid{Revision: revisionC, Reason: "cluster.yaml:3: no"}
			st.Deployments = []status.Deployment{shop(revisionA, revisionA, status.HealthProgressing, "")}
			accepted := &verified.Accepted{Name: "shop", Invalid: &verified.Invalid{Reason: "deployments/shop/compose.yaml:7: <no>"}}
			accepted.Invalid.Revision[0] = 0xcc
			view.Deployments = map[string]*verified.Accepted{"shop": accepted}
		})
		r.deployment(status.Deployment{Name: "wiki", Revision: revisionA, Target: revisionA, Sync: status.AxisSuspect, Reason: "approved with a stolen key", Health: status.HealthProgressing})
		r.want("invalid", "*refused* [prod] cluster.yaml at cc0000000000 is invalid, so the last valid version stays in effect: cluster.yaml:3: no",
			"*refused* [prod] deployment shop at cc0000000000 is invalid and was not deployed: deployments/shop/compose.yaml:7: &lt;no&gt;",
			"*awaiting-approval* [prod] deployment wiki at aa0000000000 keeps running, but needs a new approval (Suspect): approved with a stolen key")
		r.apply(&cluster.UpdateNode{Node: node("node-2", cluster.NodeDown)})
		r.want("node down", "*node-down* [prod] node node-2 is down: no heartbeat since 2000-01-01T00:0")
		r.apply(&cluster.UpdateNode{Node: node("node-2", cluster.NodeReady)})
		r.want("node back", "*node-down* [prod] node node-2 is back")
		low := node("node-2", cluster.NodeReady)
		low.Cause, low.Reason = cluster.NodeDiskLow, "the disk is more than 90% full"
		r.apply(&cluster.UpdateNode{Node: low})
		r.want("a disk that may have been freed")
		after(diskRecoveryDelay)
		r.want("disk low", "*degraded* [prod] node node-2: the disk is more than 90% full")
		r.apply(&cluster.UpdateNode{Node: node("node-2", cluster.NodeDown)})
		r.want("node down again", "*node-down* [prod] node node-2 is down")
		drift := cluster.Event{Type: cluster.EventDriftCorrected, Deployment: "shop", Service: "web", Node: "n1", Message: "the container was stopped by hand"}
		r.apply(&cluster.RecordEvents{Events: []cluster.Event{drift, {Type: cluster.EventEngineBack}}})
		r.want("drift", "*drift* [prod] corrected changes that were made outside JACO: shop/web on n1: the container was stopped by hand")
		drift.Message = "it was changed"
		r.apply(&cluster.RecordEvents{Events: []cluster.Event{drift, drift, drift, drift, drift, drift, drift}})
		r.want("much drift", "*drift* [prod] corrected changes that were made outside JACO: "+strings.Repeat("shop/web on n1: it was changed; ", 5)+"and 2 more")
		r.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventEngineLost}}})
		r.want("another event")
	})
}

// TestNewLeaderDoesNotRepeat checks that a new leader does not repeat earlier notifications, and
// that the first leader does not report deployments that were already healthy.
func TestNewLeaderDoesNotRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.deployment(status.Deployment{Name: "blog", Revision: revisionA, Target: revisionA, Health: status.HealthDegraded, Reason: "db: no node"})
		r.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventDriftCorrected, Deployment: "blog"}}})
		stop := r.lead()
		r.want("the first leader: what is wrong", "*degraded* [prod] deployment blog")
		r.deployment(shop(revisionB, revisionB, status.HealthHealthy, ""))
		r.want("the first leader: what is new", "*converged* [prod] deployment shop at bb")
		stop()

		stop = r.lead()
		r.want("the second leader: nothing")
		stop()

		// Changes that happen while there is no leader are reported.
		r.deployment(shop(revisionC, revisionC, status.HealthHealthy, ""))
		r.apply(&cluster.UpdateNode{Node: node("node-2", cluster.NodeDown)})
		stop = r.lead()
		r.want("the third leader", "*converged* [prod] deployment shop at cc", "*node-down* [prod] node node-2")
		r.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventDriftCorrected, Deployment: "blog", Service: "db", Node: "n1", Message: "one"}}})
		r.want("the third leader: drift", "*drift*")
		stop()
		r.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventDriftCorrected, Deployment: "blog", Service: "db", Node: "n1", Message: "two"}}})
		stop = r.lead()
		r.want("the fourth leader: only the later drift", "*drift* [prod] corrected changes that were made outside JACO: blog/db on n1: two")
		stop()
	})
}

// TestSameIDFromTwoLeaders checks that a new leader resends an unrecorded message with the same ID,
// and that a recurring problem gets a new ID.
func TestSameIDFromTwoLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(desired.Channel{Name: "pager", Type: desired.WebhookChannel, URL: "https://pager.example.com", Secret: "signing", Events: desired.NoticeKinds()}))
		id := func(when string) string {
			t.Helper()
			calls := r.took()
			if len(calls) != 1 {
				t.Fatalf("%s: %d calls\n%s", when, len(calls), r.logged)
			}
			return calls[0].header.Get("Webhook-Id")
		}
		stop := r.lead()
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		id("the release")
		stop()
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "x"))
		r.failed = errors.New("not the leader any more")
		stop = r.lead()
		first := id("the first leader")
		stop()
		r.failed = nil
		stop = r.lead()
		if second := id("the second leader"); second != first {
			t.Errorf("ids %s and %s", first, second)
		}
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		if healthy := id("healthy again"); healthy == first {
			t.Error("another message has the same id")
		}
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "x"))
		if again := id("degraded again"); again == first {
			t.Error("a second failure has the id of the first: a receiver would drop it")
		}
		// The IDs must also differ while recording fails.
		r.mu.Lock()
		r.failed = errors.New("not the leader any more")
		r.mu.Unlock()
		ids := map[string]bool{}
		for range 3 {
			r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
			ids[id("healthy")] = true
			r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "x"))
			ids[id("degraded")] = true
		}
		if len(ids) != 6 {
			t.Errorf("6 messages have %d ids", len(ids))
		}
		stop()
	})
}

// TestChannelSubscriptions checks that a channel receives only the kinds that it subscribes to, and
// the end of each problem.
func TestChannelSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops", desired.NoticeDegraded)))
		stop := r.lead()
		defer stop()
		for range 2 {
			r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "x"))
			r.want("degraded", "*degraded*")
			r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
			r.want("healthy", "*recovered*")
		}
	})
}

// TestReceiversFollowClusterYAML checks that a new channel receives the current problems, a changed
// channel receives no duplicates, and a removed channel receives nothing.
func TestReceiversFollowClusterYAML(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "x"))
		stop := r.lead()
		defer stop()
		r.want("nobody")
		settings := func(n *desired.Notifications) {
			r.set(func(_ *status.Status, view *verified.View) { view.Cluster.Notifications = n })
		}
		settings(channels(slack("ops")))
		r.want("added", "*degraded*")
		moved := slack("ops")
		moved.URL += "-new"
		settings(channels(moved))
		r.want("moved")
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		if calls := r.took(); len(calls) != 2 || calls[0].url != moved.URL { // the release, and the end of the fault
			t.Errorf("calls after it moved: %v", calls)
		}
		settings(nil)
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "x"))
		r.want("gone")
	})
}

// TestFailureIsRetried checks that retries back off, that only the newest message of a subject is
// delivered, and that a lasting outage causes only one audit event.
func TestFailureIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops"), slack("other")))
		r.answer = func(c recorded) *http.Response {
			if strings.HasSuffix(c.url, "/ops") {
				return nil
			}
			return respond(http.StatusOK, "")
		}
		stop := r.lead()
		defer stop()
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		after(time.Hour)
		perURL := map[string]int{}
		for _, c := range r.took() {
			perURL[c.url]++
		}
		// The delays are 1, 2, 4 … 256 s, and then 5 minutes each.
		if n := perURL["https://hooks.example.com/ops"]; n < 15 || n > 22 {
			t.Errorf("%d attempts in an hour", n)
		}
		if n := perURL["https://hooks.example.com/other"]; n != 1 {
			t.Errorf("another receiver was told %d times", n)
		}
		r.deployment(shop(revisionA, revisionA, status.HealthDegraded, "x"))
		after(time.Minute)
		r.mu.Lock()
		r.calls, r.answer = nil, func(recorded) *http.Response { return respond(http.StatusOK, "") }
		r.mu.Unlock()
		after(6 * time.Minute)
		r.want("when it is back", "*degraded*") // replaced the queued "converged" message
		if n := r.events(cluster.EventNotNotified); len(n) != 1 || !strings.Contains(n[0], "cannot notify ops of deployment/shop (converged "+revisionA+"): connection refused") {
			t.Errorf("events %q", n)
		}
	})
}

// TestDriftIsNotReplaced checks that a new drift message does not replace an older one in the
// queue.
func TestDriftIsNotReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.answer = func(recorded) *http.Response { return nil }
		stop := r.lead()
		defer stop()
		for _, message := range []string{"one", "two"} {
			r.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventDriftCorrected, Deployment: "shop", Service: "web", Node: "n1", Message: message}}})
			after(20 * time.Second)
		}
		r.mu.Lock()
		r.calls, r.answer = nil, func(recorded) *http.Response { return respond(http.StatusOK, "") }
		r.mu.Unlock()
		after(maxRetryDelay)
		r.want("both", "*drift* [prod] corrected changes that were made outside JACO: shop/web on n1: one", "*drift* [prod] corrected changes that were made outside JACO: shop/web on n1: two")
	})
}

// events returns the messages of all recorded events of the given type.
func (r *rig) events(kind cluster.EventType) (messages []string) {
	r.t.Helper()
	for e, err := range r.state.Read().Events(0, false) {
		if err != nil {
			r.t.Fatal(err)
		}
		if e.Type == kind {
			messages = append(messages, e.Message)
		}
	}
	return messages
}

func TestFinalFailureIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.answer = func(recorded) *http.Response { return respond(http.StatusBadRequest, "invalid_payload") }
		stop := r.lead()
		defer stop()
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		after(time.Hour)
		r.want("once", "*converged*")
		if n := r.events(cluster.EventNotNotified); len(n) != 1 || !strings.Contains(n[0], "permanent failure: the server responded with 400 Bad Request: invalid_payload") {
			t.Errorf("events %q", n)
		}
		r.mu.Lock()
		r.answer = func(recorded) *http.Response { return respond(http.StatusOK, "") }
		r.mu.Unlock()
		r.deployment(shop(revisionB, revisionB, status.HealthHealthy, ""))
		r.want("what comes next", "*converged* [prod] deployment shop at bb")
	})
}

// TestRetryAfter checks that retries honour the Retry-After header, up to one hour.
func TestRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.answer = func(recorded) *http.Response {
			response := respond(http.StatusTooManyRequests, "")
			response.Header.Set("Retry-After", "120")
			return response
		}
		stop := r.lead()
		defer stop()
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		r.want("the first time", "*converged*")
		after(100 * time.Second)
		r.want("too early")
		after(20 * time.Second)
		r.want("then", "*converged*")
	})
	if got := retryDelay(1, &retryError{errors.New("x"), 48 * time.Hour}); got != time.Hour {
		t.Errorf("a receiver may ask for %v", got)
	}
	if got := retryDelay(100, errors.New("x")); got != maxRetryDelay {
		t.Errorf("after many failures: %v", got)
	}
}

// TestQueueIsBounded checks that a blocked receiver's queue drops messages beyond maxQueue instead
// of blocking the notifier.
func TestQueueIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		gate := make(chan struct{})
		r.answer = func(recorded) *http.Response { <-gate; return respond(http.StatusOK, "") }
		stop := r.lead()
		r.set(func(st *status.Status, _ *verified.View) {
			for n := range 2 * maxQueue {
				st.Deployments = append(st.Deployments, status.Deployment{
					Name: fmt.Sprintf("d%04d", n), Revision: revisionA, Target: revisionA, Health: status.HealthDegraded, Reason: "x",
				})
			}
		})
		after(5 * time.Second)
		close(gate)
		if n := len(r.took()); n != maxQueue {
			t.Errorf("%d were told, want %d", n, maxQueue)
		}
		if !strings.Contains(r.logged.String(), "notification queue is full") {
			t.Error("nothing in the log")
		}
		stop()
	})
}

// TestDeliveryEvents checks that a new leader reads back what was delivered. Old logs have only the
// events' messages.
func TestDeliveryEvents(t *testing.T) {
	for _, isOld := range []bool{true, false} {
		r := newRig(t, nil)
		want := deliveries{}
		for _, f := range []fact{
			{subject: "deployment/shop", value: "degraded " + revisionA, notice: notice{Deployment: "shop", Revision: revisionA}},
			{subject: "status/shop/" + revisionA, value: "pending approval", status: commitStatus{revision: revisionA}},
			{subject: driftSubject, value: "17"},
		} {
			event := deliveryEvent("ops", f)
			if isOld {
				event.Notification = cluster.Notification{}
			}
			index := r.apply(&cluster.RecordEvents{Events: []cluster.Event{event}})
			want[f.subject] = delivery{value: f.value, index: index}
		}
		got, err := loadDeliveries(r.state.Read())
		if diff := cmp.Diff(map[string]deliveries{"ops": want}, got, cmp.AllowUnexported(delivery{})); diff != "" || err != nil {
			t.Errorf("old log: %t: error %v (-want +got):\n%s", isOld, err, diff)
		}
	}
}

// TestFailingRequests changes only the status, because the counts are in neither the state nor the view.
func TestFailingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.deployment(shop(revisionA, revisionA, status.HealthHealthy, ""))
		stop := r.lead()
		defer stop()
		r.want("at first")
		report := func(event cluster.EventType, health status.HealthAxis, reason string) {
			r.mu.Lock()
			r.status = &status.Status{Cluster: r.status.Cluster, Deployments: []status.Deployment{shop(revisionA, revisionA, health, reason)}}
			r.mu.Unlock()
			r.apply(&cluster.RecordEvents{Events: []cluster.Event{{Type: event, Deployment: "shop", Service: "web"}}})
		}
		report(cluster.EventRequestsFailing, status.HealthDegraded, "web: 9 of 9 requests failed")
		r.want("failing", "*degraded* [prod] deployment shop at aa0000000000 is degraded: web: 9 of 9 requests failed")
		report(cluster.EventRequestsFailing, status.HealthDegraded, "web: 20 of 20 requests failed")
		r.want("still failing")
		report(cluster.EventRequestsRecovered, status.HealthHealthy, "")
		r.want("recovered", "*converged* [prod] deployment shop at aa")
	})
}

// TestExpiryIsAnnouncedInAnIdleCluster changes only the status when the notice period begins.
func TestExpiryIsAnnouncedInAnIdleCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		key := status.Expiry{Kind: status.ExpiryKey, Name: "alice", ID: "ABCD", At: time.Now().Add(status.ExpiryNotice + 24*time.Hour)}
		r.set(func(st *status.Status, _ *verified.View) { st.Expiries = []status.Expiry{key} })
		stop := r.lead()
		defer stop()
		r.want("a day before the notice")
		key.Warning = "the key expires"
		r.mu.Lock()
		r.status = &status.Status{Cluster: r.status.Cluster, Expiries: []status.Expiry{key}}
		r.mu.Unlock()
		after(24 * time.Hour)
		r.want("the notice", "*expiring* [prod] the key expires")
		r.apply(&cluster.UpdateNode{Node: node("node-2", cluster.NodeReady)})
		r.want("another change")
	})
}
