package cluster

import (
	"fmt"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

func (w *encoder) actor(a Actor) *jacov1.Actor {
	return &jacov1.Actor{Kind: string(a.Kind), Name: a.Name}
}

func (r *decoder) actor(m *jacov1.Actor) Actor {
	return Actor{Kind: ActorKind(m.GetKind()), Name: m.GetName()}
}

func (c *InitCluster) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_InitCluster{InitCluster: &jacov1.InitCluster{Meta: w.meta(c.Meta), Node: w.node(c.Node)}}
}

func (c *UpdateNode) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_UpdateNode{UpdateNode: &jacov1.UpdateNode{Node: w.node(c.Node), Expect: c.Expect}}
}

func (c *PutObjects) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_PutObjects{PutObjects: &jacov1.PutObjects{Objects: each(c.Objects, w.object)}}
}

func (c *AdvanceRevision) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_AdvanceRevision{AdvanceRevision: &jacov1.AdvanceRevision{Claim: w.claim(c.Claim)}}
}

func (c *RecordRefusal) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_RecordRefusal{RecordRefusal: &jacov1.RecordRefusal{Refusal: w.refusal(c.Refusal)}}
}

func (c *SetSync) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_SetSync{SetSync: &jacov1.SetSync{
		State: string(c.State), Reason: w.text(c.Reason), Head: w.hash(c.Head), Awaits: w.pending(c.WaitsFor),
		Unsigned: w.pendingList(c.Unsigned), Releases: w.pendingList(c.Releases),
	}}
}

func (c *ReportReplicas) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportReplicas{ReportReplicas: &jacov1.ReportReplicas{
		Node: c.Node, Reports: each(c.Reports, w.report),
	}}
}

func (c *RecordEvents) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_RecordEvents{RecordEvents: &jacov1.RecordEvents{Events: each(c.Events, w.event)}}
}

func (c *PutSealed) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_PutSealed{PutSealed: &jacov1.PutSealed{Items: each(c.Items, w.sealed)}}
}

func (c *PutToken) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_PutToken{PutToken: &jacov1.PutToken{Token: w.token(c.Token)}}
}

func (c *RevokeToken) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_RevokeToken{RevokeToken: &jacov1.RevokeToken{Id: c.ID, Name: c.Name, Reason: w.text(c.Reason)}}
}

func (c *AdmitNode) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_AdmitNode{AdmitNode: &jacov1.AdmitNode{Node: w.node(c.Node), Token: c.Token}}
}

func (c *RemoveNode) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_RemoveNode{RemoveNode: &jacov1.RemoveNode{Name: c.Name, Reason: w.text(c.Reason)}}
}

func (c *ReportMesh) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportMesh{ReportMesh: &jacov1.ReportMesh{
		Node: c.Node, PublicKey: w.digest(c.PublicKey), Port: uint32(c.Port), Mode: c.Mode, Clean: c.Clean,
	}}
}

func (c *SetFormat) encode(_ *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_SetFormat{SetFormat: &jacov1.SetFormat{Format: c.Format}}
}

func (c *MoveRepo) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_MoveRepo{MoveRepo: w.moveRepo(c)}
}

func (c *RequestRun) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_RequestRun{RequestRun: &jacov1.RequestRun{Request: w.runRequest(c.Request)}}
}

func (c *objectDigests) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ObjectDigests{ObjectDigests: &jacov1.ObjectDigests{Objects: each(c.Objects, w.objectDigest)}}
}

func (c *ReportBackupResult) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportBackupResult{ReportBackupResult: &jacov1.ReportBackupResult{Engine: w.text(c.DockerName), Result: w.backupResult(c.Result)}}
}

func (c *ReportFencing) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportFencing{ReportFencing: &jacov1.ReportFencing{Node: c.Node, Volumes: each(c.Volumes, w.text)}}
}

func (c *ReportBackup) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportBackup{ReportBackup: &jacov1.ReportBackup{Node: c.Node, Engine: w.text(c.DockerName), Backup: w.backup(c.Backup)}}
}

// command decodes m.Command. An entry without a command is malformed.
//
//nolint:funlen // one case for each command
func (r *decoder) command(m *jacov1.Entry) Command {
	switch c := m.GetCommand().(type) {
	case *jacov1.Entry_InitCluster:
		return &InitCluster{Meta: r.meta(c.InitCluster.GetMeta()), Node: r.node(c.InitCluster.GetNode())}
	case *jacov1.Entry_UpdateNode:
		return &UpdateNode{Node: r.node(c.UpdateNode.GetNode()), Expect: c.UpdateNode.GetExpect()}
	case *jacov1.Entry_PutObjects:
		return &PutObjects{Objects: each(c.PutObjects.GetObjects(), r.object)}
	case *jacov1.Entry_AdvanceRevision:
		return &AdvanceRevision{Claim: r.claim(c.AdvanceRevision.GetClaim())}
	case *jacov1.Entry_RetireEvidence:
		return r.retireEvidence(c.RetireEvidence)
	case *jacov1.Entry_RecordRefusal:
		return &RecordRefusal{Refusal: r.refusal(c.RecordRefusal.GetRefusal())}
	case *jacov1.Entry_SetSync:
		return r.setSync(c.SetSync)
	case *jacov1.Entry_ApplyPlan:
		return r.plan(c.ApplyPlan)
	case *jacov1.Entry_ReportReplicas:
		return &ReportReplicas{Node: c.ReportReplicas.GetNode(), Reports: each(c.ReportReplicas.GetReports(), r.report)}
	case *jacov1.Entry_RecordEvents:
		return &RecordEvents{Events: each(c.RecordEvents.GetEvents(), r.event)}
	case *jacov1.Entry_PutSealed:
		return &PutSealed{Items: each(c.PutSealed.GetItems(), r.sealed)}
	case *jacov1.Entry_PutToken:
		return &PutToken{Token: r.token(c.PutToken.GetToken())}
	case *jacov1.Entry_RevokeToken:
		return &RevokeToken{ID: c.RevokeToken.GetId(), Name: c.RevokeToken.GetName(), Reason: c.RevokeToken.GetReason()}
	case *jacov1.Entry_AdmitNode:
		return &AdmitNode{Node: r.node(c.AdmitNode.GetNode()), Token: c.AdmitNode.GetToken()}
	case *jacov1.Entry_RemoveNode:
		return &RemoveNode{Name: c.RemoveNode.GetName(), Reason: c.RemoveNode.GetReason()}
	case *jacov1.Entry_ReportMesh:
		p := c.ReportMesh
		return &ReportMesh{Node: p.GetNode(), PublicKey: r.digest(p.GetPublicKey()), Port: r.port(p.GetPort()), Mode: p.GetMode(), Clean: p.GetClean()}
	case *jacov1.Entry_WriteCertificates:
		return r.writeCertificates(c.WriteCertificates)
	case *jacov1.Entry_LockCertificates:
		return r.lockCertificates(c.LockCertificates)
	case *jacov1.Entry_SetFormat:
		return &SetFormat{Format: r.format(c.SetFormat.GetFormat())}
	case *jacov1.Entry_RotateCa:
		p := c.RotateCa
		return &RotateCA{Step: RotationStep(p.GetStep()), CA: r.ca(p.GetCa()), Key: r.sealed(p.GetKey())}
	case *jacov1.Entry_ReportKeys:
		p := c.ReportKeys
		return &ReportKeys{
			Node: p.GetNode(), Generation: p.GetGeneration(), Stage: KeyStage(p.GetStage()),
			CertificateKey: r.digest(p.GetCertificateKey()), SealKey: p.GetSealKey(),
		}
	case *jacov1.Entry_RotateSecret:
		p := c.RotateSecret
		return &RotateSecret{
			Step: RotationStep(p.GetStep()), Generation: p.GetGeneration(), Stale: r.staleSecrets(p.GetStale()), Items: each(p.GetItems(), r.sealed),
		}
	case *jacov1.Entry_ReportBackupKeyRead:
		return &ReportBackupKeyRead{Generation: c.ReportBackupKeyRead.GetGeneration()}
	case *jacov1.Entry_MoveRepo:
		return r.moveRepo(c.MoveRepo)
	case *jacov1.Entry_RequestRun:
		return &RequestRun{Request: r.runRequest(c.RequestRun.GetRequest())}
	case *jacov1.Entry_ReportVolumes:
		return r.reportVolumes(c.ReportVolumes)
	case *jacov1.Entry_ReportBackupResult:
		return &ReportBackupResult{DockerName: c.ReportBackupResult.GetEngine(), Result: r.backupResult(c.ReportBackupResult.GetResult())}
	case *jacov1.Entry_ReportFencing:
		return &ReportFencing{Node: c.ReportFencing.GetNode(), Volumes: c.ReportFencing.GetVolumes()}
	case *jacov1.Entry_ReportCopy:
		return r.reportCopy(c.ReportCopy)
	case *jacov1.Entry_ReportBackupList:
		return r.reportBackupList(c.ReportBackupList)
	case *jacov1.Entry_RecordServing:
		return r.recordServing(c.RecordServing)
	case *jacov1.Entry_ReportBackupChoice:
		return r.reportBackupChoice(c.ReportBackupChoice)
	case *jacov1.Entry_ReportBackup:
		return &ReportBackup{Node: c.ReportBackup.GetNode(), DockerName: c.ReportBackup.GetEngine(), Backup: r.backup(c.ReportBackup.GetBackup())}
	case *jacov1.Entry_CertificateDigests:
		return r.certificateDigests(c.CertificateDigests)
	case *jacov1.Entry_ObjectDigests:
		return &objectDigests{Objects: each(c.ObjectDigests.GetObjects(), r.objectDigest)}
	}
	r.fail(fmt.Errorf("%w: no command", ErrInvalid))
	return nil
}

func (r *decoder) setSync(m *jacov1.SetSync) *SetSync {
	return &SetSync{
		State: SyncState(m.GetState()), Reason: m.GetReason(), Head: r.hash(m.GetHead()), WaitsFor: r.pending(m.GetAwaits()),
		Unsigned: r.pendingList(m.GetUnsigned()), Releases: r.pendingList(m.GetReleases()),
	}
}

func (c *ApplyPlan) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ApplyPlan{ApplyPlan: &jacov1.ApplyPlan{
		Expect:      each(c.Expect, w.expectation),
		Create:      each(c.Create, w.replica),
		Stop:        c.Stop,
		Remove:      c.Remove,
		Services:    each(c.Services, w.service),
		DropService: each(c.DropService, w.serviceKey),
		Deployments: each(c.Deployments, w.deployment),
		DropStatus:  c.DropDeployments,
		Lose:        c.Lose,
		Blocks:      each(c.Blocks, w.nodeBlock),
		Slices:      each(c.Slices, w.slice),
		DropSlices:  each(c.DropSlices, w.sliceKey),
		Volumes:     each(c.Volumes, w.volume),
		HostPaths:   each(c.HostPaths, w.hostPath),
		Checks:      each(c.Checks, w.checkChange),
	}}
}

func (r *decoder) plan(m *jacov1.ApplyPlan) *ApplyPlan {
	return &ApplyPlan{
		Expect:          each(m.GetExpect(), r.expectation),
		Create:          each(m.GetCreate(), r.replica),
		Stop:            m.GetStop(),
		Remove:          m.GetRemove(),
		Services:        each(m.GetServices(), r.service),
		DropService:     each(m.GetDropService(), r.serviceKey),
		Deployments:     each(m.GetDeployments(), r.deployment),
		DropDeployments: m.GetDropStatus(),
		Lose:            m.GetLose(),
		Blocks:          each(m.GetBlocks(), r.nodeBlock),
		Slices:          each(m.GetSlices(), r.slice),
		DropSlices:      each(m.GetDropSlices(), r.sliceKey),
		Volumes:         each(m.GetVolumes(), r.volume),
		HostPaths:       each(m.GetHostPaths(), r.hostPath),
		Checks:          each(m.GetChecks(), r.checkChange),
	}
}

func (w *encoder) checkChange(c CheckChange) *jacov1.CheckChange {
	return &jacov1.CheckChange{Replica: c.Replica, Revision: w.hash(c.Revision), SpecHash: c.SpecHash}
}

func (r *decoder) checkChange(m *jacov1.CheckChange) CheckChange {
	return CheckChange{Replica: m.GetReplica(), Revision: r.hash(m.GetRevision()), SpecHash: m.GetSpecHash()}
}

func (w *encoder) expectation(e Expectation) *jacov1.Expectation {
	return &jacov1.Expectation{Kind: w.expectKind(e.Kind), Key: e.Key, ModifyIndex: e.ModifyIndex}
}

func (r *decoder) expectation(m *jacov1.Expectation) Expectation {
	return Expectation{Kind: r.expectKind(m.GetKind()), Key: m.GetKey(), ModifyIndex: m.GetModifyIndex()}
}

func (w *encoder) serviceKey(k ServiceKey) *jacov1.ServiceKey {
	return &jacov1.ServiceKey{Deployment: k.Deployment, Service: k.Service}
}

func (r *decoder) serviceKey(m *jacov1.ServiceKey) ServiceKey {
	return ServiceKey{Deployment: m.GetDeployment(), Service: m.GetService()}
}

func (w *encoder) report(p ReplicaReport) *jacov1.ReplicaReport {
	return &jacov1.ReplicaReport{
		Id: p.ID, Phase: w.phase(p.Phase), Reason: w.text(p.Reason), ContainerId: p.ContainerID,
		ImageDigest: p.ImageDigest, Address: p.Address, ExitCode: int64(p.ExitCode),
		StartedAt: w.time(p.StartedAt), NoHealthcheck: p.NoHealthcheck, Drift: p.Drift,
		Addresses: string(p.Addresses), ReasonCode: string(p.ReasonCode), Ports: w.ports(p.Ports), StartPeriodNanoseconds: int64(p.StartPeriod),
		Check: w.check(p.Check),
	}
}

func (r *decoder) report(m *jacov1.ReplicaReport) ReplicaReport {
	return ReplicaReport{
		ID: m.GetId(), Phase: r.phase(m.GetPhase()), Reason: m.GetReason(), ContainerID: m.GetContainerId(),
		ImageDigest: m.GetImageDigest(), Address: m.GetAddress(), ExitCode: int(m.GetExitCode()),
		StartedAt: r.time(m.GetStartedAt()), NoHealthcheck: m.GetNoHealthcheck(), Drift: m.GetDrift(),
		Addresses: NetworkAddresses(m.GetAddresses()), ReasonCode: ReplicaReason(m.GetReasonCode()), Ports: r.ports(m.GetPorts()),
		StartPeriod: time.Duration(m.GetStartPeriodNanoseconds()), Check: r.check(m.GetCheck()),
	}
}

func (w *encoder) event(e Event) *jacov1.Event {
	m := &jacov1.Event{
		Type: string(e.Type), Node: e.Node, Deployment: e.Deployment, Service: e.Service,
		Replica: e.Replica, Revision: w.hash(e.Revision), Message: w.text(e.Message), Epoch: e.Epoch,
	}
	// Omit these nested messages when they are empty, because FormatOf counts a field that is present.
	if t := e.Timing; t != (ClaimTiming{}) {
		m.Timing = &jacov1.ClaimTiming{Claim: t.Claim, Timely: t.Timely, Detail: w.text(t.Detail)}
	}
	if n := e.Notification; n != (Notification{}) {
		m.Notification = &jacov1.Notification{Receiver: w.text(n.Receiver), Subject: w.text(n.Subject), Value: w.text(n.Value)}
	}
	return m
}

func (r *decoder) event(m *jacov1.Event) Event {
	t, n := m.GetTiming(), m.GetNotification()
	return Event{
		Type: EventType(m.GetType()), Node: m.GetNode(), Deployment: m.GetDeployment(), Service: m.GetService(),
		Replica: m.GetReplica(), Revision: r.hash(m.GetRevision()), Message: m.GetMessage(), Epoch: m.GetEpoch(),
		Timing:       ClaimTiming{Claim: t.GetClaim(), Timely: t.GetTimely(), Detail: t.GetDetail()},
		Notification: Notification{Receiver: n.GetReceiver(), Subject: n.GetSubject(), Value: n.GetValue()},
	}
}

func (w *encoder) object(o StoredObject) *jacov1.StoredObject {
	return &jacov1.StoredObject{Id: w.hash(o.ID), Type: w.objectType(o.Type), Data: o.Data}
}

func (r *decoder) object(m *jacov1.StoredObject) StoredObject {
	return StoredObject{
		ID:     r.hash(m.GetId()),
		Object: signing.Object{Type: r.objectType(m.GetType()), Data: r.bytes(m.GetData())},
	}
}

func (w *encoder) objectDigest(o objectDigest) *jacov1.ObjectDigest {
	return &jacov1.ObjectDigest{
		Id: w.hash(o.ID), Type: w.objectType(signing.ObjectType(o.Type)), Size: o.Size, Sha256: w.digest(o.SHA256),
	}
}

func (r *decoder) objectDigest(m *jacov1.ObjectDigest) objectDigest {
	return objectDigest{
		ID: r.hash(m.GetId()), Type: uint8(r.objectType(m.GetType())), Size: m.GetSize(), SHA256: r.digest(m.GetSha256()),
	}
}
