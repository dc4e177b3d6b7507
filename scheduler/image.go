package scheduler

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// imageChecker decides from the nodes' image reports whether an update or a move must wait for a pull.
type imageChecker struct {
	in       *Input
	accepted *verified.View // includes the revisions that were rolled back
	nodes    *nodeSet
	out      *builder
}

// imageWait returns a reason to keep an old replica running if its node does not have the
// replacement's image yet, or else "". The result trouble is true if the pull has failed, as
// opposed to being in progress.
func (ic *imageChecker) imageWait(s *service, old *cluster.Replica) (why string, trouble bool) {
	if ic.in.Images == nil {
		return "", false
	}
	beat := ic.reports()[old.Node]
	switch {
	case beat == nil || beat.Claim < s.accepted.Claim:
		return "node " + old.Node + " is checking whether it has the image", false
	case ic.refusedRevision(s, old.Node):
		return "node " + old.Node + " has not accepted this revision (see jaco status nodes)", false
	}
	text, missing := beat.Missing[s.spec.Container.Image]
	switch {
	case !missing:
		return "", false
	case text == "":
		return pullingText(old.Node, s.spec.Container.Image), false
	}
	return pullFailedText(old.Node, s.spec.Container.Image, text), true
}

func pullingText(node, image string) string {
	return fmt.Sprintf("node %s is pulling image %s", node, image)
}

func pullFailedText(node, image, cause string) string {
	return fmt.Sprintf("node %s cannot pull image %s: %s", node, image, cause)
}

// refusedRevision reports whether a node has checked the commit that introduced the revision of s,
// and has refused that commit. That happens, for example, if the leader's clock is wrong. The node
// would reject every replica of that revision.
func (ic *imageChecker) refusedRevision(s *service, node string) bool {
	beat := ic.reports()[node]
	return beat != nil && s.accepted != nil && beat.Accepted != 0 && beat.Claim >= s.accepted.Claim && beat.Accepted < s.accepted.ClaimIndex
}

// targetImageWait returns a reason to delay a move if the target node does not have the service's
// image yet, or else "". The result trouble is false while the node checks or pulls.
func (ic *imageChecker) targetImageWait(s *service, to string) (why string, trouble bool) {
	if ic.in.Images == nil {
		return "", false
	}
	image := s.spec.Container.Image
	beat := ic.reports()[to]
	if why, trouble := requirementWait(beat, s, to); why != "" {
		return why, trouble
	}
	switch {
	case beat != nil && slices.Contains(beat.Here, image):
		return "", false
	case beat != nil && beat.Missing[image] != "":
		return pullFailedText(to, image, beat.Missing[image]), true
	}
	return pullingText(to, image), false
}

// nodesWithImage reports, by node index, whether the node is known to have the image. The evidence
// is the record of a replica that has started there with the image. The result is nil if there is
// no such record. Input.Images does not help here, because nodes report only on the images that
// they need next.
func (pl *placer) nodesWithImage(image string) []bool {
	if pl.imageNodes == nil {
		pl.imageNodes = map[string][]bool{}
		for _, s := range pl.services.all {
			for _, r := range s.replicas {
				i, known := pl.nodes.at[r.Node]
				spec := s.specOf(r)
				if !known || spec == nil || r.StartedAt.IsZero() {
					continue
				}
				nodes := pl.imageNodes[spec.Container.Image]
				if nodes == nil {
					nodes = make([]bool, len(pl.nodes.all))
					pl.imageNodes[spec.Container.Image] = nodes
				}
				nodes[i] = true
			}
		}
	}
	return pl.imageNodes[image]
}

// imageFailure returns a failure message if a slot still runs its old replica because the new image
// cannot be pulled, or else "". The slot fails immediately if the registry does not have the image
// or refuses the login, and otherwise after progressDeadline.
func (ic *imageChecker) imageFailure(s *service, sl *slot) string {
	if sl.old == nil || sl.current != nil || sl.waits || !ic.nodes.isReady(sl.old.Node) {
		return ""
	}
	node := sl.old.Node
	why, trouble := ic.imageWait(s, sl.old)
	if to := s.prefetchNode(sl); to != "" {
		node = to
		why, trouble = ic.prefetchWait(s, to)
	}
	if !trouble {
		return ""
	}
	if slices.Contains(ic.reports()[node].Unknown, s.spec.Container.Image) {
		return fmt.Sprintf("slot %d was not updated: %s", sl.number, why)
	}
	if ic.out.waitUntil(ic.in.deadline(s.rec.Rollout.StartedAt, progressDeadline)) {
		return ""
	}
	return fmt.Sprintf("slot %d was not updated within %s: %s", sl.number, progressDeadline, why)
}
