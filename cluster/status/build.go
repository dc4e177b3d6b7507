package status

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/limit"
	"github.com/jaco-sh/jaco/signing"
)

// Input holds the inputs of Build.
type Input struct {
	Snapshot *cluster.Snapshot
	View     *verified.View // the desired state that the answering node has verified; nil if not known yet
	Now      time.Time
	// Health holds the scheduler's assessment of each deployment.
	Health map[string]DeploymentHealth
	// Drains holds the progress of each node that is being drained.
	Drains map[string]*Drain
	Soft   Soft

	partial bool // set by BuildPart
}

// DeploymentHealth is one deployment's health with its reason.
type DeploymentHealth struct {
	Health HealthAxis
	Reason string
	Code   Code
	// Problem is set if the newest revision is rolled back or held.
	Problem *Problem
}

// Soft holds the inputs that are not stored in the raft log.
type Soft struct {
	Node    string // the answering node
	Version string
	Leader  string // according to raft; "" if there is no leader
	Term    uint64
	// Quorum is true if enough voters are reachable to commit changes.
	Quorum bool
	// Voters maps the name of each raft member to whether it votes.
	Voters map[string]bool
	// FromLeader is the in-memory status that the leader returned, or nil if it is unavailable.
	FromLeader *liveness.LeaderStatus
	// Fetching, Head and FetchedAt come from the answering node's own git syncer. If FromLeader has
	// more recent values, the status shows the leader's values.
	Fetching bool
	// Head is the newest known tip of the branch. If it is zero, the head in the log is shown.
	Head      signing.Hash
	FetchedAt time.Time // zero if unknown
	// NearLimits, IgnoredTags and SOPSWarnings come from the answering node's own git syncer, if it has one.
	NearLimits   limit.Warnings
	IgnoredTags  liveness.IgnoredTags
	SOPSWarnings []string
	// AddressChange is set if the answering node's address has changed.
	AddressChange *liveness.AddressChange
	// Unchecked is true if the answering node has had no leader since jacod started, and does not work without a
	// leader either. Its state is then from before that start, and it has not compared the state with its containers.
	Unchecked bool
	// Unloaded is true if the answering node has not loaded the cluster state since jacod started.
	Unloaded bool
	// Fault explains why the answering node cannot write to its disk, or is "". The raft log cannot
	// supply this information, because the node cannot write the log either.
	Fault string
	// StartProblem explains why the answering node cannot start containers, or is "". Without a leader, the
	// node's record lacks this information.
	StartProblem string
	// Problem explains why the answering node's verifier has stopped following the cluster state
	// and keeps its previous desired state, or is "". One cause is a history that contradicts the
	// node's checkpoint.
	Problem string
	// CutOff is set if a disaster recovery continued the cluster without the answering node. It
	// explains what happened and what to do.
	CutOff string
	// Undecryptable lists the fields of cluster.yaml that the cluster cannot decrypt. It is set
	// only on voters.
	Undecryptable []string
	// HasWebhookSecret is true if the answering node's jacod.yaml names a webhook secret.
	HasWebhookSecret bool
	// UnloadedConfig is the path of the answering node's jacod.yaml if the file has changed since jacod loaded it.
	UnloadedConfig string
	// RefusedCutOff is a warning that this node recently refused a notice that a disaster recovery
	// had excluded it from the cluster, or "".
	RefusedCutOff string
	// Mesh is the latest report from the answering node's edge, or nil if there is none.
	Mesh *edgestate.MeshStatus
	// Misled describes the last data that the answering node received from a leader and refused. It
	// is "" if the node has not refused any data recently.
	Misled string
	// RefusedDate is set if that data was refused only because of its timestamp.
	RefusedDate bool
	// CertifiedAt and CertifiedUntil bound the validity of the answering node's certificate.
	CertifiedAt, CertifiedUntil time.Time
}

// Build computes the status document from its input only. Lists have a fixed order and are
// never null in JSON.
func Build(in Input) *Status {
	in.View = in.View.WithoutRetired(in.Snapshot)
	uses := volumeUsesOf(in)
	nodes := nodeStatuses(in, uses)
	status := &Status{
		Nodes:       nodes,
		Deployments: deploymentStatuses(in),
		Sync:        syncStatus(in),
		Routes:      routeStatuses(in, nodes),
		Volumes:     uses.statuses(),
		Jobs:        jobStatuses(in),
	}
	addFailoverNotes(in, status.Deployments)
	addDataWaits(in, status.Deployments)
	adviseReanchor(in, status.Sync.Pending)
	addActions(in, status.Deployments)
	addRollbacks(in, status.Deployments)
	addIgnoredTags(in, status)
	status.Cluster = Cluster{
		Version: in.Soft.Version,
		Node:    in.Soft.Node,
		Leader:  in.Soft.Leader,
		Term:    in.Soft.Term,
		Index:   in.Snapshot.Index(),
		Quorum:  in.Soft.Quorum,
		Voters:  len(voters(in, func(string) bool { return true })),
		Nodes:   len(status.Nodes),
	}
	certificates := certificateStatuses(in)
	if !in.partial {
		status.Certificates, status.Backups, status.BackupRequests = certificates, backupStatuses(in), backupRequestStatuses(in)
		status.Tokens, status.Keys, status.Cluster.Warnings = tokenStatuses(in), keysStatus(in), []string{}
		status.Cluster.addWarnings(clusterWarnings(in, status.Nodes))
		status.Expiries = expiries(in, status.Tokens)
		if in.Soft.CutOff == "" {
			status.Cluster.Warn(CodeExpiring, expiryWarnings(in, status.Expiries)...)
			status.Cluster.Warn(CodeDataLost, missingVolumeWarnings(in.View, status.Volumes)...)
			status.Cluster.Warn(CodeIgnoredSetting, unloadedConfigWarning(&in.Soft))
			status.Cluster.Warn(CodeNoStateBackup, stateBackupWarning(in.View, status.Backups))
			status.Cluster.Warn(CodeNoRecoveryKeys, recoveryKeysWarning(in))
			status.Cluster.Warn(CodeStaleRecoveryKey, staleRecoveryKeyWarnings(in.View)...)
		}
		status.Unprotected = unprotectedData(in, status.Volumes)
		addHostPaths(in, status)
	}
	addDataWarnings(in, status)
	addImageWarnings(in, status)
	addLoginGaps(in, status)
	addAbsentIngress(in, status)
	setHealth(in, status, findRouteFaults(in, status, certificates))
	addProblems(in, status)
	addOutcomes(in, status)
	addChangeReasons(in, status)
	dropTraefikNotes(in.View, status.Deployments)
	dropAssessments(in, status)
	if own := in.Soft.AddressChange; own != nil && own.Superseded { // all other advice comes from an obsolete state
		keepWarnings(&status.Cluster, CodeAddressChanged, CodeCutOff)
	}
	if meta := in.Snapshot.Meta(); meta != nil {
		status.Cluster.ID, status.Cluster.Name, status.Cluster.Environments = meta.ID, meta.Name, meta.Environments
	}
	if in.View != nil {
		status.Cluster.Environments = in.View.Environments
		if domains := in.View.Cluster.Ingress.ClusterDomains(); len(domains) > 0 {
			status.Cluster.Domains = domains
		}
	}
	if in.View != nil && in.View.Cluster.Upgrade != nil {
		status.Cluster.Upgrade = in.View.Cluster.Upgrade.Version
	}
	for i := range status.Nodes {
		if status.Nodes[i].State == cluster.NodeReady {
			status.Cluster.Ready++
		}
	}
	return status
}

func volumeUsesOf(in Input) *volumeUses {
	return newVolumeUses(VolumeInput{
		Backups: in.Snapshot.Backups(), Era: in.Snapshot.Meta().Era(), Now: in.Now,
		View: in.View, Nodes: in.Snapshot.Nodes(), Replicas: in.Snapshot.Replicas(), Volumes: in.Snapshot.Volumes(), Format: in.Snapshot.Format(),
		Deployments: in.Snapshot.DeploymentStatuses(),
	})
}

func syncStatus(in Input) Sync {
	stored := in.Snapshot.Sync()
	s := Sync{
		State: stored.State, Reason: stored.Reason, Code: codeIf(stored.Reason, syncCode(in.Snapshot)), Head: hashText(stored.Head),
		Signers: []string{}, Refused: []Refusal{},
	}
	if meta := in.Snapshot.Meta(); meta != nil {
		s.Repo, s.Branch = meta.Repo.URL, meta.Repo.Branch
	}
	head, at, fetching := in.Soft.Head, in.Soft.FetchedAt, in.Soft.Fetching
	if l := in.Soft.FromLeader; l != nil {
		fetching = fetching || l.Fetching
		if !l.FetchedAt.Before(at) {
			at = l.FetchedAt
			if !l.Head.IsZero() {
				head = l.Head
			}
		}
	}
	if fetching && s.State != cluster.SyncStalled && s.State != cluster.SyncUnreachable {
		s.State = cluster.SyncFetching
	}
	if !head.IsZero() {
		s.Head = hashText(head)
	}
	if !at.IsZero() {
		s.FetchedAt = &at
	}
	if v := in.View; v != nil {
		s.Accepted, s.Claim, s.Anchor = hashText(v.Commit), v.Claim, hashText(v.Anchor)
		s.Signers, s.ImageTagsBy = append(s.Signers, v.Signers...), v.ImageTagRules
		if v.ClusterInvalid != nil {
			s.Invalid = &Invalid{Revision: hashText(v.ClusterInvalid.Revision), Reason: v.ClusterInvalid.Reason, Code: CodeInvalid}
		}
		s.Tags = tagStatuses(in)
		isStuck := in.Soft.Problem != "" || in.Soft.Fault != ""
		last, _ := in.Snapshot.LastClaim()
		s.Verifying = last.Number > v.Claim && !isStuck
	}
	s.Pending, s.Outdated = reviewStatuses(in.View, stored)
	s.Releases = ProposedReleases(in.View, stored.Releases)
	refused := refusedHead(in.Snapshot)
	for _, r := range in.Snapshot.Refusals() {
		if r.Head != refused {
			r.Advice = "" // the branch has a different head now, so following the advice could do harm
		}
		s.Refused = append(s.Refused, Refusal{
			Revision: hashText(r.Commit), Reason: r.Detail, At: r.Time,
			Head: hashText(r.Head), Code: string(r.Reason), Advice: r.Advice,
		})
	}
	sort.SliceStable(s.Refused, func(i, j int) bool { return s.Refused[i].At.After(s.Refused[j].At) })
	return s
}

// refusedHead returns the branch head that is currently refused, or zero if there is none.
func refusedHead(snapshot *cluster.Snapshot) signing.Hash {
	stored := snapshot.Sync()
	if last, ok := snapshot.LastRefusal(); ok && last.CreateIndex > stored.ModifyIndex {
		return last.Head // the entry that updates the sync state has not been applied yet
	}
	if stored.State == cluster.SyncStalled {
		return stored.Head
	}
	return signing.Hash{}
}

func deploymentStatuses(in Input) []Deployment {
	names := map[string]bool{}
	if in.View != nil {
		for name := range in.View.Deployments {
			names[name] = true
		}
	}
	pending := map[string]bool{}
	for _, p := range pendingChanges(in) {
		if p.Unit != signing.ClusterUnit && p.Unit != signing.TrustUnit {
			names[p.Unit], pending[p.Unit] = true, true
		}
	}
	replicas := map[string][]cluster.Replica{}
	for _, r := range in.Snapshot.Replicas() { // a removed deployment is listed until its last replica is gone
		replicas[r.Deployment] = append(replicas[r.Deployment], r)
		names[r.Deployment] = true
	}
	out := make([]Deployment, 0, len(names))
	for name := range names {
		d := deploymentStatus(in, name, replicas[name], pending[name])
		if folder, environment := in.View.Locate(name); environment != "" {
			d.Folder, d.Environment, d.Preview = folder, environment, previewOf(in.View, name)
		}
		out = append(out, d)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out
}

func deploymentStatus(in Input, name string, replicas []cluster.Replica, isPending bool) Deployment {
	state := Deployment{Name: name, Signers: []string{}, Services: []Service{}, Ignored: []IgnoredField{}}
	health := in.Health[name]
	state.Health, state.Reason, state.Code = health.Health, health.Reason, codeIf(health.Reason, cmp.Or(health.Code, CodeOther))
	if state.Health == "" {
		state.Health = HealthMissing
	}
	recorded, _ := in.Snapshot.DeploymentStatus(name)
	state.Revision = hashText(recorded.Converged)

	var accepted *verified.Accepted
	if in.View != nil {
		accepted = in.View.Deployments[name]
	}
	services, running := map[string]*desired.Service{}, accepted
	if accepted != nil {
		state.Target = hashText(accepted.Revision)
		for _, a := range accepted.Signers {
			state.Signers = append(state.Signers, a.Signer)
		}
		slices.Sort(state.Signers)
		state.Signers = slices.Compact(state.Signers) // a signer may have signed several commits
		if accepted.RunsEarlierRevision(recorded) {
			running = accepted.RollbackTarget(recorded)
		}
		state.Ignored = append(state.Ignored, encryptedFileWarnings(in, name)...)
		if running.Desired != nil {
			for i := range running.Desired.Services {
				services[running.Desired.Services[i].Name] = &running.Desired.Services[i]
			}
			for _, n := range running.Desired.Notes(accepted.Allowed) {
				if !isRestoreNote(running.Desired, &n) {
					state.Ignored = append(state.Ignored, IgnoredField{
						File: n.File, Line: n.Line, Field: n.Field, Message: n.Message, Code: FieldCode(n.Warning), Warning: n.Warning,
					})
				}
			}
		}
	}
	state.Services = serviceStatuses(in, name, services, replicas)
	if accepted != nil {
		for i := range state.Services {
			s := services[state.Services[i].Name]
			if s != nil {
				state.Services[i].Revision = hashText(running.RevisionOf(s.Name))
			} else if running != accepted && accepted.Desired.Service(state.Services[i].Name) != nil {
				state.Services[i].Reason = "only the revision that was rolled back has this service"
			}
			state.Services[i].Note = cmp.Or(verified.SeparateData(accepted.Desired, s), verified.UnmergedData(accepted.Desired, s, replicas))
		}
	}
	state.Sync = syncAxis(in.View, accepted, recorded, isPending)
	if accepted != nil && accepted.Removed {
		state.Code, state.Reason = CodeDataHeld, "the deployment was removed, and keeps running while another deployment waits for its data"
	}
	return state
}

func serviceStatuses(in Input, deployment string, specs map[string]*desired.Service, replicas []cluster.Replica) []Service {
	byService := map[string][]cluster.Replica{}
	for name := range specs {
		byService[name] = nil
	}
	for _, r := range replicas {
		if !cluster.IsExecService(r.Service) { // Deployment.Actions has the one-off commands
			byService[r.Service] = append(byService[r.Service], r)
		}
	}
	out := make([]Service, 0, len(byService))
	for name, list := range byService {
		out = append(out, serviceStatus(in, deployment, name, specs[name], list))
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Name < out[j].Name })
	return out
}

func serviceStatus(in Input, deployment, name string, spec *desired.Service, replicas []cluster.Replica) Service {
	s := Service{Name: name, Replicas: []Replica{}}
	record, found := in.Snapshot.Service(deployment, name)
	if found {
		s.Rollout, s.Code, s.Reason = rolloutStatus(viewOfRollout(in, &record), &record, spec)
	}
	if s.Code == CodeFinished && record.Rollout.CanaryNote() != "" {
		s.CanaryNote, s.Reason, s.Code = s.Reason, "", ""
	}
	if spec != nil {
		s.Mode, s.Image, s.Desired = string(spec.Mode), spec.Container.Image, spec.Replicas
		s.setLimits(&spec.Container.Resources)
		if spec.Mode == desired.Global {
			s.Desired = countSlots(replicas)
		}
		if spec.Triggered() {
			s.Desired = 0 // runs only on a schedule or on request
		}
	}
	sort.Slice(replicas, func(i, j int) bool {
		if replicas[i].Slot != replicas[j].Slot {
			return replicas[i].Slot < replicas[j].Slot
		}
		return replicas[i].Serial < replicas[j].Serial
	})
	replicas = lastRunOnly(spec, replicas)
	s.countRestarts(replicas, spec, &record, in.Now)
	for i := range replicas {
		r := &replicas[i]
		current := spec != nil && r.SpecHash == spec.SpecHash
		own, _ := in.View.Spec(deployment, name, r.SpecHash)
		switch {
		case !r.Due.IsZero():
		case current && r.Completed(own):
			s.Healthy++
			s.Updated++
		// The last reports from a node with an outage are stale. The scheduler ignores them too.
		case r.Phase.Live() && !r.Stop && outageOf(in.Snapshot, r.Node) == "":
			s.Running++
			if current {
				s.Updated++
			}
			if r.Serving(own) && closedPort(in, r) == 0 {
				s.Healthy++
			}
		}
		if current && r.ImageDigest != "" {
			s.Digest = r.ImageDigest
		}
		if r.Phase != cluster.Lost || !hasLiveReplacement(replicas[i+1:], r.Slot) {
			status := replicaStatus(r, own)
			correctPhase(in, r, &status)
			if move := record.Rollout.DescribeMove(r); status.Reason == "" && move != "" {
				status.Code, status.Reason = CodeMoving, move
			}
			s.Replicas = append(s.Replicas, status)
		}
	}
	return s
}

// rolloutStatus returns the rollout state and reason to show for a service. spec is the service's
// current spec, or nil if the service was removed or its spec is unknown.
func rolloutStatus(view *verified.View, record *cluster.Service, spec *desired.Service) (state cluster.RolloutState, code Code, reason string) {
	var accepted *verified.Accepted
	if view != nil {
		accepted = view.Deployments[record.Deployment]
	}
	ro := &record.Rollout
	switch {
	case spec == nil && view != nil && (accepted == nil || accepted.Desired != nil):
		return cluster.RolloutNone, CodeRemoving, "the service is being removed"
	case spec != nil && spec.SpecHash != ro.SpecHash:
		// The recorded rollout is for an earlier spec. The scheduler has not started on this spec
		// yet.
		return cluster.RolloutNone, codeIf(record.Reason, ServiceCode(record)), record.Reason
	case spec != nil && ro.State == cluster.RolloutPaused && ro.Revision != accepted.RevisionOf(record.Name):
		return cluster.RolloutProgressing, codeIf(record.Reason, ServiceCode(record)), record.Reason // a newer revision resumes the rollout
	case record.Reason != "":
		return ro.State, codeIf(record.Reason, ServiceCode(record)), record.Reason
	case ro.State == cluster.RolloutPaused:
		return ro.State, codeIf(ro.Reason, CodeRolloutPaused), ro.Reason
	case ro.Move() != nil:
		return ro.State, codeIf(ro.Reason, CodeMoving), ro.Reason
	case ro.State == cluster.RolloutDone:
		return ro.State, codeIf(ro.Reason, CodeFinished), ro.Reason
	}
	return ro.State, codeIf(ro.Reason, CodeInProgress), ro.Reason
}

// countSlots returns the number of distinct slots among the replicas. That can be less than the
// number of replicas, because a slot also holds replicas that have ended or are being replaced.
func countSlots(replicas []cluster.Replica) int {
	slots := map[int]bool{}
	for i := range replicas {
		slots[replicas[i].Slot] = true
	}
	return len(slots)
}

// hasLiveReplacement reports whether any of the given replicas is running in the given slot.
func hasLiveReplacement(later []cluster.Replica, slot int) bool {
	return slices.ContainsFunc(later, func(r cluster.Replica) bool { return r.Slot == slot && r.Phase.Live() })
}

func replicaStatus(r *cluster.Replica, spec *desired.Service) Replica {
	s := Replica{
		ID: r.ID, Slot: r.Slot, Node: r.Node, Phase: r.ShownPhase(spec), Reason: r.Reason, Code: codeIf(r.Reason, ReplicaCode(r)),
		Revision: hashText(r.Revision), SpecHash: r.SpecHash, ContainerID: r.ContainerID, Address: r.Address, Restarts: restartStatus(r.Restarts),
	}
	if s.Digest = r.ImageDigest; spec != nil {
		s.Image = spec.Container.Image
	}
	if !r.StartedAt.IsZero() {
		at := r.StartedAt
		s.StartedAt = &at
	}
	if r.Stop && r.Phase.Live() { // the node reports Stopping only if the stop is slow
		s.Phase = cluster.Stopping
	}
	return s
}

func hashText(h signing.Hash) string {
	if h.IsZero() {
		return ""
	}
	return h.String()
}

func emptyNotNil(s []string) []string {
	if s == nil {
		return []string{}
	}
	return s
}
