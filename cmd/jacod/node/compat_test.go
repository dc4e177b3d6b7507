package node

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/scheduler"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// unpackData unpacks the archive of the first release.
func unpackData(t *testing.T) (dir string) {
	t.Helper()
	return unpackRelease(t, "813dd17")
}

// unpackRelease unpacks the data directory of a released commit; see testdata/README.md.
func unpackRelease(t *testing.T, commit string) (dir string) {
	t.Helper()
	file, err := os.Open(filepath.Join("testdata", "data-"+commit+".tar.gz"))
	check(t, err)
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	check(t, err)
	dir = t.TempDir()
	for archive := tar.NewReader(unzipped); ; {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		check(t, err)
		path := filepath.Join(dir, filepath.FromSlash(header.Name))
		if header.Typeflag == tar.TypeDir {
			check(t, os.MkdirAll(path, header.FileInfo().Mode().Perm()|0o700))
			continue
		}
		data, err := io.ReadAll(archive)
		check(t, err)
		check(t, os.WriteFile(path, data, header.FileInfo().Mode().Perm()))
	}
}

// packingTimes holds the time at which each release's archive was made.
var packingTimes = map[string]time.Time{
	"813dd17":  time.Date(2026, 12, 20, 8, 30, 0, 0, time.UTC),
	"5095a4cb": time.Date(2026, 12, 26, 23, 23, 0, 0, time.UTC),
	"2cc158a1": time.Date(2026, 12, 29, 8, 22, 0, 0, time.UTC),
	"ca5545e7": time.Date(2026, 12, 31, 3, 9, 0, 0, time.UTC),
	"0cb93fdd": time.Date(2027, 1, 1, 3, 39, 0, 0, time.UTC),
	"68b16c94": time.Date(2027, 1, 1, 22, 48, 0, 0, time.UTC),
	"26f8cf41": time.Date(2027, 1, 4, 12, 45, 0, 0, time.UTC),
	"368c717f": time.Date(2027, 1, 9, 10, 51, 0, 0, time.UTC),
}

// compatTime returns the time at which the archive of 813dd17 was made.
func compatTime() time.Time { return packingTimes["813dd17"] }

// openStores calls openStoresAt with compatTime.
func openStores(t *testing.T, dataDir string) (m *member, stop func()) {
	t.Helper()
	return openStoresAt(t, dataDir, compatTime)
}

// openStoresAt opens a data directory as a member does, and waits until the member is the leader
// and has applied its log. The agent, the sync and the leader's loops do not run, so only the
// stores write to the directory.
func openStoresAt(t *testing.T, dataDir string, clock func() time.Time) (m *member, stop func()) {
	t.Helper()
	n := newTestNode(t)
	n.config.Name, n.config.DataDir = "node-1", dataDir
	check(t, datadir.CheckFormat(dataDir, ""))
	info, err := datadir.LoadMembership(dataDir)
	check(t, err)
	logger := rig.Logger(t)
	port, err := rpc.OpenPort(t.Context(), n.config.Listen, nil)
	check(t, err)
	m, err = New(n.config, logger, clock, ThisMachine()).openMember(info, port)
	check(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	ended := make(chan error, 3)
	for _, part := range []func(context.Context) error{m.control.Run, m.consensus.Run, m.verifier.Run} {
		go func() { ended <- part(ctx) }()
	}
	stop = func() {
		cancel()
		check(t, errors.Join(<-ended, <-ended, <-ended, m.Close()))
	}
	applied := errors.New("applied")
	if err := m.consensus.WhileLeader(ctx, func(context.Context) error { return applied }); !errors.Is(err, applied) {
		t.Fatalf("the log was not applied: %v", err)
	}
	m.verifier.FollowLive(m.state.Read().Index())
	for m.verifier.View() == nil {
		select {
		case <-m.verifier.Changed():
		case <-ctx.Done():
			t.Fatalf("nothing is accepted: %v", m.verifier.Problem())
		}
	}
	return m, stop
}

// TestDataOf813dd17 checks that the first release's data directory can still be read completely.
func TestDataOf813dd17(t *testing.T) {
	dir := unpackData(t)
	data, err := os.ReadFile(filepath.Join(dir, "status.json"))
	check(t, err)
	var want status.Status
	check(t, json.Unmarshal(data, &want))
	for i := range want.Sync.Refused {
		want.Sync.Refused[i].Advice = "" // the advice applied to an earlier head of the branch
	}
	for _, opening := range []string{"opened first", "opened again"} {
		m, stop := openStores(t, filepath.Join(dir, "data"))
		if opening == "opened first" {
			checkGate(t, m)
		}
		if err := m.guard.problem(m.state.Read()); err != nil {
			t.Errorf("%s: the agent may not act on it: %v", opening, err)
		}
		for _, r := range m.state.Read().Replicas() {
			if !m.state.Read().HasObject(r.Revision) { // the agent uses this to detect an outdated state
				t.Errorf("%s: the state does not know commit %s of replica %s", opening, r.Revision.Short(), r.ID)
			}
		}
		got := m.api.Status()
		if got.Cluster.ID != want.Cluster.ID || got.Cluster.Name != want.Cluster.Name || got.Cluster.Index < want.Cluster.Index {
			t.Errorf("%s: cluster %+v, want %+v", opening, got.Cluster, want.Cluster)
		}
		got.Sync.FetchedAt = want.Sync.FetchedAt // no sync runs in this test
		// Newer versions add lists, the revision of each service, and the image of each replica.
		codes := cmpopts.IgnoreTypes(status.Code(""))
		added := cmp.Options{
			cmpopts.EquateEmpty(), codes, cmpopts.IgnoreFields(status.Deployment{}, "Problems", "Outcome", "Subject", "RevisionAt", "Rollback"),
			cmpopts.IgnoreFields(status.Service{}, "Revision"), cmpopts.IgnoreFields(status.Replica{}, "Image", "Digest"),
		}
		for what, diff := range map[string]string{
			"repository":   cmp.Diff(want.Sync, got.Sync, codes),
			"deployments":  cmp.Diff(want.Deployments, got.Deployments, added),
			"certificates": cmp.Diff(want.Certificates, got.Certificates, codes),
		} {
			if diff != "" {
				t.Errorf("%s: %s (-want +got):\n%s", opening, what, diff)
			}
		}
		if opening == "opened again" {
			checkVolumes(t, m)
		}
		stop()
	}
	checkBundle(t, dir)
}

// checkGate checks that a member with data from before the previous release changes nothing, and reports
// what to do. It then raises the log format, as a leader does.
func checkGate(t *testing.T, m *member) {
	t.Helper()
	if err := m.guard.problem(m.state.Read()); !errors.Is(err, errOldFormat) || (guardedViews{m.guard}).View() != nil {
		t.Errorf("the agent may act on old data: %v", err)
	}
	err := m.raftLog.ProposeAsLeader(t.Context(), &cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventEngineBack}}})
	if !errors.Is(err, cluster.ErrFormat) {
		t.Errorf("a proposal in the old format returned %v", err)
	}
	if m.dataFormat.raftProtocol() != identity.ProtocolRaftUpgrade() {
		t.Error("the node can get the votes of older releases")
	}
	const advice = "on every node"
	if warnings := m.api.Status().Cluster.Warnings; !strings.Contains(strings.Join(warnings, "\n"), advice) {
		t.Errorf("status warns only of %q", warnings)
	}
	if hb := m.heartbeats.build(noRound); hb.Ready || !strings.Contains(hb.Reason, advice) {
		t.Errorf("the heartbeat reports ready: %t, with the reason %q", hb.Ready, hb.Reason)
	}

	check(t, leaveOldFormat(t.Context(), m.raftLog))
	if m.dataFormat.isOld() || m.dataFormat.raftProtocol() != identity.ProtocolRaft {
		t.Error("the node still waits after the raise")
	}
}

// checkVolumes checks that the scheduler records the volumes of the first release, which had no such records.
func checkVolumes(t *testing.T, m *member) {
	t.Helper()
	if volumes := m.state.Read().Volumes(); len(volumes) != 0 {
		t.Errorf("volumes %+v", volumes)
	}
	result := scheduler.Compute(scheduler.InputOf(m.state.Read(), m.verifier.View(), compatTime()))
	if result.Plan == nil || len(result.Plan.Create)+len(result.Plan.Stop)+len(result.Plan.Lose) > 0 {
		t.Fatalf("running containers were changed:\n%s", result)
	}
	check(t, m.raftLog.ProposeAsLeader(t.Context(), result.Plan))
	volumes := m.state.Read().Volumes()
	if len(volumes) != 1 {
		t.Fatalf("volumes %+v", volumes)
	}
	v := volumes[0]
	if v.Node != "node-1" || v.DockerName != "jaco_store_data" || v.Deployment != "store" || v.Name != "data" || v.Service != "db" || v.Slot != 1 || !v.PinsService() {
		t.Errorf("recorded as %+v", v)
	}
}

// checkBundle verifies the audit bundle in an unpacked archive against its anchor.
func checkBundle(t *testing.T, dir string) {
	t.Helper()
	bundle, err := os.Open(filepath.Join(dir, "audit.bundle"))
	check(t, err)
	defer bundle.Close()
	verifyBundle(t, dir, bundle)
}

// verifyBundle verifies a bundle against the anchor of an unpacked archive.
func verifyBundle(t *testing.T, dir string, bundle io.Reader) *proof.BundleReport {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "anchor"))
	check(t, err)
	anchor, err := signing.ParseHash(strings.TrimSpace(string(text)))
	check(t, err)
	report, err := proof.VerifyBundle(bundle, proof.BundleOptions{Anchor: &anchor})
	if err != nil {
		t.Fatalf("the bundle does not verify any more: %v", err)
	}
	for _, r := range report.Requests {
		if !r.Verified {
			t.Errorf("a request does not verify: %+v", r)
		}
	}
	return report
}

func TestDataOf5095a4cb(t *testing.T) { checkDataOfRelease(t, "5095a4cb", 8) }

func TestDataOf2cc158a1(t *testing.T) { checkDataOfRelease(t, "2cc158a1", 13) }

func TestDataOfCa5545e7(t *testing.T) { checkDataOfRelease(t, "ca5545e7", 14) }

func TestDataOf0cb93fdd(t *testing.T) { checkDataOfRelease(t, "0cb93fdd", 15) }

func TestDataOf68b16c94(t *testing.T) { checkDataOfRelease(t, "68b16c94", 16) }

func TestDataOf26f8cf41(t *testing.T) { checkDataOfRelease(t, "26f8cf41", 17) }

func TestDataOf368c717f(t *testing.T) { checkDataOfRelease(t, "368c717f", 18) }

// checkDataOfRelease opens the data directory of a release, raises the log format and opens it
// again. Status, volumes, backup records and the audit log must match those of the release.
func checkDataOfRelease(t *testing.T, release string, releasedFormat uint32) {
	dir := unpackRelease(t, release)
	checkBundle(t, dir)
	clock := func() time.Time { return packingTimes[release] }
	open := func() (*member, func()) { return openStoresAt(t, filepath.Join(dir, "data"), clock) }
	var backups []cluster.Backup
	verify := func(m *member, format uint32) {
		t.Helper()
		state := m.state.Read()
		if state.Format() != format {
			t.Fatalf("log format %d, want %d", state.Format(), format)
		}
		if err := m.guard.problem(state); err != nil {
			t.Errorf("the agent may not act on the state: %v", err)
		}
		checkReleasedStatus(t, m, dir)
		checkReleasedAudit(t, m, dir)
		if diff := cmp.Diff(backups, state.Backups(), cmpopts.EquateEmpty(), cmpopts.IgnoreFields(cluster.Backup{}, "CreateIndex", "ModifyIndex")); diff != "" {
			t.Errorf("backup records (-want +got):\n%s", diff)
		}
		result := scheduler.Compute(scheduler.InputOf(state, m.verifier.View(), clock()))
		if plan := result.Plan; plan != nil {
			if len(plan.Create)+len(plan.Stop)+len(plan.Lose) > 0 {
				t.Fatalf("the scheduler changes running replicas:\n%s", result)
			}
			check(t, m.raftLog.ProposeAsLeader(t.Context(), plan))
		}
		volumes := m.state.Read().Volumes()
		if live := cluster.LiveCopy(volumes, "jaco_store_data"); live == nil || live.Node != "node-1" || !live.PinsService() {
			t.Errorf("live copy %+v among %+v", live, volumes)
		}
	}

	// The archive has no backups. Add a record with the fields that the release writes.
	at := clock()
	backups = []cluster.Backup{{
		Deployment: "store", Volume: "data", Node: "node-1", Target: "nas", Began: at, Ended: at, Saved: at, Proved: at,
		Size: 4096, Added: 512, Kept: []time.Time{at, at.Add(-time.Hour)},
	}}
	report := &cluster.ReportBackup{Node: "node-1", DockerName: "jaco_store_data", Backup: backups[0]}
	appendToLog(t, filepath.Join(dir, "data"), encodedAt(t, at, report))
	if releasedFormat >= cluster.FormatRelease3 {
		backups[0].DockerName = "jaco_store_data"
	}

	m, stop := open()
	if format := m.state.Read().Format(); format != releasedFormat {
		t.Fatalf("log format %d, want %d", format, releasedFormat)
	}
	if releasedFormat < cluster.FormatOldest {
		checkGate(t, m)
	}
	verify(m, cluster.FormatOldest)
	check(t, m.raftLog.ProposeAsLeader(t.Context(), &cluster.SetFormat{Format: cluster.FormatNewest}))
	stop()

	m, stop = open()
	verify(m, cluster.FormatNewest)
	stop()
}

// checkReleasedStatus compares the member's status with status.json in an unpacked archive.
func checkReleasedStatus(t *testing.T, m *member, dir string) {
	t.Helper()
	var want, got map[string]any
	readJSON(t, filepath.Join(dir, "status.json"), &want)
	current := m.api.Status()
	for i := range current.Deployments {
		// No edge runs here, so a converged deployment with a route keeps waiting for it.
		outcome := &current.Deployments[i].Outcome
		if outcome.Code == status.CodeNodeLagging && len(outcome.LaggingNodes) > 0 {
			outcome.State = status.OutcomeDeployed
		}
	}
	text, err := json.Marshal(current)
	check(t, err)
	text = bytes.ReplaceAll(text, []byte("--rollback --hold"), []byte("--rollback")) // the advice under the newest format
	check(t, json.Unmarshal(text, &got))
	// Nodes, routes and most of the cluster's fields come from processes that do not run here.
	// Reasons and advice are prose, which may change.
	ignored := cmpopts.IgnoreMapEntries(func(key string, _ any) bool { return key == "fetched_at" || key == "reason" || key == "advice" })
	for _, section := range []string{"sync", "deployments", "certificates", "volumes", "jobs"} {
		if diff := cmp.Diff(want[section], withoutNewKeys(got[section], want[section]), ignored); diff != "" {
			t.Errorf("status of %s (-want +got):\n%s", section, diff)
		}
	}
	for _, key := range []string{"id", "name"} {
		if got, want := got["cluster"].(map[string]any)[key], want["cluster"].(map[string]any)[key]; got != want {
			t.Errorf("cluster %s %v, want %v", key, got, want)
		}
	}
}

// withoutNewKeys removes the object keys that old lacks from decoded JSON, and returns it.
func withoutNewKeys(value, old any) any {
	switch value := value.(type) {
	case map[string]any:
		old, _ := old.(map[string]any)
		for key := range value {
			if was, known := old[key]; known {
				withoutNewKeys(value[key], was)
			} else {
				delete(value, key)
			}
		}
	case []any:
		old, _ := old.([]any)
		for i := range min(len(value), len(old)) {
			withoutNewKeys(value[i], old[i])
		}
	}
	return value
}

// checkReleasedAudit checks that the member's audit log begins with audit.json of an unpacked
// archive, and that a new export verifies against the archive's anchor.
func checkReleasedAudit(t *testing.T, m *member, dir string) {
	t.Helper()
	var want, got []cluster.AuditRecord
	readJSON(t, filepath.Join(dir, "audit.json"), &want)
	for record, err := range m.state.Read().Audit(cluster.AuditFilter{Limit: len(want)}) {
		check(t, err)
		got = append(got, record)
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(cluster.AuditRecord{}, "Message", "Events", "Claim")); diff != "" {
		t.Errorf("audit log (-want +got):\n%s", diff)
	}
	var bundle bytes.Buffer
	check(t, m.api.Export(t.Context(), &bundle))
	verifyBundle(t, dir, &bundle)
}

func readJSON(t *testing.T, path string, into any) {
	t.Helper()
	text, err := os.ReadFile(path)
	check(t, err)
	check(t, json.Unmarshal(text, into))
}
