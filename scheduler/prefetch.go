package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
)

// In an update or a drain, an old replica may have to stop before its replacement starts on another
// node. The new node then pulls the image before the old replica stops. The service's rollout
// record (cluster.Prepares) names the node that must pull. The record names one slot at a time, and
// the other slots wait.

// prefetchAckTimeout is how long to wait for a node to mention an image that it was asked to
// prefetch. After that, the old replica stops, and the node pulls the image when it starts the replacement.
const prefetchAckTimeout = 10 * time.Second

// prefetchNode returns the node that was asked to prefetch the image for the slot's next replica,
// or "".
func (s *service) prefetchNode(sl *slot) string {
	m := s.rec.Rollout.Move()
	if m == nil || m.State != cluster.Prepares || m.Slot != sl.number || sl.old != nil && m.From != sl.old.Node {
		return ""
	}
	return m.To
}

// changesNode reports whether the slot is waiting for a prefetch, or has stopped its replica and
// has no replacement yet. No other slot may start a prefetch meanwhile.
func (s *service) changesNode(sl *slot) bool {
	switch {
	case sl.current != nil || sl.unplaced || sl.waits:
		return false
	case sl.old != nil:
		return sl.stopping == 0 && s.prefetchNode(sl) != ""
	}
	return sl.touched || len(sl.replicas) > 0 && sl.replicas[len(sl.replicas)-1].Stop
}

// prefetch asks the target node to prefetch the image for the slot's next replica. It returns why
// the old replica must keep running meanwhile, or "" if it may stop.
func (ic *imageChecker) prefetch(s *service, sl *slot, to string) string {
	if ic.in.Images == nil {
		return ""
	}
	for i := range s.slots {
		if other := &s.slots[i]; other != sl && s.changesNode(other) {
			return fmt.Sprintf("slot %d is waiting for slot %d to move to another node", sl.number, other.number)
		}
	}
	if s.prefetchNode(sl) != to {
		ro := &s.rec.Rollout
		ro.SetMove(cluster.SlotMove{State: cluster.Prepares, Slot: sl.number, From: sl.old.Node, To: to, Why: "the new node pulls the image first"})
		ro.StepAt = ic.in.Now
	}
	why, _ := ic.prefetchWait(s, to)
	return why
}

// prefetchWait returns a reason to wait if the target node has not finished prefetching the image,
// or else "". The result trouble is true if the pull has failed, as opposed to being in progress.
func (ic *imageChecker) prefetchWait(s *service, to string) (why string, trouble bool) {
	image, beat := s.spec.Container.Image, ic.reports()[to]
	if beat == nil {
		beat = new(liveness.PrefetchStatus)
	}
	if why, trouble := requirementWait(beat, s, to); why != "" {
		return why, trouble
	}
	text, missing := beat.Missing[image]
	switch {
	case slices.Contains(beat.Here, image):
		return "", false
	case missing && text != "":
		return pullFailedText(to, image, text), true
	case !missing && beat.Claim >= s.accepted.Claim:
		since := ic.in.Now.Sub(s.rec.Rollout.StepAt)
		if since < 0 || since >= prefetchAckTimeout { // a negative value means that a clock was ahead
			return "", false
		}
		ic.out.wakeAt(ic.in.Now.Add(prefetchAckTimeout - since))
	}
	return pullingText(to, image), false
}

// requirementWait returns a reason to wait unless the target node has the host paths, devices and networks of s.
// The result trouble is false while the node checks. The node's report may be nil.
func requirementWait(beat *liveness.PrefetchStatus, s *service, to string) (why string, trouble bool) {
	if beat == nil {
		return "", false
	}
	problem, unmet := beat.Unmet[s.key.Deployment+"/"+s.key.Service]
	if unmet && problem == "" {
		return "node " + to + " is checking the service's host paths, devices and networks", false
	}
	return problem, unmet
}

// reports returns Input.Images, and records that the plan depends on its entries.
func (ic *imageChecker) reports() map[string]*liveness.PrefetchStatus {
	ic.in.workspace.readImages = true
	return ic.in.Images
}
