package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// journal collects lines with timestamps relative to its creation. Lines with the same timestamp
// are sorted, because their order is nondeterministic.
type journal struct {
	began time.Time

	mu    sync.Mutex // guards the field below
	lines []string
}

func (j *journal) print(who, what string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	at := time.Since(j.began)
	j.lines = append(j.lines, fmt.Sprintf("%10.4fs  %-7s %s", at.Seconds(), who, what))
}

func (j *journal) String() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Join(slices.Sorted(slices.Values(j.lines)), "\n") + "\n"
}

func (j *journal) count(part string) int {
	n := 0
	for line := range strings.Lines(j.String()) {
		if strings.Contains(line, part) {
			n++
		}
	}
	return n
}

// fakeState simulates the cluster. It applies reports as the real state machine does.
type fakeState struct {
	log *journal

	mu       sync.Mutex // guards the fields below
	replicas map[string]cluster.Replica
	claims   []cluster.Claim
	view     *verified.View
	index    uint64
	changed  chan struct{}
	volumes  map[string]cluster.Volume // by the engine's name
	told     bool
	meta     *cluster.Meta
	faults   []error       // errors for the next Reporter calls
	unknown  bool          // the node is not in the member table
	lag      time.Duration // the delay between a commit and its arrival in this node's state
	events   []cluster.Event
	blamed   []cluster.Event // the events passed to Misbehaviour
	// forgotten holds the commits that a restored state lacks.
	forgotten map[signing.Hash]bool
	elsewhere string // see fakeSnapshot
	backups   map[cluster.DataName]cluster.Backup
	arriving  []cluster.Service // see fakeSnapshot
	statuses  []cluster.DeploymentStatus
	demanded  fakeDemands

	dropsVolumeReports bool // acknowledges them without recording anything
	extra              fakeExtras
}

var (
	_ State    = (*fakeState)(nil)
	_ Views    = (*fakeState)(nil)
	_ Reporter = (*fakeState)(nil)
	_ Snapshot = fakeSnapshot{}
)

// fakeSnapshot is a snapshot of fakeState.
type fakeSnapshot struct {
	meta     *cluster.Meta
	index    uint64
	replicas []cluster.Replica
	claims   []cluster.Claim
	volumes  []cluster.Volume
	told     bool
	// forgotten holds the commits that the state lacks.
	forgotten map[signing.Hash]bool
	// elsewhere is the result of UnnamedElsewhere.
	elsewhere string
	requests  map[cluster.RunID]cluster.TagRequest
	backups   map[cluster.DataName]cluster.Backup
	arriving  []cluster.Service // the result of MovesTo
	statuses  []cluster.DeploymentStatus
	fakeDemands
	extra fakeExtras
}

// fakeExtras holds the parts of the state that few tests set.
type fakeExtras struct {
	recovered time.Time
	paths     []cluster.HostPath
}

func (s fakeSnapshot) VolumesOnNode(string) []cluster.Volume {
	return slices.DeleteFunc(slices.Clone(s.volumes), func(v cluster.Volume) bool { return v.Node == "node-2" })
}
func (s fakeSnapshot) Volumes() []cluster.Volume { return s.volumes }
func (s fakeSnapshot) Backup(deployment, volume string) (cluster.Backup, bool) {
	b, found := s.backups[cluster.DataName{Deployment: deployment, Volume: volume}]
	return b, found
}
func (s fakeSnapshot) Backups() []cluster.Backup { return slices.Collect(maps.Values(s.backups)) }
func (s fakeSnapshot) Meta() *cluster.Meta       { return s.meta }
func (s fakeSnapshot) Nodes() []cluster.Node {
	return []cluster.Node{{Name: "node-1"}, {Name: "node-2"}}
}
func (s fakeSnapshot) HasInventory(string) bool                { return s.told }
func (s fakeSnapshot) HadCommit(id signing.Hash) (bool, error) { return !s.forgotten[id], nil }
func (s fakeSnapshot) TagRequest(id cluster.RunID) (cluster.TagRequest, bool) {
	if i := slices.IndexFunc(s.TagRequests(), func(q cluster.TagRequest) bool { return q.ID == id }); i >= 0 {
		return s.TagRequests()[i], true
	}
	q, found := s.requests[id]
	return q, found
}
func (s fakeSnapshot) DeploymentStatuses() []cluster.DeploymentStatus { return s.statuses }
func (s fakeSnapshot) VolumesVersion() cluster.Version                { return cluster.Version{} }
func (s fakeSnapshot) DeploymentStatusesVersion() cluster.Version     { return cluster.Version{} }

func (s fakeSnapshot) DeploymentStatus(name string) (cluster.DeploymentStatus, bool) {
	for _, status := range s.statuses {
		if status.Name == name {
			return status, true
		}
	}
	return cluster.DeploymentStatus{}, false
}

func (s fakeSnapshot) UnnamedElsewhere(cluster.Replica, string) string { return s.elsewhere }

func (s fakeSnapshot) Index() uint64 { return s.index }

func (s fakeSnapshot) MovesTo(string) []cluster.Service { return s.arriving }

func (s fakeSnapshot) Assignments(node string) (out []*cluster.Replica) {
	for _, r := range s.only(func(r *cluster.Replica) bool { return r.Node == node }) {
		out = append(out, &r)
	}
	return out
}

func (s fakeSnapshot) ReplicasOf(deployment string) []cluster.Replica {
	return s.only(func(r *cluster.Replica) bool { return r.Deployment == deployment })
}

func (s fakeSnapshot) only(wanted func(*cluster.Replica) bool) (out []cluster.Replica) {
	for i := range s.replicas {
		if wanted(&s.replicas[i]) {
			out = append(out, s.replicas[i])
		}
	}
	return out
}

func (s fakeSnapshot) ClaimsAfter(number uint64) (out []cluster.Claim) {
	for _, c := range s.claims {
		if c.Number > number {
			out = append(out, c)
		}
	}
	return out
}

func (s *fakeState) Read() Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	return fakeSnapshot{
		s.meta,
		s.index, slices.Collect(maps.Values(s.replicas)), slices.Clone(s.claims), slices.Collect(maps.Values(s.volumes)), s.told, s.forgotten, s.elsewhere, nil, maps.Clone(s.backups), s.arriving, s.statuses, s.demanded, s.extra,
	}
}

func (s *fakeState) View() *verified.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.view
}

func (s *fakeState) Changed() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

func (s *fakeState) changedLocked() {
	s.index++
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *fakeState) faultLocked() error {
	if len(s.faults) == 0 {
		return nil
	}
	err := s.faults[0]
	s.faults = s.faults[1:]
	return err
}

func (s *fakeState) Report(_ context.Context, r *cluster.ReportReplicas) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.faultLocked(); err != nil {
		s.log.print("state", "refuses: "+err.Error())
		return err
	}
	for _, rep := range r.Reports {
		s.log.print("state", "report "+strings.ReplaceAll(reportString(rep), `\n`, " | "))
	}
	if s.lag == 0 {
		s.applyLocked(r.Reports)
		return nil
	}
	lag := s.lag
	go func() {
		<-time.After(lag)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.applyLocked(r.Reports)
	}()
	return nil
}

func (s *fakeState) applyLocked(reports []cluster.ReplicaReport) {
	for _, rep := range reports {
		rec, ok := s.replicas[rep.ID]
		if !ok || rec.Phase.Final() || phaseRank(rep.Phase) < phaseRank(rec.Phase) {
			continue
		}
		rec.Phase, rec.Reason, rec.ExitCode, rec.Drift, rec.ModifyIndex = rep.Phase, rep.Reason, rep.ExitCode, rec.Drift || rep.Drift, s.index+1
		rec.ReasonCode = rep.ReasonCode
		if rec.Phase == cluster.Healthy && rec.HealthyAt.IsZero() {
			rec.HealthyAt = time.Now()
		}
		if rep.ContainerID != "" {
			rec.ContainerID = rep.ContainerID
		}
		if rep.Address != "" {
			rec.Address = rep.Address
		}
		if rep.Addresses != "" {
			rec.Addresses = rep.Addresses
		}
		if rep.ImageDigest != "" {
			rec.ImageDigest = rep.ImageDigest
		}
		if !rep.StartedAt.IsZero() {
			rec.StartedAt = rep.StartedAt
		}
		if rep.StartPeriod != 0 {
			rec.StartPeriod = rep.StartPeriod
		}
		if rep.Ports.Reported {
			rec.Ports = rep.Ports
		}
		rec.Check = rep.Check
		s.replicas[rep.ID] = rec
	}
	s.changedLocked()
}

// Volumes applies a volume report as the real state machine does.
func (s *fakeState) Volumes(_ context.Context, r *cluster.ReportVolumes) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.faultLocked(); err != nil {
		return err
	}
	if s.dropsVolumeReports {
		return nil
	}
	s.log.print("state", "volumes "+volumesString(r))
	told := map[string]bool{}
	for _, v := range r.Volumes {
		told[v.DockerName] = true
		record, known := s.volumes[v.DockerName]
		if !known {
			record = cluster.Volume{Node: r.Node, DockerName: v.DockerName, Deployment: v.Deployment, Name: v.Name, Service: v.Service, Slot: v.Slot, Target: v.Target, CreatedAt: time.Now()}
		}
		record.State, record.Size = cluster.VolumePresent, v.Size
		if v.Content != "" {
			record.Empty = v.Content == cluster.PathEmpty
		}
		if v.Partial {
			record.State = cluster.VolumeCopying
		}
		s.volumes[v.DockerName] = record
	}
	for name, record := range s.volumes {
		if r.Complete && !told[name] && record.State == cluster.VolumePresent {
			record.State = cluster.VolumeMissing
			s.volumes[name] = record
		}
	}
	for _, name := range r.Removed {
		delete(s.volumes, name)
	}
	s.told = s.told || r.Complete
	s.changedLocked()
	return nil
}

func (s *fakeState) Record(_ context.Context, events []cluster.Event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range events {
		s.log.print("state", fmt.Sprintf("event %s %s %q", e.Type, e.Replica, e.Message))
	}
	s.events = append(s.events, events...)
	return nil
}

func (s *fakeState) Backup(_ context.Context, r *cluster.ReportBackup) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.faultLocked(); err != nil {
		return err
	}
	if s.backups == nil {
		s.backups = map[cluster.DataName]cluster.Backup{}
	}
	b := r.Backup
	if r.Node != "" {
		b.Node, b.DockerName = r.Node, r.DockerName
	}
	s.backups[cluster.DataName{Deployment: b.Deployment, Volume: b.Volume}] = b
	s.changedLocked()
	return nil
}

func (s *fakeState) BackupList(ctx context.Context, r *cluster.ReportBackupList) error {
	record, _ := s.Read().Backup(r.Name.Deployment, r.Name.Volume)
	return s.Backup(ctx, &cluster.ReportBackup{Backup: r.Update(record)})
}

func (s *fakeState) BackupChoice(_ context.Context, r *cluster.ReportBackupChoice) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.faultLocked(); err != nil {
		return err
	}
	v := s.volumes[r.DockerName]
	v.Origin, v.Parent, v.AsOf = cluster.OriginBackup, r.Parent, r.AsOf
	s.volumes[r.DockerName] = v
	s.changedLocked()
	return nil
}

func (fakeSnapshot) Node(name string) (cluster.Node, bool) {
	return cluster.Node{Name: name}, true
}

func (s *fakeState) NodeState(_ context.Context, n NodeStatus) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unknown {
		return cluster.ErrNotFound
	}
	full := ""
	if n.DiskFull {
		full = " disk-full"
	}
	s.log.print("state", fmt.Sprintf("node ready=%t%s %q", n.Ready, full, n.Reason))
	return nil
}

// assign adds or replaces assignments, as a leader's plan does.
func (s *fakeState) assign(rs ...cluster.Replica) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range rs {
		s.log.print("leader", fmt.Sprintf("assign %s stop=%t", r.ID, r.Stop))
		s.replicas[r.ID] = r
	}
	s.changedLocked()
}

func (s *fakeState) stop(ids ...string) {
	for _, id := range ids {
		r := s.get(id)
		r.Stop, r.StopIndex = true, s.next()
		s.assign(r)
	}
}

// next returns the index of the next change.
func (s *fakeState) next() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index + 1
}

func (s *fakeState) drop(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.print("leader", "forget "+id)
	delete(s.replicas, id)
	s.changedLocked()
}

func (s *fakeState) accept(v *verified.View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.view = v
	s.changedLocked()
}

// converge records a revision of shop as converged, as the leader would.
func (s *fakeState) converge(revision signing.Hash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.statuses = []cluster.DeploymentStatus{{Name: "shop", Converged: revision}}
	s.changedLocked()
}

// claim appends a claim, as the leader does for a new commit.
func (s *fakeState) claim(c cluster.Claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.print("leader", fmt.Sprintf("claim %d", c.Number))
	s.claims = append(s.claims, c)
	s.changedLocked()
}

func (s *fakeState) blame(e cluster.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.log.print("blame", fmt.Sprintf("%s %q", e.Replica, e.Message))
	s.blamed = append(s.blamed, e)
}

func (s *fakeState) get(id string) cluster.Replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.replicas[id]
}

// setElsewhere sets the result of UnnamedElsewhere.
func (s *fakeState) setElsewhere(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.elsewhere = why
	s.changedLocked()
}

func (s fakeSnapshot) HostPaths() []cluster.HostPath       { return s.extra.paths }
func (fakeSnapshot) HostPathsVersion() (v cluster.Version) { return v }
func (s fakeSnapshot) Era() cluster.Era {
	return cluster.Era{ID: testCluster, Since: s.extra.recovered, Recovered: !s.extra.recovered.IsZero()}
}

func (fakeSnapshot) Secret() cluster.SecretState { return cluster.SecretState{} }
