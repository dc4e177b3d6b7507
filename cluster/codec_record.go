package cluster

import (
	"time"

	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

func (w *encoder) meta(v Meta) *jacov1.Meta {
	return &jacov1.Meta{
		Id: v.ID, Name: v.Name, Ca: v.CA, Keys: w.keyring(v.Keys), Environments: v.Environments,
		Repo: &jacov1.Repo{
			Url: v.Repo.URL, Branch: v.Repo.Branch, Owner: v.Repo.Owner, KnownHosts: v.Repo.KnownHosts,
		},
		Anchor: w.hash(v.Anchor), InitializedAt: w.time(v.InitializedAt), ActionsFrom: w.time(v.ActionsFrom), Recovered: v.Recovered,
		CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex, Pool: w.prefix(v.Pool), Format: v.Format,
	}
}

func (r *decoder) meta(m *jacov1.Meta) Meta {
	return Meta{
		ID: m.GetId(), Name: m.GetName(), CA: r.bytes(m.GetCa()), Keys: r.keyring(m.GetKeys()), Environments: m.GetEnvironments(),
		Repo: Repo{
			URL: m.GetRepo().GetUrl(), Branch: m.GetRepo().GetBranch(), Owner: m.GetRepo().GetOwner(),
			KnownHosts: r.bytes(m.GetRepo().GetKnownHosts()),
		},
		Anchor: r.hash(m.GetAnchor()), InitializedAt: r.time(m.GetInitializedAt()), ActionsFrom: r.time(m.GetActionsFrom()), Recovered: m.GetRecovered(),
		CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(), Pool: r.prefix(m.GetPool()), Format: r.format(m.GetFormat()),
	}
}

func (w *encoder) node(v Node) *jacov1.Node {
	return &jacov1.Node{
		Name: v.Name, Address: v.Address, CertificateKey: w.digest(v.CertificateKey), SealKey: v.SealKey,
		KeyStage: string(v.Rotation.Stage), NextKey: w.digest(v.Rotation.NextKey),
		State: string(v.State), Since: w.time(v.Since), Reason: w.text(v.Reason), Version: v.Version,
		Cause: string(v.Cause), ClockWarning: w.text(v.ClockWarning), HostAddresses: w.text(string(v.HostAddresses)),
		Cpu: v.CPU, Memory: v.Memory, CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
	}
}

func (r *decoder) node(m *jacov1.Node) Node {
	return Node{
		Name: m.GetName(), Address: m.GetAddress(), CertificateKey: r.digest(m.GetCertificateKey()), SealKey: m.GetSealKey(),
		Rotation: NodeRotation{Stage: KeyStage(m.GetKeyStage()), NextKey: r.digest(m.GetNextKey())},
		State:    NodeState(m.GetState()), Since: r.time(m.GetSince()), Reason: m.GetReason(), Version: m.GetVersion(),
		Cause: NodeCause(m.GetCause()), ClockWarning: m.GetClockWarning(), HostAddresses: HostAddresses(m.GetHostAddresses()),
		CPU: m.GetCpu(), Memory: m.GetMemory(), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
	}
}

func (w *encoder) claim(v Claim) *jacov1.Claim {
	return &jacov1.Claim{
		Number: v.Number, From: w.hash(v.From), Commit: w.hash(v.Commit), Digest: w.digest(v.Digest),
		Time: w.time(v.Time), Index: v.Index, Tags: each(v.Tags, w.hash), Rules: uint32(v.Rules),
	}
}

func (r *decoder) claim(m *jacov1.Claim) Claim {
	return Claim{
		Number: m.GetNumber(), From: r.hash(m.GetFrom()), Commit: r.hash(m.GetCommit()), Digest: r.digest(m.GetDigest()),
		Time: r.time(m.GetTime()), Index: m.GetIndex(), Tags: each(m.GetTags(), r.hash), Rules: signing.Rules(m.GetRules()),
	}
}

func (w *encoder) refusal(v Refusal) *jacov1.Refusal {
	return &jacov1.Refusal{
		Head: w.hash(v.Head), Commit: w.hash(v.Commit), Reason: string(v.Reason), Detail: w.text(v.Detail),
		Advice: w.text(v.Advice), Time: w.time(v.Time), CreateIndex: v.CreateIndex,
	}
}

func (r *decoder) refusal(m *jacov1.Refusal) Refusal {
	return Refusal{
		Head: r.hash(m.GetHead()), Commit: r.hash(m.GetCommit()), Reason: signing.Reason(m.GetReason()), Detail: m.GetDetail(),
		Advice: m.GetAdvice(), Time: r.time(m.GetTime()), CreateIndex: m.GetCreateIndex(),
	}
}

func (w *encoder) sync(v Sync) *jacov1.Sync {
	return &jacov1.Sync{
		State: string(v.State), Reason: w.text(v.Reason), Head: w.hash(v.Head), Since: w.time(v.Since),
		ModifyIndex: v.ModifyIndex, Awaits: w.pending(v.WaitsFor), Unsigned: w.pendingList(v.Unsigned), Releases: w.pendingList(v.Releases),
	}
}

func (r *decoder) sync(m *jacov1.Sync) Sync {
	return Sync{
		State: SyncState(m.GetState()), Reason: m.GetReason(), Head: r.hash(m.GetHead()), Since: r.time(m.GetSince()),
		ModifyIndex: m.GetModifyIndex(), WaitsFor: r.pending(m.GetAwaits()), Unsigned: r.pendingList(m.GetUnsigned()),
		Releases: r.pendingList(m.GetReleases()),
	}
}

func (w *encoder) pending(v *signing.Pending) *jacov1.Pending {
	if v == nil {
		return nil
	}
	return &jacov1.Pending{
		Unit: w.text(v.Unit), Revision: w.hash(v.Revision), Have: each(v.Have, w.text), Need: int64(v.Need),
		Eligible: each(v.Eligible, w.text), Paths: each(v.Paths, w.text), Reason: w.text(v.Reason), Command: w.text(v.Command),
		Unsigned: each(v.Unsigned, w.hash), Invalid: v.Invalid, ImageTags: each(v.ImageTags, w.text),
	}
}

func (w *encoder) pendingList(list []signing.Pending) []*jacov1.Pending {
	return each(list, func(p signing.Pending) *jacov1.Pending { return w.pending(&p) })
}

func (r *decoder) pendingList(list []*jacov1.Pending) []signing.Pending {
	return each(list, func(m *jacov1.Pending) signing.Pending { return *r.pending(m) })
}

func (r *decoder) pending(m *jacov1.Pending) *signing.Pending {
	if m == nil {
		return nil
	}
	return &signing.Pending{
		Unit: m.GetUnit(), Revision: r.hash(m.GetRevision()), Have: m.GetHave(), Need: int(m.GetNeed()),
		Eligible: m.GetEligible(), Paths: m.GetPaths(), Reason: m.GetReason(), Command: m.GetCommand(),
		Unsigned: each(m.GetUnsigned(), r.hash), Invalid: m.GetInvalid(), ImageTags: m.GetImageTags(),
	}
}

func (w *encoder) replica(v Replica) *jacov1.Replica {
	return &jacov1.Replica{
		Id: v.ID, Deployment: v.Deployment, Service: v.Service, Slot: int64(v.Slot), Serial: v.Serial,
		Node: v.Node, Revision: w.hash(v.Revision), SpecHash: v.SpecHash, Stop: v.Stop,
		Attempt: int64(v.Attempt), CreatedAt: w.time(v.CreatedAt), Phase: w.phase(v.Phase),
		Reason: w.text(v.Reason), ReasonCode: string(v.ReasonCode), ContainerId: v.ContainerID, ImageDigest: v.ImageDigest, Address: v.Address,
		ExitCode: int64(v.ExitCode), Drift: v.Drift, StartedAt: w.time(v.StartedAt), HealthyAt: w.time(v.HealthyAt),
		FinishedAt: w.time(v.FinishedAt), CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
		Addresses: string(v.Addresses), StopIndex: v.StopIndex, Due: w.time(v.Due), Request: w.digest(v.Request), Restarts: w.restarts(v.Restarts),
		Ports: w.ports(v.Ports), PortsAt: w.time(v.PortsAt), StartPeriodNanoseconds: int64(v.StartPeriod),
		Check: w.check(v.Check), RespondsAt: w.time(v.RespondsAt), FirstSpecHash: v.FirstSpecHash,
	}
}

func (r *decoder) replica(m *jacov1.Replica) Replica {
	return Replica{
		ID: m.GetId(), Deployment: m.GetDeployment(), Service: m.GetService(), Slot: int(m.GetSlot()), Serial: m.GetSerial(),
		Node: m.GetNode(), Revision: r.hash(m.GetRevision()), SpecHash: m.GetSpecHash(), Stop: m.GetStop(),
		Attempt: int(m.GetAttempt()), CreatedAt: r.time(m.GetCreatedAt()), Phase: r.phase(m.GetPhase()),
		Reason: m.GetReason(), ReasonCode: ReplicaReason(m.GetReasonCode()),
		ContainerID: m.GetContainerId(), ImageDigest: m.GetImageDigest(), Address: m.GetAddress(),
		ExitCode: int(m.GetExitCode()), Drift: m.GetDrift(), StartedAt: r.time(m.GetStartedAt()), HealthyAt: r.time(m.GetHealthyAt()),
		FinishedAt: r.time(m.GetFinishedAt()), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
		Addresses: NetworkAddresses(m.GetAddresses()), StopIndex: m.GetStopIndex(),
		Due: r.time(m.GetDue()), Request: r.digest(m.GetRequest()), Restarts: r.restarts(m.GetRestarts()),
		Ports: r.ports(m.GetPorts()), PortsAt: r.time(m.GetPortsAt()), StartPeriod: time.Duration(m.GetStartPeriodNanoseconds()),
		Check: r.check(m.GetCheck()), RespondsAt: r.time(m.GetRespondsAt()), FirstSpecHash: m.GetFirstSpecHash(),
	}
}

func (w *encoder) restarts(v Restarts) *jacov1.Restarts {
	if v == (Restarts{}) {
		return nil
	}
	return &jacov1.Restarts{
		Count: int64(v.Count), Since: w.time(v.Since), Reason: w.text(v.Reason), ExitCode: int64(v.ExitCode), OomKills: int64(v.OOMKills),
		Crashes: int64(v.Streak.Crashes), FirstCrash: w.time(v.Streak.First), LastCrash: w.time(v.Streak.Last),
	}
}

func (r *decoder) restarts(m *jacov1.Restarts) Restarts {
	return Restarts{
		Count: int(m.GetCount()), Since: r.time(m.GetSince()), Reason: m.GetReason(), ExitCode: int(m.GetExitCode()), OOMKills: int(m.GetOomKills()),
		Streak: CrashStreak{Crashes: int(m.GetCrashes()), First: r.time(m.GetFirstCrash()), Last: r.time(m.GetLastCrash())},
	}
}

func (w *encoder) service(v Service) *jacov1.Service {
	return &jacov1.Service{
		Deployment: v.Deployment, Name: v.Name, NextSerial: v.NextSerial,
		Rollout: &jacov1.Rollout{
			State: string(v.Rollout.State), Revision: w.hash(v.Rollout.Revision), SpecHash: v.Rollout.SpecHash,
			Reason: w.text(v.Rollout.Reason), Failures: int64(v.Rollout.Failures),
			StartedAt: w.time(v.Rollout.StartedAt), StepAt: w.time(v.Rollout.StepAt), Move: w.slotMove(v.Rollout.SlotMove),
		},
		Reason: w.text(v.Reason), ReasonCode: string(v.ReasonCode), CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
		Decided: w.time(v.Decided), Schedule: v.Schedule, RerunFrom: v.RerunFrom,
		GateData: each(v.GateData, func(d DataBranch) *jacov1.DataBranch {
			return &jacov1.DataBranch{Engine: d.DockerName, Branch: d.Branch}
		}),
		ReplaceBefore: v.ReplaceBefore, Completes: v.Completes, Request: w.digest(v.Request), Depth: v.Depth, Heals: v.Heals,
		Dependencies: each(v.Dependencies, func(d DependencyDigest) *jacov1.DependencyDigest {
			return &jacov1.DependencyDigest{Service: d.Service, Digest: d.Digest}
		}),
	}
}

func (r *decoder) service(m *jacov1.Service) Service {
	ro := m.GetRollout()
	return Service{
		Deployment: m.GetDeployment(), Name: m.GetName(), NextSerial: m.GetNextSerial(),
		Rollout: Rollout{
			State: RolloutState(ro.GetState()), Revision: r.hash(ro.GetRevision()), SpecHash: ro.GetSpecHash(),
			Reason: ro.GetReason(), Failures: int(ro.GetFailures()),
			StartedAt: r.time(ro.GetStartedAt()), StepAt: r.time(ro.GetStepAt()), SlotMove: r.slotMove(ro.GetMove()),
		},
		Reason: m.GetReason(), ReasonCode: ServiceReason(m.GetReasonCode()), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
		Decided: r.time(m.GetDecided()), Schedule: m.GetSchedule(), RerunFrom: m.GetRerunFrom(),
		GateData: each(m.GetGateData(), func(d *jacov1.DataBranch) DataBranch {
			return DataBranch{DockerName: d.GetEngine(), Branch: d.GetBranch()}
		}),
		ReplaceBefore: m.GetReplaceBefore(), Completes: m.GetCompletes(), Request: r.digest(m.GetRequest()), Depth: m.GetDepth(), Heals: m.GetHeals(),
		Dependencies: each(m.GetDependencies(), func(d *jacov1.DependencyDigest) DependencyDigest {
			return DependencyDigest{Service: d.GetService(), Digest: d.GetDigest()}
		}),
	}
}

// slotMove encodes v. It returns nil for the zero value.
func (w *encoder) slotMove(v SlotMove) *jacov1.SlotMove {
	if v == (SlotMove{}) {
		return nil
	}
	return &jacov1.SlotMove{State: string(v.State), Slot: int64(v.Slot), From: v.From, To: v.To, Why: w.text(v.Why), ForPressure: v.ForPressure}
}

func (r *decoder) slotMove(m *jacov1.SlotMove) SlotMove {
	return SlotMove{
		State: MoveState(m.GetState()), Slot: int(m.GetSlot()), From: m.GetFrom(), To: m.GetTo(), Why: m.GetWhy(), ForPressure: m.GetForPressure(),
	}
}

func (w *encoder) deploymentWithoutHold(v DeploymentStatus) *jacov1.DeploymentStatus {
	m := &jacov1.DeploymentStatus{
		Name: v.Name, Converged: w.hash(v.Converged), ConvergedAt: w.time(v.ConvergedAt),
		CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex, TakenBack: w.hash(v.RolledBack), Failure: w.text(v.Failure),
		FailedService: v.FailedService, PullCredentials: v.PullCredentials, Request: w.digest(v.Request),
		OnRequest: v.OnRequest, FailedReplica: v.FailedReplica, RollbackSignedAt: w.time(v.RollbackSignedAt),
		RollbackHold:     v.RollbackHold,
		Kept:             each(v.Kept, w.keptService),
		Downgraded:       each(v.Downgrade.Services, w.keptService),
		DowngradeFailure: w.text(v.Downgrade.Failure),
		Pulled:           w.hash(v.Pulled),
	}
	if len(v.Releases) > 0 {
		m.ConvergedBefore, m.ConvergedEarlier = w.hash(v.Releases[0]), each(v.Releases[1:], w.hash)
	}
	return m
}

func (r *decoder) deploymentWithoutHold(m *jacov1.DeploymentStatus) DeploymentStatus {
	var releases []signing.Hash
	if last := r.hash(m.GetConvergedBefore()); !last.IsZero() || len(m.GetConvergedEarlier()) > 0 {
		releases = append([]signing.Hash{last}, each(m.GetConvergedEarlier(), r.hash)...)
	}
	return DeploymentStatus{
		Name: m.GetName(), Converged: r.hash(m.GetConverged()), ConvergedAt: r.time(m.GetConvergedAt()),
		CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(), RolledBack: r.hash(m.GetTakenBack()), Failure: m.GetFailure(),
		FailedService: m.GetFailedService(), PullCredentials: m.GetPullCredentials(), Request: r.digest(m.GetRequest()),
		Releases: releases, OnRequest: m.GetOnRequest(), FailedReplica: m.GetFailedReplica(),
		RollbackSignedAt: r.time(m.GetRollbackSignedAt()),
		RollbackHold:     m.GetRollbackHold(),
		Pulled:           r.hash(m.GetPulled()),
		Kept:             each(m.GetKept(), r.keptService),
		Downgrade:        Downgrade{Services: each(m.GetDowngraded(), r.keptService), Failure: m.GetDowngradeFailure()},
	}
}

func (w *encoder) keptService(k KeptService) *jacov1.KeptService {
	return &jacov1.KeptService{Service: k.Service, Healthy: w.hash(k.Healthy), Starting: w.hash(k.Starting)}
}

func (r *decoder) keptService(k *jacov1.KeptService) KeptService {
	return KeptService{Service: k.GetService(), Healthy: r.hash(k.GetHealthy()), Starting: r.hash(k.GetStarting())}
}

func (w *encoder) sealed(v SealedItem) *jacov1.SealedItem {
	return &jacov1.SealedItem{Name: v.Name, Recipients: v.Recipients, Ciphertext: v.Ciphertext, ModifyIndex: v.ModifyIndex}
}

func (r *decoder) sealed(m *jacov1.SealedItem) SealedItem {
	return SealedItem{
		Name: m.GetName(), Recipients: m.GetRecipients(), Ciphertext: r.bytes(m.GetCiphertext()), ModifyIndex: m.GetModifyIndex(),
	}
}

func (w *encoder) token(v Token) *jacov1.Token {
	return &jacov1.Token{
		Id: v.ID, Kind: string(v.Kind), Hash: w.digest(v.Hash), ExpiresAt: w.time(v.ExpiresAt), UsedBy: v.UsedBy,
		Checkpoint: v.Checkpoint, CheckpointHash: w.digest(v.CheckpointHash), CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
		Name: v.Name, Owner: v.Owner, Node: v.Node, IssuedAt: w.time(v.IssuedAt), RevokedAt: w.time(v.RevokedAt), RevokeReason: w.text(v.RevokeReason),
		Deployments: v.Scope.Deployments, NoLogs: v.Scope.NoLogs,
	}
}

func (r *decoder) token(m *jacov1.Token) Token {
	return Token{
		ID: m.GetId(), Kind: TokenKind(m.GetKind()), Hash: r.digest(m.GetHash()), ExpiresAt: r.time(m.GetExpiresAt()), UsedBy: m.GetUsedBy(),
		Checkpoint: r.bytes(m.GetCheckpoint()), CheckpointHash: r.digest(m.GetCheckpointHash()), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
		Name: m.GetName(), Owner: m.GetOwner(), Node: m.GetNode(), IssuedAt: r.time(m.GetIssuedAt()),
		RevokedAt: r.time(m.GetRevokedAt()), RevokeReason: m.GetRevokeReason(),
		Scope: desired.ReadScope{Deployments: m.GetDeployments(), NoLogs: m.GetNoLogs()},
	}
}

func (w *encoder) segment(v Segment) *jacov1.AuditSegment {
	return &jacov1.AuditSegment{
		First: v.First, Last: v.Last, Head: w.digest(v.Head), Hash: w.digest(v.Hash),
		Evidence: v.Kind == EvidenceSegment, Catalog: v.Catalog, Claim: v.Claim,
	}
}

func (r *decoder) segment(m *jacov1.AuditSegment) Segment {
	s := Segment{First: m.GetFirst(), Last: m.GetLast(), Head: r.digest(m.GetHead()), Hash: r.digest(m.GetHash()), Catalog: m.GetCatalog(), Claim: m.GetClaim()}
	if m.GetEvidence() {
		s.Kind = EvidenceSegment
	}
	return s
}

func (w *encoder) position(v position) *jacov1.SnapshotHead {
	return &jacov1.SnapshotHead{
		Index: v.Index, Time: w.time(v.Time), AuditNumber: v.Audit.Number, AuditHash: w.digest(v.Audit.Hash),
	}
}

func (r *decoder) position(m *jacov1.SnapshotHead) position {
	return position{
		Index: m.GetIndex(), Time: r.time(m.GetTime()),
		Audit: AuditHead{Number: m.GetAuditNumber(), Hash: r.digest(m.GetAuditHash())},
	}
}

func (w *encoder) ports(v PortState) *jacov1.PortState {
	if v == (PortState{}) {
		return nil
	}
	return &jacov1.PortState{
		Reported: v.Reported, Open: string(v.Open), Closed: string(v.Closed), Dropped: string(v.Dropped),
		Loopback: string(v.Loopback), Other: string(v.Other),
	}
}

func (r *decoder) ports(m *jacov1.PortState) PortState {
	return PortState{
		Reported: m.GetReported(), Open: PortSet(m.GetOpen()), Closed: PortSet(m.GetClosed()), Dropped: PortSet(m.GetDropped()),
		Loopback: PortSet(m.GetLoopback()), Other: PortSet(m.GetOther()),
	}
}

func (w *encoder) check(v CheckState) *jacov1.CheckState {
	if v == (CheckState{}) {
		return nil
	}
	return &jacov1.CheckState{Responds: v.Responds, Tried: v.Tried, Failure: w.text(v.Failure)}
}

func (r *decoder) check(m *jacov1.CheckState) CheckState {
	return CheckState{Responds: m.GetResponds(), Tried: m.GetTried(), Failure: m.GetFailure()}
}

func (w *encoder) meshNode(v MeshNode) *jacov1.MeshNode {
	return &jacov1.MeshNode{
		Node: v.Node, PublicKey: w.digest(v.PublicKey), Port: uint32(v.Port), Mode: v.Mode,
		Blocks: each(v.Blocks, w.prefix), Next: w.address(v.Next), Lost: v.UncleanSince,
		CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
	}
}

func (r *decoder) meshNode(m *jacov1.MeshNode) MeshNode {
	return MeshNode{
		Node: m.GetNode(), PublicKey: r.digest(m.GetPublicKey()), Port: r.port(m.GetPort()), Mode: m.GetMode(),
		Blocks: each(m.GetBlocks(), r.prefix), Next: r.address(m.GetNext()), UncleanSince: m.GetLost(),
		CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
	}
}

func (w *encoder) slice(v Slice) *jacov1.Slice {
	return &jacov1.Slice{
		Network: v.Network, Node: v.Node, Serial: int64(v.Serial), Prefix: w.prefix(v.Prefix),
		CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex,
	}
}

func (r *decoder) slice(m *jacov1.Slice) Slice {
	return Slice{
		Network: m.GetNetwork(), Node: m.GetNode(), Serial: int(m.GetSerial()), Prefix: r.prefix(m.GetPrefix()),
		CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
	}
}

func (w *encoder) nodeBlock(b NodeBlock) *jacov1.NodeBlock {
	return &jacov1.NodeBlock{Node: b.Node, Prefix: w.prefix(b.Prefix)}
}

func (r *decoder) nodeBlock(m *jacov1.NodeBlock) NodeBlock {
	return NodeBlock{Node: m.GetNode(), Prefix: r.prefix(m.GetPrefix())}
}

func (w *encoder) sliceKey(k SliceKey) *jacov1.SliceKey {
	return &jacov1.SliceKey{Network: k.Network, Node: k.Node, Serial: int64(k.Serial)}
}

func (r *decoder) sliceKey(m *jacov1.SliceKey) SliceKey {
	return SliceKey{Network: m.GetNetwork(), Node: m.GetNode(), Serial: int(m.GetSerial())}
}
