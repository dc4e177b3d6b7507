package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Where an old replica has to stop first and what follows it goes to another node, in an update
// or off a drained node, that node gets the image before the old one stops. The record of the
// rollout names it (cluster.Prepares), which is how it learns of that. There is one at a time;
// the others wait for their turn.

// silentNode is how long a node may say nothing of an image that it is to get. One of an earlier
// build never will, and fetches it once the old replica has stopped.
const silentNode = 10 * time.Second

// prepared is the node that got ready, or does, for the next replica of a slot; "" when none
// does.
func (s *service) prepared(sl *slot) string {
	m := s.rec.Rollout.Move()
	if m == nil || m.State != cluster.Prepares || m.Slot != sl.number || sl.old != nil && m.From != sl.old.Node {
		return ""
	}
	return m.To
}

// changesNode reports whether the slot's next replica is about to get its place.
func (s *service) changesNode(sl *slot) bool {
	switch {
	case sl.current != nil || sl.homeless || sl.waits:
		return false
	case sl.old != nil:
		return sl.stopping == 0 && s.prepared(sl) != ""
	}
	return sl.touched || len(sl.replicas) > 0 && sl.replicas[len(sl.replicas)-1].Stop
}

// prepare says why the old replica of a slot runs on: the node that what follows it goes to has
// no image for it yet.
func (p *pass) prepare(s *service, sl *slot, to string) string {
	if beat, heard := p.in.Images[to]; p.in.Images == nil || heard && beat == nil {
		return ""
	}
	for i := range s.slots {
		if other := &s.slots[i]; other != sl && s.changesNode(other) {
			return fmt.Sprintf("slot %d waits for slot %d", sl.number, other.number)
		}
	}
	if s.prepared(sl) != to {
		ro := &s.rec.Rollout
		ro.SetMove(cluster.SlotMove{State: cluster.Prepares, Slot: sl.number, From: sl.old.Node, To: to, Why: "its image is fetched there first"})
		ro.StepAt = p.now
	}
	why, _ := p.elsewhereAwaits(s, to)
	return why
}

// elsewhereAwaits says what a node that was told to get ready lacks; trouble says that this is
// for another reason than the time that it takes.
func (p *pass) elsewhereAwaits(s *service, to string) (why string, trouble bool) {
	image, beat := s.spec.Container.Image, p.in.Images[to]
	if beat == nil {
		beat = new(cluster.ImageBeat)
	}
	text, missing := beat.Missing[image]
	switch {
	case slices.Contains(beat.Here, image):
		return "", false
	case missing && text != "":
		return fmt.Sprintf("%s does not get %s: %s", to, image, text), true
	case !missing && beat.Claim >= s.accepted.Claim:
		since := p.now.Sub(s.rec.Rollout.StepAt)
		if since < 0 || since >= silentNode { // a clock that was wrong dated it ahead
			return "", false
		}
		p.out.wakeAt(p.now.Add(silentNode - since))
	}
	return fmt.Sprintf("%s fetches %s", to, image), false
}
