package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// TestStoredKeys pins the subject and value of every kind of fact, as released versions stored
// them in the audit log. If one changes, an upgrade sends that notification again.
func TestStoredKeys(t *testing.T) {
	const text = "any sentence"
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	in := input{
		status: &status.Status{
			Sync: status.Sync{
				Head: "h", Refused: []status.Refusal{{Head: "h", Revision: "r", Code: "unsigned", Reason: text}},
				Pending: []status.Pending{{Deployment: "waits", Revision: "p", Reason: text}},
			},
			Deployments: []status.Deployment{
				{Name: "a", Revision: "t", Target: "t", Health: status.HealthHealthy, Sync: status.AxisSuspect, Reason: text},
				{Name: "b", Revision: "t", Target: "t", Health: status.HealthDegraded, Sync: status.AxisPolicyOutdated,
					Reason: text,
					Faults: []status.Fault{
						faultOf(status.FaultOutage, "web"),
						{FaultID: status.FaultID{Kind: status.FaultOutage, Object: "api"}, Partial: true},
						faultOf(status.FaultRelease, ""), faultOf(status.FaultRoutes, "login-failed"),
						faultOf(status.FaultCertificate, "a"),
					}},
				{Name: "c", Target: "t", Health: status.HealthProgressing, Reason: text,
					Services: []status.Service{
						{Name: "web", MissingURLs: &status.MissingURLs{Since: at, Percent: 25, Reason: text}},
					},
					Interventions: []status.Intervention{
						{Action: signing.ActionMaintenance, Tag: "maintenance/c/on/1"},
						{Action: signing.ActionScale, Service: "web", Replicas: 3, Tag: "scale/c/web/3/1"},
					},
					Actions: []status.Action{{Tag: "exec/c/db/1", Reason: text, Review: text}}},
			},
			Nodes: []status.Node{
				{Name: "n1", Availability: "active", Upgrade: &liveness.UpgradeStatus{Version: "v2", GivenUp: true, Reason: text}},
				{Name: "n2", Availability: "active", Upgrade: &liveness.UpgradeStatus{Version: "v2", Failed: true, Reason: text}},
				{Name: "n3", Drain: &status.Drain{Done: true}, Upgrade: &liveness.UpgradeStatus{Version: "v2", Done: true}},
			},
			Certificates: []status.Certificate{
				{Domain: "a", State: status.CertificateFailing, Reason: text}, {Domain: "b", State: status.CertificateExpiring, NotAfter: &at},
				{Domain: "c", State: status.CertificateExpired, NotAfter: &at}, {Domain: "d", State: status.CertificateValid, NotAfter: &at},
				{Domain: "e", State: status.CertificateOwn},
			},
			Jobs: []status.Job{
				{Deployment: "a", Job: "bad", Runs: []status.Run{{Due: &at, EndedAt: &at, Phase: cluster.Failed, Reason: text}}},
				{Deployment: "a", Job: "good", Runs: []status.Run{{Due: &at, EndedAt: &at, Phase: cluster.Complete}}},
			},
			Backups: []status.Backup{
				{Deployment: "a", Volume: "bad", State: status.BackupFailed, Reason: text}, {Deployment: "a", Volume: "good", State: status.BackupOK},
				{Deployment: "a", Volume: "odd", State: status.BackupOK, Warnings: []cluster.BackupWarning{{Kind: "files-changed", Message: text}}},
			},
			Volumes: []status.Volume{{Deployment: "a", Name: "data", State: cluster.VolumeSuperseded, RestoredFrom: &at}},
		},
		view:  &verified.View{Deployments: map[string]*verified.Accepted{"c": {Invalid: &verified.Invalid{Revision: signing.Hash{1}, Reason: text}}}},
		nodes: []cluster.Node{{Name: "n4", State: cluster.NodeDown, Since: at, Reason: text}, {Name: "n5", State: cluster.NodeReady, Cause: cluster.NodeDiskLow}},
		open:  openFaults{"b": {{Kind: status.FaultReplicas, Object: "db"}: faultOpen}},
		gap:   Gap{From: at},
		drift: []cluster.RecordedEvent{{Number: 7}},
	}
	setOutcomes(in.status)
	facts := append(channelFacts(in), forgeFacts(in)...)
	facts = append(facts, *replacedStatus("status/waits/p", "pending approval p"))
	approved := fact{subject: "status/waits/q", value: "success", content: "p", status: commitStatus{revision: "q"}}
	facts = append(facts, newTracker(deliveries{"status/waits/p": {value: "pending approval p"}}).keepOnPendingCommit(approved))
	var got []string
	for _, f := range facts {
		if !f.keepLast {
			got = append(got, f.subject+" "+f.value)
		}
	}
	if diff := cmp.Diff(strings.Split(storedKeys, "\n"), got); diff != "" {
		t.Errorf("stored keys (-want +got):\n%s", diff)
	}
}

const storedKeys = `backup/a/bad failed
backup/a/good ok
backup/a/odd warning files-changed
certificate/a failing
certificate/b expiring 2026-03-01T12:00:00Z
certificate/c expired 2026-03-01T12:00:00Z
certificate/d valid
certificate/e own
deployment/a converged t
disk/n5 disk-low
drain/n1 active
drain/n2 active
drain/n3 drained
drift 7
failover/a/data restored 2026-03-01T12:00:00Z
fault/b/certificate/a open
fault/b/outage/api partial t
fault/b/outage/web open t
fault/b/release/ open t
fault/b/replicas/db ended
fault/b/routes/login-failed open
invalid/c invalid 0100000000000000000000000000000000000000
job/a/bad failed 2026-03-01T12:00:00Z
job/a/good Complete
leader absent 2026-03-01T12:00:00Z
maintenance/a off
maintenance/b off
maintenance/c maintenance/c/on/1
missing-urls/c/web 25% since 2026-03-01T12:00:00Z
node/n4 down 2026-03-01T12:00:00Z
node/n5 ready
pending/waits awaiting p
policy/a Suspect t
policy/b PolicyOutdated t
reminder/c/ maintenance/c/on/1
repository refused unsigned h
request/exec/c/db/1 awaiting
scale/a off
scale/b off
scale/c scale/c/web/3/1
upgrade/n1 given-up v2
upgrade/n2 failed v2
upgrade/n3 done
status//r failure unsigned
status/a/t success
status/b/t failure degraded outage
status/c/0100000000000000000000000000000000000000 failure invalid
status/c/t pending
status/waits/p pending approval p
status/waits/p replaced
status/waits/p success for q`
