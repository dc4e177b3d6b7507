package node

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jacod/node/quota"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
)

// logGate runs the leader's checks before it appends a node's command to the log. The state
// machine cannot run these checks, because they need the accepted files, the raft configuration or
// a clock. Package rpc has already checked that the command names no other node.
type logGate struct {
	node     string
	state    *cluster.State
	view     func() *verified.View
	raftLog  *raftlog.Client
	requests *requestChecker
	clock    func() time.Time

	quotas quota.Tracker // limits what other nodes add to the log
}

// nodeEvents are the event types that any node may record about itself. repositoryEvents are the
// types that the node with the embedded repository may record.
//
// Only the leader may record any other type, because a later leader reads some of those events
// back, and users trust them as the cluster's decisions.
var (
	nodeEvents = []cluster.EventType{
		cluster.EventDriftCorrected, cluster.EventEngineLost, cluster.EventEngineBack, cluster.EventVolumePruned, cluster.EventStopUnconfirmed,
		cluster.EventLeaderMisbehaviour, cluster.EventReanchored, cluster.EventUpgraded, cluster.EventUpgradeFailed,
		cluster.EventFirewallRepaired, cluster.EventMeshRepaired, cluster.EventReplicaCrashed, cluster.EventExecEnded, cluster.EventManualExec,
		cluster.EventBooted,
	}
	repositoryEvents = []cluster.EventType{
		cluster.EventInvalid, cluster.EventAwaitingApproval, cluster.EventPolicyOutdated, cluster.EventRunRefused, cluster.EventBackupRefused,
		cluster.EventPromoted, cluster.EventPromotionOverridden,
	}
)

// permit returns an error unless the node may add the command to the log now.
func (g *logGate) permit(node string, command cluster.Command) error {
	if node != g.node {
		data, err := cluster.Encode(cluster.Entry{Time: g.clock(), Actor: cluster.Actor{Kind: cluster.ActorNode, Name: node}, Command: command})
		if err != nil {
			return err
		}
		if err := g.quotas.Charge(node, command.Kind(), len(data), g.clock()); err != nil {
			return err
		}
	}
	snapshot, view := g.state.Read(), g.view()
	switch c := command.(type) {
	case *cluster.PutObjects, *cluster.AdvanceRevision, *cluster.RecordRefusal, *cluster.SetSync:
		return g.permitSync(node)
	case *cluster.RequestRun:
		return g.permitRun(node, &c.Request)
	case *cluster.RecordEvents:
		return g.permitEvents(node, c.Events)
	case *cluster.ReportVolumes:
		if err := snapshot.CheckVolumeRoom(c); err != nil {
			return g.quotas.Exceed(node, c.Kind(), g.clock(), err)
		}
	case *cluster.ReportBackup:
		if c.Backup.Deployment != cluster.StateBackup {
			return permitBackup(snapshot, view, node, c.DockerName, cluster.DataName{Deployment: c.Backup.Deployment, Volume: c.Backup.Volume})
		}
	case *cluster.ReportBackupList:
		if !verified.MayListBackups(snapshot, view, c, g.raftLog.IsVoter(node)) {
			return fmt.Errorf("%w: node %s may not report the backups of %s", rpc.ErrForbidden, node, c.Name)
		}
	case *cluster.ReportBackupResult:
		return permitBackup(snapshot, view, node, c.DockerName, c.Result.DataName)
	case *cluster.ReportBackupKeyRead:
		if !g.raftLog.IsVoter(node) {
			return fmt.Errorf("%w: node %s is not a voter and cannot have shown the backup passwords", rpc.ErrForbidden, node)
		}
	case *cluster.LockCertificates:
		if c.Acquire != "" || len(c.Renew) > 0 { // a former ingress node may still release its locks
			return permitIngress(view, node)
		}
	case *cluster.WriteCertificates:
		return permitCertificates(view, c)
	}
	return nil
}

// permitSync returns an error unless the node may propose the commands of the repository sync. Only
// the leader and the node with the embedded repository may.
func (g *logGate) permitSync(node string) error {
	if meta := g.state.Read().Meta(); node != g.node && (meta == nil || meta.Repo.Owner != node) {
		return fmt.Errorf("%w: node %s does not hold the repository", rpc.ErrForbidden, node)
	}
	return nil
}

// permitRun checks a proposed request for a job run, a backup or an action. Unless the request is marked as
// refused, the leader verifies its signed tag against the trust policy that the leader has
// accepted.
func (g *logGate) permitRun(node string, request *cluster.TagRequest) error {
	if err := g.permitSync(node); err != nil || request.Refused != "" {
		return err
	}
	if err := g.requests.check(request); err != nil {
		return fmt.Errorf("%w: tag %s: %w", rpc.ErrForbidden, request.Tag, err)
	}
	return nil
}

func (g *logGate) permitEvents(node string, events []cluster.Event) error {
	if node == g.node {
		return nil
	}
	for i := range events {
		switch kind := events[i].Type; {
		case slices.Contains(nodeEvents, kind):
		case slices.Contains(repositoryEvents, kind):
			if err := g.permitSync(node); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: node %s cannot record an event of type %.64q: only the leader can", rpc.ErrForbidden, node, kind)
		}
	}
	return nil
}

func permitBackup(snapshot *cluster.Snapshot, view *verified.View, node, dockerName string,
	name cluster.DataName) error {
	if !verified.HoldsVolume(snapshot, view, node, dockerName, name) {
		return fmt.Errorf("%w: node %s reports a backup of %s, but does not hold the live copy of that volume", rpc.ErrForbidden, node, name)
	}
	return nil
}

func permitIngress(view *verified.View, node string) error {
	if !isIngress(view, node) {
		return fmt.Errorf("%w: node %s is not an ingress node in the leader's accepted cluster.yaml", rpc.ErrForbidden, node)
	}
	return nil
}

// permitCertificates returns an error unless an ingress node writes the certificates. It also
// bounds each list of recipients, because the size limit of the certificate storage counts only
// ciphertext. Encryption adds about 100 bytes per real recipient, so a longer list cannot be
// genuine.
func permitCertificates(view *verified.View, c *cluster.WriteCertificates) error {
	const minBytesPerRecipient = 64
	for i := range c.Put {
		if v := &c.Put[i]; len(v.Recipients)*minBytesPerRecipient > len(v.Ciphertext) {
			return fmt.Errorf("%w: a certificate value of %d bytes cannot have %d recipients", cluster.ErrInvalid, len(v.Ciphertext), len(v.Recipients))
		}
	}
	return permitIngress(view, c.Node)
}

// permitToken returns an error unless the leader may issue a token for another node. Join tokens
// are for voters only: a worker could otherwise add machines until one of them becomes a voter,
// which gets the CA key and all secrets.
func (g *logGate) permitToken(node string, request *rpc.IssueTokenRequest) error {
	if voters := g.raftLog.Voters(); !slices.Contains(voters, node) {
		if request.Kind == cluster.TokenJoin {
			return fmt.Errorf("%w: node %s is not a voter and cannot issue join tokens: run the command on %s", rpc.ErrForbidden, node, strings.Join(voters, " or "))
		}
		if len(g.state.Read().Tokens()) >= cluster.MaxWorkerTokens {
			return fmt.Errorf("%w: the cluster has %d tokens: run the command on %s", rpc.ErrForbidden, cluster.MaxWorkerTokens, strings.Join(voters, " or "))
		}
	}
	return g.quotas.Charge(node, cluster.KindPutToken, len(request.Operator), g.clock())
}

// permitNodeUpdate reports whether the leader may write a node's record now. An update caused by
// the node's heartbeats counts against the node's quota. An update caused by missing heartbeats
// (Suspect or Down) is always allowed.
func (g *logGate) permitNodeUpdate(node *cluster.Node) bool {
	if node.Name == g.node || node.State == cluster.NodeDown || node.State == cluster.NodeSuspect {
		return true
	}
	return g.quotas.Charge(node.Name, cluster.KindUpdateNode, len(node.Reason)+len(node.Version), g.clock()) == nil
}
