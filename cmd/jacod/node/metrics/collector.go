package metrics

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

// statusCollector computes all metrics from the status at scrape time. There is no separate
// bookkeeping, and no work between scrapes.
type statusCollector struct {
	status func() *status.Status // returns nil until the node belongs to a cluster
	// repairs returns the number of mesh and firewall repairs that this process has recorded.
	repairs func() uint64
}

// The metrics of /metrics (docs/reference/metrics.md).
var (
	descRaftIndex     = describe("raft_applied_index", "The index of the last raft log entry that this node has applied.")
	descRaftTerm      = describe("raft_term", "The current raft term.")
	descRaftLeader    = describe("raft_has_leader", "1 if this node has a raft leader.")
	descNodesReady    = describe("nodes_ready", "The number of nodes that are Ready.")
	descNodes         = describe("nodes", "The number of nodes.")
	descSyncState     = describe("sync_state", "1 for the current state of the repository sync.", "state")
	descSyncFetched   = describe("sync_fetched_timestamp_seconds", "When the git repository was last polled.")
	descClaim         = describe("verified_claim", "The sequence number of the last commit proposal (claim) that this node verified.")
	descPending       = describe("verification_pending", "The number of deployments, plus cluster.yaml, with a change that awaits approval.")
	descRefused       = describe("verification_refused", "The number of recorded branch heads that failed verification.")
	descHeadRefused   = describe("verification_head_refused", "1 while the current head of the branch is refused.")
	descSynced        = describe("deployment_synced", "1 if the deployment runs its accepted revision, and no later commit awaits approval or is invalid.", "deployment")
	descHealthy       = describe("deployment_healthy", "1 if the deployment is Healthy.", "deployment")
	descSuspended     = describe("deployment_suspended", "1 if no replica of the deployment is meant to run.", "deployment")
	descRollout       = describe("rollout_state", "1 for the current state of the service's rollout.", "deployment", "service", "state")
	descDesired       = describe("replicas_desired", "The desired number of replicas.", "deployment", "service")
	descFirewall      = describe("firewall_ready", "1 if this node's firewall rules were read back and are correct.")
	descGeneration    = describe("firewall_generation", "The number of times that this node's firewall rules were written.")
	descRepairs       = describe("mesh_repairs_total", "The number of repairs to this node's firewall, bridges and WireGuard since jacod started.")
	descPeerRTT       = describe("mesh_peer_rtt_seconds", "The round-trip time to a peer over WireGuard, from the last successful probe.", "peer")
	descPeerMTU       = describe("mesh_peer_mtu_bytes", "The largest packet that made a round trip to a peer in the last probe, or 0 if none did.", "peer")
	descPeerBroken    = describe("mesh_peer_broken", "1 if the WireGuard connection to a peer has a problem.", "peer")
	descCertificate   = describe("certificate_expires_timestamp_seconds", "When a route's certificate expires.", "domain", "issuer")
	descNoCertificate = describe("certificate_problem", "1 if a route has no certificate, or its certificate is overdue for renewal.", "domain", "state")
	descBackup        = describe("backup_ok", "1 if the volume's backup state is ok.", "deployment", "volume")
	descBackupState   = describe("backup_state", "1 for the current backup state of the volume.", "deployment", "volume", "state")
	descBackupSaved   = describe("backup_saved_timestamp_seconds", "When the newest backup of the volume started.", "deployment", "volume")
	descBackupProved  = describe("backup_proved_timestamp_seconds", "When the newest verified backup of the volume started.", "deployment", "volume")
	descBackupChecked = describe("backup_checked", "1 if the newest verified backup was checked by starting the service on it, 0 if it was only read back.",
		"deployment", "volume")
	descBackupWarning = describe("backup_warning", "1 for each kind of warning about the newest backup.", "deployment", "volume", "kind")
	descBackupBytes   = describe("backup_size_bytes", "The size of the newest backup.", "deployment", "volume")
	descRestarts      = describe("service_restarts", "The number of restarts since the service's replicas were last updated or moved.", "deployment", "service")
	descOOMKills      = describe("service_oom_kills", "The number of out-of-memory kills since the service's replicas were last updated or moved.",
		"deployment", "service")
	descUnprotected  = describe("data_unprotected", "1 for each volume or host path that has no backups.", "deployment", "volume", "host_path")
	descJobFailed    = describe("job_failed", "1 if the last finished run of the job has failed.", "deployment", "service")
	descJobSucceeded = describe("job_succeeded_timestamp_seconds", "When the job last succeeded, among its last ten runs.", "deployment", "service")
	descExpiry       = describe("expires_timestamp_seconds", "When a signing key, a signer or a long-lived read token expires.", "kind", "name", "id")
	descCrashLoop    = describe("service_crash_loop", "1 if a replica of the service is in a crash loop.", "deployment", "service")
	descReplicas     = describe("replicas", "The number of replicas in each phase.", "deployment", "service", "phase")
)

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("jaco_"+name, help, labels, nil)
}

// Describe implements prometheus.Collector. It sends no descriptions, which makes this an unchecked
// collector.
func (c *statusCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *statusCollector) Collect(out chan<- prometheus.Metric) {
	s := c.status()
	if s == nil {
		return
	}
	s = s.WithoutPreviews(nil)
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	gauge(descRaftIndex, float64(s.Cluster.Index))
	gauge(descRaftTerm, float64(s.Cluster.Term))
	gauge(descRaftLeader, boolValue(s.Cluster.Leader != ""))
	gauge(descNodes, float64(s.Cluster.Nodes))
	gauge(descNodesReady, float64(s.Cluster.Ready))
	gauge(descSyncState, 1, string(s.Sync.State))
	if s.Sync.FetchedAt != nil {
		gauge(descSyncFetched, float64(s.Sync.FetchedAt.UnixMilli())/1000)
	}
	gauge(descClaim, float64(s.Sync.Claim))
	gauge(descPending, float64(len(s.Sync.Pending)))
	gauge(descRefused, float64(len(s.Sync.Refused)))
	gauge(descHeadRefused, boolValue(headRefused(&s.Sync)))
	out <- prometheus.MustNewConstMetric(descRepairs, prometheus.CounterValue, float64(c.repairs()))
	c.collectMesh(s, gauge)
	for _, certificate := range s.Certificates {
		if certificate.NotAfter != nil {
			gauge(descCertificate, float64(certificate.NotAfter.Unix()), certificate.Domain, certificate.Issuer)
		}
		switch certificate.State {
		case status.CertificateFailing, status.CertificateExpiring, status.CertificateExpired:
			gauge(descNoCertificate, 1, certificate.Domain, certificate.State)
		}
	}
	c.collectBackups(s, gauge)
	collectJobs(s, gauge)
	for _, e := range s.Expiries {
		gauge(descExpiry, float64(e.At.Unix()), string(e.Kind), e.Name, e.ID)
	}
	for i := range s.Deployments {
		d := &s.Deployments[i]
		gauge(descSynced, boolValue(d.Sync == status.AxisSynced), d.Name)
		gauge(descHealthy, boolValue(d.Health == status.HealthHealthy), d.Name)
		gauge(descSuspended, boolValue(d.Health == status.HealthSuspended), d.Name)
		for j := range d.Services {
			service := &d.Services[j]
			gauge(descDesired, float64(service.Desired), d.Name, service.Name)
			gauge(descRestarts, float64(service.Restarts), d.Name, service.Name)
			gauge(descOOMKills, float64(service.OOMKills), d.Name, service.Name)
			gauge(descCrashLoop, boolValue(service.CrashLoop), d.Name, service.Name)
			if service.Rollout != cluster.RolloutNone {
				gauge(descRollout, 1, d.Name, service.Name, string(service.Rollout))
			}
			phases := map[cluster.Phase]int{}
			for _, r := range service.Replicas {
				phases[r.Phase]++
			}
			for phase, count := range phases {
				gauge(descReplicas, float64(count), d.Name, service.Name, string(phase))
			}
		}
	}
}

// headRefused reports whether the branch is still at a head that failed verification. The list of
// refusals also keeps earlier heads.
func headRefused(sync *status.Sync) bool {
	return sync.State == cluster.SyncStalled && slices.ContainsFunc(sync.Refused, func(r status.Refusal) bool { return r.Head == sync.Head })
}

func (c *statusCollector) collectBackups(s *status.Status, gauge func(*prometheus.Desc, float64, ...string)) {
	isSame := func(a, b status.Unprotected) bool { return a.Deployment == b.Deployment && a.Label() == b.Label() }
	for _, u := range slices.CompactFunc(slices.Clone(s.Unprotected), isSame) {
		gauge(descUnprotected, 1, u.Deployment, u.Volume, u.HostPath)
	}
	for i := range s.Backups {
		b := &s.Backups[i]
		gauge(descBackup, boolValue(b.State == status.BackupOK || b.State == status.BackupQueued && b.SavedAt != nil), b.Deployment, b.Volume)
		gauge(descBackupState, 1, b.Deployment, b.Volume, string(b.State))
		if b.SavedAt != nil {
			gauge(descBackupSaved, float64(b.SavedAt.Unix()), b.Deployment, b.Volume)
			gauge(descBackupBytes, float64(b.Size), b.Deployment, b.Volume)
		}
		if b.ProvedAt != nil {
			gauge(descBackupProved, float64(b.ProvedAt.Unix()), b.Deployment, b.Volume)
			gauge(descBackupChecked, boolValue(b.Verification == cluster.VerifiedChecked), b.Deployment, b.Volume)
		}
		seen := map[cluster.BackupWarningKind]bool{} // a duplicate series would fail the whole scrape
		for _, w := range b.Warnings {
			if !seen[w.Kind] {
				seen[w.Kind] = true
				gauge(descBackupWarning, 1, b.Deployment, b.Volume, string(w.Kind))
			}
		}
	}
}

func collectJobs(s *status.Status, gauge func(*prometheus.Desc, float64, ...string)) {
	for i := range s.Jobs {
		j := &s.Jobs[i]
		if last := slices.IndexFunc(j.Runs, func(r status.Run) bool { return r.EndedAt != nil && r.Phase != cluster.Lost }); last >= 0 {
			gauge(descJobFailed, boolValue(j.Runs[last].Phase != cluster.Complete), j.Deployment, j.Job)
		}
		if last := slices.IndexFunc(j.Runs, func(r status.Run) bool { return r.EndedAt != nil && r.Phase == cluster.Complete }); last >= 0 {
			gauge(descJobSucceeded, float64(j.Runs[last].EndedAt.Unix()), j.Deployment, j.Job)
		}
	}
}

// collectMesh collects mesh metrics for this node only, because every node is scraped separately.
func (c *statusCollector) collectMesh(s *status.Status, gauge func(*prometheus.Desc, float64, ...string)) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		if n.Name != s.Cluster.Node || n.Firewall == nil {
			continue
		}
		gauge(descFirewall, boolValue(n.Firewall.Ready))
		gauge(descGeneration, float64(n.Firewall.Generation))
		for _, p := range n.Peers {
			if p.RTT > 0 {
				gauge(descPeerRTT, p.RTT/1000, p.Node)
			}
			gauge(descPeerMTU, float64(p.MTU), p.Node)
			gauge(descPeerBroken, boolValue(p.Reason != ""), p.Node)
		}
	}
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// edgeTimeout bounds the request for the edge's metrics.
const edgeTimeout = 2 * time.Second

// EdgeGatherer returns a Gatherer for the metrics of the edge that listens on the given socket. An
// unreachable edge yields no metrics and no error, because jaco_firewall_ready already shows the
// outage.
func EdgeGatherer(socket string) prometheus.Gatherer {
	return prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		ctx, cancel := context.WithTimeout(context.Background(), edgeTimeout)
		defer cancel()
		text, err := rpc.EdgeMetrics(ctx, socket)
		if errors.Is(err, rpc.ErrUnreachable) || errors.Is(err, context.DeadlineExceeded) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		parser := expfmt.NewTextParser(model.UTF8Validation)
		families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
		if err != nil {
			return nil, fmt.Errorf("parse the edge process's metrics: %w", err)
		}
		return slices.Collect(maps.Values(families)), nil
	})
}
