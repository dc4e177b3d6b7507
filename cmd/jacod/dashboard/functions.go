package dashboard

import (
	"encoding/hex"
	"fmt"
	"html/template"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/signing"
)

// functions are what templates can call.
func (d *Dashboard) functions() template.FuncMap {
	return template.FuncMap{
		"tone": tone, "short": short, "size": size, "ago": d.ago, "clock": clock, "stamp": stamp, "took": took,
		"bar": barOf, "list": strings.Join, "hex": func(hash [32]byte) string { return hex.EncodeToString(hash[:]) },
		"signers": signers, "advice": adviceOf, "percent": percent, "offset": offset, "types": func() []string { return auditTypes },
		"daytime": func(t time.Time) string { return t.UTC().Format("15:04:05") },
		"line":    func(text string) string { return strings.SplitN(text, "\n", 2)[0] },
		"before":  func(number uint64) uint64 { return number - 1 },
		"ready": func(is bool) string {
			if is {
				return "ready"
			}
			return "not ready"
		},
		"text": func(v any) string { return fmt.Sprint(v) },
	}
}

// tone is how a state is shown: good, busy, warn or bad.
func tone(state string) string {
	switch state {
	case string(cluster.HealthHealthy), string(cluster.AxisSynced), string(cluster.Running), string(cluster.Complete), string(cluster.NodeReady),
		string(cluster.BackupOK), cluster.CertificateValid, cluster.CertificateOwn, string(cluster.VolumeHeld), string(cluster.VerdictAccepted), "ready":
		return "good"
	case string(cluster.HealthProgressing), string(cluster.AxisOutOfSync), string(cluster.Assigned), string(cluster.Preparing), string(cluster.Starting),
		string(cluster.Stopping), string(cluster.Stopped), string(cluster.HealthSuspended), string(cluster.BackupWaits), string(cluster.VolumePlanned), string(cluster.VolumeCopying), string(cluster.VolumeSuperseded),
		string(cluster.SyncFetching), string(cluster.VerdictPending), cluster.CertificatePending, "":
		return "busy"
	case string(cluster.AxisAwaitingApproval), string(cluster.AxisPolicyOutdated), string(cluster.NodeSuspect), string(cluster.BackupUnproved), cluster.CertificateExpiring,
		string(cluster.Lost), string(cluster.VerdictUnknown):
		return "warn"
	}
	return "bad"
}

// short is the beginning of a commit's or container's id.
func short(id string) string {
	const digits = 12
	return id[:min(len(id), digits)]
}

// size is a number of bytes.
func size(bytes any) string {
	var n float64
	switch v := bytes.(type) {
	case int64:
		n = float64(v)
	case *int64:
		if v == nil {
			return "–"
		}
		n = float64(*v)
	}
	const step = 1024
	for _, unit := range []string{"B", "KiB", "MiB", "GiB"} {
		if n < step {
			return fmt.Sprintf("%.4g %s", n, unit)
		}
		n /= step
	}
	return fmt.Sprintf("%.4g TiB", n)
}

// moment is a time, or none.
func moment(v any) time.Time {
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

// clock is a time for people who look at a log beside it.
func clock(v any) string {
	if t := moment(v); !t.IsZero() {
		return t.UTC().Format("2006-01-02 15:04:05")
	}
	return "–"
}

// stamp is a time for the script, which keeps what is beside it up to date.
func stamp(v any) string {
	if t := moment(v); !t.IsZero() {
		return t.UTC().Format(time.RFC3339)
	}
	return ""
}

// ago is how long it is since a time, or until it.
func (d *Dashboard) ago(v any) string {
	t := moment(v)
	if t.IsZero() {
		return "–"
	}
	since := d.clock().Sub(t)
	if since < 0 {
		return "in " + span(-since)
	}
	return span(since) + " ago"
}

// span is a duration in its largest unit.
func span(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 2*day:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d/day))
}

// took is the time between two.
func took(from, to any) string {
	a, b := moment(from), moment(to)
	if a.IsZero() || b.Before(a) {
		return "–"
	}
	return span(b.Sub(a))
}

// percent is a share that may not be known.
func percent(share *float64) string {
	if share == nil {
		return "–"
	}
	return fmt.Sprintf("%.0f %%", *share)
}

// signers names who approved something, each once.
func signers(approvals []signing.Approval) string {
	var names []string
	for i := range approvals {
		if name := approvals[i].Signer; !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// offset is how far a clock is off, in seconds.
func offset(seconds *float64) string {
	if seconds == nil {
		return "–"
	}
	if math.Abs(*seconds) < 0.05 { // what is rounded away has no sign
		return "0 s"
	}
	return fmt.Sprintf("%+.1f s", *seconds)
}

// auditTypes are the types of records that people look for.
var auditTypes = []string{
	string(cluster.KindAdvanceRevision), string(cluster.KindRecordRefusal), string(cluster.KindApplyPlan), string(cluster.KindAdmitNode), string(cluster.KindRemoveNode),
	string(cluster.KindPutToken), string(cluster.KindRevokeToken), string(cluster.EventConverged), string(cluster.EventDegraded), string(cluster.EventTakenBack), string(cluster.EventAwaitingApproval),
	string(cluster.EventInvalid), string(cluster.EventLeaderMisbehaviour), string(cluster.EventDriftCorrected), string(cluster.EventJobFailed), string(cluster.EventDrained),
}

// way is one way out of a refusal: what it does, and the command for it.
type way struct{ Text, Command string }

// adviceOf takes an advice apart, whose commands are indented.
func adviceOf(advice string) []way {
	var ways []way
	for line := range strings.Lines(advice) {
		text := strings.TrimSpace(line)
		switch {
		case text == "":
		case strings.HasPrefix(line, "  ") && len(ways) > 0:
			last := &ways[len(ways)-1]
			last.Command = strings.TrimPrefix(last.Command+"\n"+text, "\n")
		default:
			ways = append(ways, way{Text: text})
		}
	}
	return ways
}
