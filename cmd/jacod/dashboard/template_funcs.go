package dashboard

import (
	"encoding/hex"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// functions returns the functions that templates can call.
func (d *Dashboard) functions() template.FuncMap {
	return template.FuncMap{
		"tone": tone, "label": stateLabel, "short": short, "size": size, "ago": d.ago, "clock": clock, "stamp": stamp, "took": took,
		"bar": newBar, "list": strings.Join, "hex": func(hash [32]byte) string { return hex.EncodeToString(hash[:]) },
		"signers": signers, "advice": parseRemedies, "percent": percent, "offset": offset, "types": func() []string { return auditTypes },
		"daytime":  func(t time.Time) string { return t.UTC().Format("15:04:05") },
		"line":     func(text string) string { return strings.SplitN(text, "\n", 2)[0] },
		"previous": func(number uint64) uint64 { return number - 1 },
		"ready": func(is bool) string {
			if is {
				return "ready"
			}
			return "not ready"
		},
		"name":      func(deployment string) string { return d.names().DisplayName(deployment) },
		"names":     func(deployments []string) string { return d.names().DisplayList(deployments) },
		"typeLabel": typeLabel, "changeLabel": changeLabel,
		"volumeSize": volumeSize, "spans": splitCode, "text": func(v any) string { return fmt.Sprint(v) },
	}
}

// tone returns the CSS class for a state: "good", "busy", "warn" or "bad".
func tone(state string) string {
	switch state {
	case string(status.HealthHealthy), string(status.AxisSynced), string(cluster.Running), string(cluster.Complete), string(cluster.NodeReady),
		string(status.BackupOK), status.CertificateValid, status.CertificateOwn, "present", string(status.HostPathLive), string(status.HostPathShared),
		string(proof.VerdictAccepted), "ready":
		return "good"
	case string(status.HealthProgressing), string(status.AxisOutOfSync), string(cluster.Assigned), string(cluster.Preparing), string(cluster.Starting),
		string(cluster.Stopping), string(cluster.Stopped), string(status.HealthSuspended), string(status.BackupWaits), string(status.BackupQueued),
		string(cluster.VolumePlanned), string(cluster.VolumeCopying), string(cluster.VolumeSuperseded),
		string(status.HostPathUnused), string(cluster.SyncFetching), string(proof.VerdictPending), status.CertificatePending, "":
		return "busy"
	case string(status.AxisAwaitingApproval), string(status.AxisPolicyOutdated), string(cluster.NodeSuspect),
		string(status.BackupUnproved), status.NoBackup, status.CertificateExpiring,
		string(cluster.Lost), string(proof.VerdictUnknown):
		return "warn"
	}
	return "bad"
}

// stateLabel returns the word that pages show for a state. It matches the tables of the CLI.
func stateLabel(state string) string {
	switch state {
	case string(status.BackupWaits):
		return "waiting"
	case string(status.BackupUnproved):
		return "unverified"
	case "":
		return "–"
	}
	return state
}

// short abbreviates a commit hash or container ID.
func short(id string) string { return fmt.Sprintf("%.12s", id) }

// size formats a byte count, given as an int64 or *int64, in binary units.
func size(bytes any) string {
	switch v := bytes.(type) {
	case int64:
		return display.Size(v)
	case *int64:
		if v != nil {
			return display.Size(*v)
		}
	}
	return "–"
}

// volumeSize formats a volume's recorded size, or returns a dash if it has not been measured.
func volumeSize(bytes *int64) string {
	if bytes == nil {
		return "–"
	}
	return display.VolumeSize(*bytes)
}

// toTime converts a time.Time or *time.Time to a time. It returns the zero time for nil and for
// other types.
func toTime(v any) time.Time {
	switch t := v.(type) {
	case time.Time:
		return t
	case *time.Time:
		if t != nil {
			return *t
		}
	}
	return time.Time{}
}

// clock formats an absolute time in UTC, for comparison with log timestamps.
func clock(v any) string {
	if t := toTime(v); !t.IsZero() {
		return t.UTC().Format("2006-01-02 15:04:05")
	}
	return "–"
}

// stamp formats a time as RFC 3339 for live.js, which keeps the displayed relative time up to date.
func stamp(v any) string {
	if t := toTime(v); !t.IsZero() {
		return t.UTC().Format(time.RFC3339)
	}
	return ""
}

// ago formats a time relative to now, such as "5 minutes ago" or "3 hours from now".
func (d *Dashboard) ago(v any) string {
	t := toTime(v)
	if t.IsZero() {
		return "–"
	}
	return humanize.RelTime(t, d.clock(), "ago", "from now")
}

// took formats the duration between two times. It returns a dash if either time is missing or the
// duration is negative.
func took(from, to any) string {
	a, b := toTime(from), toTime(to)
	if a.IsZero() || b.Before(a) {
		return "–"
	}
	return b.Sub(a).Round(time.Second).String()
}

// percent formats a percentage, or returns a dash for nil.
func percent(share *float64) string {
	if share == nil {
		return "–"
	}
	return fmt.Sprintf("%.0f %%", *share)
}

// signers returns the distinct signers of the approvals, separated by commas.
func signers(approvals []signing.Approval) string {
	var names []string
	for i := range approvals {
		if name := approvals[i].Signer; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// offset formats a clock offset in seconds, or returns a dash for nil.
func offset(seconds *float64) string {
	if seconds == nil {
		return "–"
	}
	if math.Abs(*seconds) < 0.05 { // avoid "+0.0 s" and "-0.0 s"
		return "0 s"
	}
	return fmt.Sprintf("%+.1f s", *seconds)
}

// auditTypes lists the common record types, which the audit page suggests in its filter.
var auditTypes = []string{
	string(cluster.KindAdvanceRevision), string(cluster.KindRecordRefusal), string(cluster.KindApplyPlan),
	string(cluster.KindAdmitNode), string(cluster.KindRemoveNode),
	string(cluster.KindPutToken), string(cluster.KindRevokeToken), string(cluster.EventConverged), string(cluster.EventDegraded),
	string(cluster.EventRolledBack), string(cluster.EventAwaitingApproval),
	string(cluster.EventInvalid), string(cluster.EventLeaderMisbehaviour), string(cluster.EventDriftCorrected),
	string(cluster.EventJobFailed), string(cluster.EventDrained), string(cluster.EventRequestsFailing),
	string(cluster.EventFault), string(cluster.EventURLsMissing),
	string(cluster.EventReplicaCrashed), string(cluster.EventManualExec), string(cluster.EventPromoted), string(cluster.EventPromotionOverridden),
}

// remedy is one way to fix a refused commit: a description and the command to run.
type remedy struct{ Text, Command string }

// parseRemedies splits the advice for a refused commit into remedies. An unindented line starts a
// remedy, and the indented lines that follow are the remedy's command.
func parseRemedies(advice string) []remedy {
	var ways []remedy
	for line := range strings.Lines(advice) {
		text := strings.TrimSpace(line)
		switch {
		case text == "":
		case strings.HasPrefix(line, "  ") && len(ways) > 0:
			last := &ways[len(ways)-1]
			last.Command = strings.TrimPrefix(last.Command+"\n"+text, "\n")
		default:
			ways = append(ways, remedy{Text: text})
		}
	}
	return ways
}
