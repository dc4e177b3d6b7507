package scheduler

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// reason explains why a service or slot is not running as desired. Decisions depend only on the
// code; the text is for display. An empty text means that there is no problem to report.
type reason struct {
	code cluster.ServiceReason
	text string
	// hasAdvice is set once orderAdvice has been appended to the text.
	hasAdvice bool
}

// reasonf returns a reason with a formatted text.
func reasonf(code cluster.ServiceReason, format string, args ...any) reason {
	return reason{code: code, text: fmt.Sprintf(format, args...)}
}

// waitReason returns a reason that is only for display and affects no scheduling decision.
func waitReason(code cluster.ServiceReason, text string) reason {
	return reason{code: code, text: text}
}

// volumeReason returns the reason of a slot that cannot use its volume.
func volumeReason(text string) reason {
	return reason{code: cluster.ServiceVolumeUnavailable, text: text}
}

// noAddressReason returns the reason of a service whose network has no addresses on some node.
func noAddressReason(cause string) reason {
	return reasonf(cluster.ServiceNoAddress, "cannot allocate network addresses: %s", cause)
}

// reasonKind is the priority of a reason; lower values are more important. Only a service's most
// important reason is recorded.
type reasonKind int

const (
	reasonPause reasonKind = iota
	reasonVolume
	reasonAddresses
	reasonUnplaced
	reasonGaveUp
	reasonCrashLoop
	reasonPort
	reasonLimit
	reasonGate
	reasonUnresponsive
	reasonRun
	reasonKinds
)

// addReason notes a reason, unless the service already has a reason of that kind.
func (s *service) addReason(kind reasonKind, r reason) {
	if s.reasons[kind].text == "" {
		s.reasons[kind] = r
	}
}

// topReason returns the reason to record, or the zero reason if the service has none.
func (s *service) topReason() reason {
	for _, r := range s.reasons {
		if r.text != "" {
			r.text = strings.TrimSuffix(r.text+"\n"+s.updateWait, "\n")
			return r
		}
	}
	return reason{}
}

// setReason stores a reason in the service's record.
func (s *service) setReason(r reason) { s.rec.ReasonCode, s.rec.Reason = r.code, r.text }

// IsFault reports whether a reason is a fault, as opposed to a wait that is part of normal progress.
func IsFault(code cluster.ServiceReason) bool {
	switch code {
	case cluster.ServiceNoNode, cluster.ServiceNoAddress, cluster.ServiceGaveUp, cluster.ServicePlanRefused, cluster.ServiceVolumeStuck, cluster.ServicePortClosed,
		cluster.ServiceCrashLoop:
		return true
	default:
		return awaitsNode(code)
	}
}

// awaitsNode reports whether a service with this reason may be waiting for a node to return.
func awaitsNode(code cluster.ServiceReason) bool {
	return code == cluster.ServiceMassLossPause || code == cluster.ServiceVolumeUnavailable
}

// runEvent returns the type of the event that reports a job's reason, or "" if there is none.
func runEvent(code cluster.ServiceReason) cluster.EventType {
	switch code {
	case cluster.ServiceRunFailed:
		return cluster.EventJobFailed
	case cluster.ServiceRunSkipped:
		return cluster.EventJobLeftOut
	default:
		return ""
	}
}

// The following functions format values for reasons and events, which are stored in the log and read on other
// machines, so times are always in UTC.

// timestamp formats a date and time.
func timestamp(t time.Time) string { return t.UTC().Format(time.DateTime) + " UTC" }

// timeOfDay formats a time in the near future.
func timeOfDay(t time.Time) string { return t.UTC().Format(time.TimeOnly) + " UTC" }

// scheduleTime formats the time of a job's run, which has no seconds.
func scheduleTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

// countOf formats a number with a noun that has a regular plural.
func countOf(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return strconv.Itoa(n) + " " + noun + "s"
}

// replicaName returns the name under which jaco status lists a replica, such as "shop/web.2".
func replicaName(r *cluster.Replica) string {
	return fmt.Sprintf("%s/%s.%d", r.Deployment, r.Service, r.Slot)
}
