package status

import (
	"cmp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
)

// This file derives codes from the typed fields of records, for the reasons that are stored without a specific code.

// ServiceCode returns the code of a service record's reason.
func ServiceCode(s *cluster.Service) Code { return Code(s.DetailedCode()) }

// ReplicaCode returns the code of a replica record's reason.
func ReplicaCode(r *cluster.Replica) Code {
	if code := r.DetailedCode(); code != cluster.ReplicaOther {
		return Code(code)
	}
	switch {
	case r.Phase == cluster.Lost:
		return CodeNodeDown
	case r.Phase == cluster.Rejected:
		return CodeRejected
	case r.Phase == cluster.Unhealthy:
		return CodeUnhealthy
	case r.Phase == cluster.Preparing, r.Phase == cluster.Starting:
		return CodeStartDelayed
	case r.Phase != cluster.Failed:
		return CodeOther
	case r.Drift:
		return CodeInterrupted
	case r.StartedAt.IsZero():
		return CodeStartFailed
	}
	return CodeExited
}

// restartsCode returns the code of the last exit. The log has only totals, so an out-of-memory kill is
// certain only if all exits were such kills.
func restartsCode(r *cluster.Restarts) Code {
	switch {
	case r.OOMKills == r.Count:
		return CodeOutOfMemory
	case r.ExitCode != 0:
		return CodeExited
	}
	return CodeOther
}

// OutageCode returns the code for cluster.Node.Outage.
func OutageCode(n *cluster.Node) Code {
	if n.State == cluster.NodeDown {
		return CodeNodeDown
	}
	return Code(n.Cause)
}

// nodeCode returns the code for a node's recorded state.
func nodeCode(n *cluster.Node) Code {
	switch {
	case n.State == cluster.NodeDown, n.Cause == cluster.NodeUnreachable:
		return CodeNodeDown
	case n.Cause != "":
		return Code(n.Cause)
	case n.State == cluster.NodeSuspect:
		return CodeNodeSilent
	case n.ClockWarning != "" && n.ClockWarning == n.Reason:
		return CodeClockSkew
	case n.State == cluster.NodeNotReady:
		return CodeNodeNotReady
	}
	return CodeOther
}

// addReportCodes sets the codes in the parts of a node's status that come from its heartbeat. It copies those
// parts, because the leader shares them. The node's firewall and peers are copies already.
func (s *Node) addReportCodes() {
	if s.Firewall != nil {
		s.Firewall.Code = codeIf(s.Firewall.Reason, CodeFirewallNotReady)
	}
	for i := range s.Peers {
		s.Peers[i].Code = codeIf(s.Peers[i].Reason, CodeMeshBroken)
	}
	if s.Upgrade != nil {
		s.Upgrade = new(*s.Upgrade)
		s.Upgrade.Code = codeIf(s.Upgrade.Reason, s.upgradeCode())
	}
	if s.Ingress != nil {
		s.Ingress = new(*s.Ingress)
		s.Ingress.Code, s.Ingress.PasswordProblems = codeIf(s.Ingress.Reason, CodeIngressNotReady), slices.Clone(s.Ingress.PasswordProblems)
		for i := range s.Ingress.PasswordProblems {
			s.Ingress.PasswordProblems[i].Code = CodeLoginFailed
		}
	}
}

func (s *Node) upgradeCode() Code {
	if s.Upgrade != nil && (s.Upgrade.GivenUp || s.Upgrade.Failed) {
		return CodeUpgradeFailed
	}
	return CodeUpgrading
}

// syncCode returns the code of the recorded sync state's reason.
func syncCode(s *cluster.Snapshot) Code {
	stored := s.Sync()
	last, refused := s.LastRefusal()
	switch {
	case stored.State == cluster.SyncUnreachable:
		return CodeRepoUnreachable
	case len(stored.Unsigned) > 0:
		return CodeUnsignedCommits
	case stored.State != cluster.SyncStalled:
		return CodeOther
	case stored.WaitsFor != nil:
		return CodeAwaitingApproval
	case refused && last.Head == stored.Head:
		return CodeCommitRefused
	}
	return CodeSyncStalled
}

// requestCode returns the code for the reason of a request tag that is in the given state.
func requestCode(in Input, q *cluster.TagRequest, state TagState, lacksApprovals bool) Code {
	begun := q.Replica != "" || !q.BeganAt.IsZero()
	switch {
	case q.Refused != "":
		return CodeTagRefused
	case state == TagDone:
		return CodeFinished
	case lacksApprovals:
		return CodeAwaitingApproval
	case state == TagPending:
		return CodeInProgress
	case q.IsBackup():
		return CodeBackupFailed
	case !begun && !q.Waits(in.Now):
		return CodeTagExpired
	case q.Replica != "":
		return CodeRunFailed
	}
	return CodeActionFailed
}

// FieldCode returns the code of a note about a field in a deployment's files.
func FieldCode(isWarning bool) Code {
	if isWarning {
		return CodeRiskyField
	}
	return CodeIgnoredField
}

// backupCodes holds the code of each state that has a reason.
var backupCodes = map[BackupState]Code{
	BackupFailed: CodeBackupFailed, BackupOverdue: CodeBackupOverdue, BackupUnproved: CodeBackupUnverified, BackupQueued: CodeBackupQueued,
}

// addCause appends a cause to a deployment's reason.
func (d *Deployment) addCause(code Code, reason string) {
	d.Code, d.Reason = cmp.Or(d.Code, codeIf(reason, code)), cluster.JoinReasons(d.Reason, reason)
}

// addCause appends a cause to a route's reason.
func (r *Route) addCause(code Code, reason string) {
	r.Code, r.Reason = cmp.Or(r.Code, code), cluster.JoinReasons(r.Reason, reason)
}

// joinLines joins the lines that are not empty.
func joinLines(lines ...string) string {
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), "\n")
}
