package quota

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

var quotaStart = time.Date(2026, 12, 27, 12, 0, 0, 0, time.UTC)

func TestQuotaLimitsEntriesPerNodeAndKind(t *testing.T) {
	var q Tracker
	const kind = cluster.KindRecordEvents
	for range quotaOf(kind).entryBurst {
		check(t, q.Charge("n1", kind, 1, quotaStart))
	}
	if err := q.Charge("n1", kind, 1, quotaStart); !errors.Is(err, rpc.ErrQuota) || !raftlog.IsTransient(err) {
		t.Errorf("entry beyond the burst: %v, want an error that is retried", err)
	}
	check(t, q.Charge("n2", kind, 1, quotaStart))
	check(t, q.Charge("n1", cluster.KindReportReplicas, 1, quotaStart))
	check(t, q.Charge("n1", kind, 1, quotaStart.Add(time.Second)))

	if diff := cmp.Diff(map[string]cluster.CommandKind{"n1": kind}, q.RecentlyExceeded(quotaStart.Add(quotaWarningDuration))); diff != "" {
		t.Errorf("nodes in the warning (-want +got):\n%s", diff)
	}
	if got := q.RecentlyExceeded(quotaStart.Add(quotaWarningDuration + time.Second)); len(got) != 0 {
		t.Errorf("the warning does not end: %v", got)
	}
}

func TestQuotaLimitsBytes(t *testing.T) {
	var q Tracker
	const kind = cluster.CommandKind("a-kind-without-its-own-quota")
	limit := quotaOf(kind)
	if err := q.Charge("n1", kind, limit.maxSize+1, quotaStart); !errors.Is(err, cluster.ErrInvalid) || raftlog.IsTransient(err) {
		t.Errorf("oversized entry: %v, want an error that is not retried", err)
	}
	for range limit.byteBurst / limit.maxSize {
		check(t, q.Charge("n1", kind, limit.maxSize, quotaStart))
	}
	for range limit.entryBurst { // refused attempts must not use up the entries
		if err := q.Charge("n1", kind, limit.maxSize, quotaStart); !errors.Is(err, rpc.ErrQuota) {
			t.Fatalf("bytes beyond the burst: %v", err)
		}
	}
	check(t, q.Charge("n1", kind, int(limit.byteRate), quotaStart.Add(time.Second)))
}

// TestHonestNodeStaysWithinQuotas charges the heaviest honest workloads without any refill.
func TestHonestNodeStaysWithinQuotas(t *testing.T) {
	var q Tracker
	charge := func(command cluster.Command) {
		t.Helper()
		data, err := cluster.Encode(cluster.Entry{Time: quotaStart, Actor: cluster.Actor{Kind: cluster.ActorNode, Name: "n1"}, Command: command})
		check(t, err)
		check(t, q.Charge("n1", command.Kind(), len(data), quotaStart))
	}
	name := strings.Repeat("n", 63)
	inventory := &cluster.ReportVolumes{Node: "n1", Complete: true}
	for i := range cluster.MaxVolumeReports {
		inventory.Volumes = append(inventory.Volumes, cluster.VolumeReport{DockerName: fmt.Sprintf("jaco_%s_%s_%d", name, name, i), Deployment: name, Name: name, Service: name, Size: 1 << 40})
	}
	charge(inventory)
	charge(inventory)

	all := &cluster.ReportReplicas{Node: "n1"}
	for i := range 1000 {
		report := cluster.ReplicaReport{
			ID: fmt.Sprintf("%012d", i), Reason: strings.Repeat("r", 1000), ContainerID: strings.Repeat("c", 64), StartedAt: quotaStart,
			ImageDigest: name + "@sha256:" + strings.Repeat("d", 64), Addresses: cluster.NetworkAddresses(name + "=10.64.0.1"),
		}
		all.Reports = append(all.Reports, report)
		charge(&cluster.ReportVolumes{Node: "n1", Volumes: inventory.Volumes[i : i+1]})
		charge(&cluster.RecordEvents{Events: []cluster.Event{{Type: cluster.EventDriftCorrected, Node: "n1", Message: report.Reason}}})
		for _, report.Phase = range []cluster.Phase{cluster.Preparing, cluster.Starting, cluster.Running, cluster.Healthy, cluster.Stopping, cluster.Failed} {
			charge(&cluster.ReportReplicas{Node: "n1", Reports: []cluster.ReplicaReport{report}})
		}
	}
	charge(all)
}

// TestQuotasAreDocumented compares the table of quotas in docs/reference/limits.md with quotaOf.
func TestQuotasAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	size := func(bytes int) string {
		if bytes >= mib {
			return fmt.Sprintf("%g MiB", float64(bytes)/mib)
		}
		return fmt.Sprintf("%g KiB", float64(bytes)/kib)
	}
	for name, kind := range map[string]cluster.CommandKind{
		"Replica reports":                          cluster.KindReportReplicas,
		"Volume and fencing reports":               cluster.KindReportVolumes,
		"Backup and move reports":                  cluster.KindReportBackup,
		"Events":                                   cluster.KindRecordEvents,
		"Certificates and their locks":             cluster.KindWriteCertificates,
		"Git objects from the embedded repository": cluster.KindPutObjects,
		"Tokens":     cluster.KindPutToken,
		"All others": cluster.KindUpdateNode,
	} {
		q := quotaOf(kind)
		row := fmt.Sprintf("| %s | %s | %d | %s | %g | %s |", name, size(q.maxSize), q.entryBurst, size(q.byteBurst), q.entryRate, size(int(q.byteRate)))
		if !strings.Contains(strings.ReplaceAll(string(page), ",", ""), row) {
			t.Errorf("docs/reference/limits.md lacks the row %s", row)
		}
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
