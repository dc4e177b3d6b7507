package notify

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/traffic"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/outcomes"
)

// pager is a channel that subscribes only to degraded, in a cluster with the real scheduler, status and
// traffic.Monitor.
type pager struct {
	night    *outcomes.Night
	tracker  *tracker
	recorded deliveries // as in the audit log
	sent     []fact
}

// wait evaluates the status after each sample, and returns the messages about the outage.
func (p *pager) wait(period time.Duration) (outage []fact) {
	for range period / traffic.SampleInterval {
		now := p.night.Tick()
		in := input{status: p.night.Status(), view: p.night.View(), open: p.tracker.open}
		facts := markUnsubscribed(channelFacts(in), []desired.NoticeKind{desired.NoticeDegraded})
		send, _ := p.tracker.selectNew(facts, nil, now)
		for _, f := range send {
			p.recorded[f.subject] = delivery{value: f.value}
			if f.fault.Kind == status.FaultOutage {
				outage = append(outage, f)
			}
		}
		p.sent = append(p.sent, send...)
	}
	return outage
}

func (p *pager) elect() {
	p.night.Elect()
	p.tracker = newTracker(p.recorded)
}

func TestEachOutageSendsOneAlarmAndOneRecovery(t *testing.T) {
	outcomes.RunNights(t, func(t *testing.T, n *outcomes.Night) {
		p := &pager{night: n, tracker: newTracker(nil), recorded: deliveries{}}
		p.wait(time.Minute)
		standing := slices.IndexFunc(p.sent, func(f fact) bool { return f.fault.Kind != "" })
		if n.Standing != "" && (standing < 0 || p.sent[standing].fault.Kind != n.Standing) {
			t.Fatalf("the standing fault has no alarm: %+v", p.sent)
		}
		before := len(p.sent)

		n.Begin()
		alarms := p.wait(n.Outage.Within)
		if len(alarms) != 1 {
			t.Fatalf("the outage sent %d messages within %s: %+v", len(alarms), n.Outage.Within, alarms)
		}
		alarm := alarms[0].notice
		isUseful := strings.Contains(alarm.Text, n.Outage.Evidence) && strings.HasPrefix(alarm.Command, "jaco ")
		if alarm.Kind != desired.NoticeDegraded || !isUseful || strings.Contains(alarm.message(), "/private") {
			t.Errorf("the alarm is %+v, want %q, a command and no path", alarm, n.Outage.Evidence)
		}
		if d := n.Status().Deployments[0]; d.IsHealthy() || !strings.Contains(d.Reason, n.Outage.Evidence) {
			t.Errorf("the status hides the outage: %s: %s", d.Health, d.Reason)
		}
		p.elect()
		if again := p.wait(10 * time.Minute); len(again) > 0 {
			t.Errorf("while the outage lasts, the next leader sent %+v", again)
		}
		isAboutStanding := func(f fact) bool { return standing >= 0 && f.subject == p.sent[standing].subject }
		if i := slices.IndexFunc(p.sent[before:], isAboutStanding); i >= 0 {
			t.Errorf("the outage caused a message about the standing fault: %s", p.sent[before+i].notice.Text)
		}

		n.End()
		recoveries := p.wait(20 * time.Second)
		p.elect()
		recoveries = append(recoveries, p.wait(5*time.Minute)...)
		p.elect()
		recoveries = append(recoveries, p.wait(time.Minute)...)
		if len(recoveries) != 1 || recoveries[0].notice.Kind != noticeRecovered {
			t.Errorf("the end of the outage sent %+v", recoveries)
		}
	})
}

// withFaults returns a deployed shop that has the given faults.
func withFaults(faults ...status.Fault) status.Deployment {
	d := shop(revisionA, revisionA, status.HealthHealthy, "")
	if d.Faults = faults; len(faults) > 0 {
		d.Health = status.HealthDegraded
	}
	return d
}

func faultOf(kind status.FaultKind, object string) status.Fault {
	return status.Fault{FaultID: status.FaultID{Kind: kind, Object: object}, Reason: object + " is broken"}
}

func TestNoFaultHidesAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops", desired.NoticeDegraded)))
		r.deployment(withFaults())
		defer r.lead()()
		const alarm, recovery = "*degraded* [prod] deployment shop at aa0000000000 is degraded",
			"*recovered* [prod] deployment shop"
		worker, db, web := faultOf(status.FaultReplicas, "worker"), faultOf(status.FaultReplicas, "db"),
			faultOf(status.FaultOutage, "web")
		r.deployment(withFaults(worker))
		r.want("the first fault", alarm+": worker is broken")
		r.deployment(withFaults(db, worker))
		r.want("the second fault", alarm+": db is broken")

		web.Partial = true
		r.deployment(withFaults(web, db, worker))
		r.want("a partial outage", alarm+", and some clients are not served: web is broken")
		web.Partial = false
		r.deployment(withFaults(web, db, worker))
		r.want("a full outage", alarm+", and clients are not served: web is broken")

		starting := withFaults(web, worker)
		starting.Unsettled = []status.FaultID{db.FaultID}
		r.deployment(starting)
		r.want("a replacement starts")
		r.deployment(withFaults(worker))
		r.want("it is healthy", recovery+" at aa0000000000: the fault of the replicas of db has ended, "+
			"but another fault remains: the fault of the replicas of worker")
		r.deployment(withFaults(web, worker))
		after(recoveryDelay)
		r.want("the outage returns at once")

		r.set(func(st *status.Status, _ *verified.View) { st.Deployments = nil })
		r.want("the deployment is removed", recovery+" was removed, so the outage of web",
			recovery+" was removed, so the fault of")
	})
}

// Receivers of released versions end an alarm at the next "converged".
func TestRecoveryIsConvergedForItsSubscribers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops")))
		r.deployment(withFaults())
		defer r.lead()()
		r.deployment(withFaults(faultOf(status.FaultOutage, "web")))
		r.want("the outage", "*degraded*")
		r.deployment(withFaults())
		after(recoveryDelay)
		r.want("its end", "*converged* [prod] deployment shop at aa0000000000: the outage of web has ended")
	})
}

func TestQuietOutageIsNotCalledOver(t *testing.T) {
	d := withFaults()
	d.Services = []status.Service{{Name: "web", LastFailure: new(time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC))}}
	f := recoveryFact(&d, status.FaultID{Kind: status.FaultOutage, Object: "web"})
	if f.isConverged || !strings.Contains(f.notice.Text, "requests failed until 2026-03-01 03:00:00 UTC") {
		t.Errorf("the message is %+v", f)
	}
}

func TestFaultsAreEventsWithoutChannels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil)
		r.deployment(withFaults(faultOf(status.FaultReplicas, "web")))
		for range 2 {
			stop := r.lead()
			after(time.Minute)
			stop()
		}
		defer r.lead()()
		r.deployment(withFaults())
		after(time.Minute)
		var got []string
		for e := range r.state.Read().Events(0, false) {
			got = append(got, string(e.Type)+": "+e.Message)
		}
		want := []string{
			"fault: deployment shop at aa0000000000 is degraded: web is broken",
			"fault-ended: deployment shop at aa0000000000: the fault of the replicas of web has ended",
		}
		if !slices.Equal(got, want) {
			t.Errorf("events = %q, want %q", got, want)
		}
	})
}

func TestGapIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, channels(slack("ops", desired.NoticeDegraded)))
		r.gap = Gap{From: time.Now().Add(-95 * time.Second), Until: time.Now()}
		defer r.lead()()
		r.want("the first evaluation", "*degraded* [prod] the cluster was down or had no leader for about 1m35s, "+
			"from 1999-12-31 23:58:25 UTC")
		r.set(func(_ *status.Status, view *verified.View) {
			view.Cluster.Notifications = channels(slack("new"), slack("ops", desired.NoticeDegraded))
		})
		r.want("a channel is added")
	})
}

func TestForgottenVersionOffersThePatch(t *testing.T) {
	p := status.Pending{Deployment: signing.TrustUnit, Revision: revisionA, Invalid: true, Patchable: true,
		Command: "git checkout"}
	facts := channelFacts(input{status: &status.Status{Sync: status.Sync{Pending: []status.Pending{p}}}})
	if len(facts) != 1 || !strings.Contains(facts[0].notice.Command, "--patch") {
		t.Errorf("facts = %+v", facts)
	}
}

func TestOutageIsSentAgainOnlyForANewerRelease(t *testing.T) {
	outage := status.Fault{FaultID: status.FaultID{Kind: status.FaultOutage, Object: "web"}}
	before := shop(revisionA, revisionA, status.HealthDegraded, "")
	sent := alarmFact(&before, outage, "").value
	after := shop(revisionB, revisionB, status.HealthDegraded, "")
	for release, wantAgain := range map[string]bool{"": false, before.Target: false, after.Target: true} {
		outage.Release = release
		if again := alarmFact(&after, outage, sent).value != sent; again != wantAgain {
			t.Errorf("an outage after the release %q is sent again: %t", release, again)
		}
	}
}
