package verified

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
)

// DataHold is the reason why the newest revision of a deployment must not start. The receiver of its methods may be nil.
type DataHold struct {
	Causes []HoldCause
	// Awaits lists the Docker volumes and host paths that the hold protects, sorted. It is never empty.
	Awaits []string
	// Sources lists the other deployments that release that data in the same change. They keep
	// running their previous revision.
	Sources []string
	// Predecessors holds the services of Sources that the revision may continue, with their Docker volumes and host paths.
	// They keep running even if their revision cannot.
	Predecessors map[cluster.ServiceKey][]string
	// NoFallback is set if no earlier revision may run meanwhile, because its host paths may be outdated since a recovery.
	NoFallback bool
}

// HoldCause is one change that lacks a request.
type HoldCause struct {
	Service string
	// DockerName is set if no service at all may start on that volume.
	DockerName string
	Ends       HoldEnd
	Verdict    Verdict
}

// HoldEnd is the event that can end a hold.
type HoldEnd int

// The events that end a hold. A commit can end every hold.
const (
	EndsWithCommit   HoldEnd = iota
	EndsWithApproval         // of another deployment's change
	EndsWithContent          // in a host path, or in a volume that no node has reported
	EndsWithCheck            // of a host path by a Ready node, which takes a few seconds
)

// add adds a cause, unless the hold already has the same problem.
func (h *DataHold) add(cause HoldCause, awaits ...string) {
	h.Awaits = append(h.Awaits, awaits...)
	if !slices.ContainsFunc(h.Causes, func(c HoldCause) bool { return c.Verdict.Problem == cause.Verdict.Problem }) {
		h.Causes = append(h.Causes, cause)
	}
}

// Verdicts returns the verdict of each cause.
func (h *DataHold) Verdicts() (verdicts []Verdict) {
	for i := 0; h != nil && i < len(h.Causes); i++ {
		verdicts = append(verdicts, h.Causes[i].Verdict)
	}
	return verdicts
}

// String returns the verdicts as one message.
func (h *DataHold) String() string {
	var texts []string
	for _, v := range h.Verdicts() {
		texts = append(texts, v.String())
	}
	return cluster.JoinReasons(texts...)
}

// Holds reports whether a Docker volume lacks a request.
func (h *DataHold) Holds(engine string) bool {
	return h != nil && slices.ContainsFunc(h.Causes, func(c HoldCause) bool { return c.DockerName == engine })
}

// HoldsService reports whether a service is a cause of the hold.
func (h *DataHold) HoldsService(name string) bool {
	return h != nil && slices.ContainsFunc(h.Causes, func(c HoldCause) bool { return c.Service == name })
}

// NeedsCommit returns the first service whose wait only a commit can end, or "".
func (h *DataHold) NeedsCommit() string {
	for i := 0; h != nil && i < len(h.Causes); i++ {
		if h.Causes[i].Ends == EndsWithCommit {
			return h.Causes[i].Service
		}
	}
	return ""
}

// AwaitsHostPaths reports whether the hold ends as soon as nodes find content in host paths.
func (h *DataHold) AwaitsHostPaths() bool { return h.endsWith(EndsWithContent, EndsWithCheck) }

// IsBrief reports whether the hold awaits only the checks of Ready nodes.
func (h *DataHold) IsBrief() bool { return h.endsWith(EndsWithCheck) }

func (h *DataHold) endsWith(events ...HoldEnd) bool {
	return h != nil && !slices.ContainsFunc(h.Causes, func(c HoldCause) bool { return !slices.Contains(events, c.Ends) })
}
