package scheduler

import (
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// uncertainCopyWait returns why a slot without active replicas must not use the volume copy d yet,
// or "" if it may. The slot waits while a better copy may exist. That is possible if d was planned
// but never filled, or if a node has only just reported d and its last use is unknown.
//
// If the parameter ask is true and several copies have an unknown last use, the user must choose
// between them. That applies only to copies that JACO created for this slot and that no other slot
// has been assigned. Manually created copies are exempt, because they may well be identical.
func (p *pass) uncertainCopyWait(sl *slot, d *volumeCopy, allotted map[int]*volumeCopy, ask bool) string {
	switch {
	case slices.ContainsFunc(sl.replicas, active):
		return ""
	case d.State == cluster.VolumePlanned:
		return p.volumes.inventoryWait(d.DockerName)
	case !d.UsedAt.IsZero():
		return ""
	case p.volumes.unreportedReady != "":
		return fmt.Sprintf("volume %s was found on node %s, but node %s has not reported its volumes yet and may have a newer copy", d.DockerName, d.Node, p.volumes.unreportedReady)
	case !ask || d.Slot == 0 || len(sl.replicas) > 0: // a replica record shows which copy the slot used
		return ""
	}
	for _, o := range p.volumes.volumeCopies(d.DockerName) {
		if slices.Contains(slices.Collect(maps.Values(allotted)), o) {
			continue
		}
		if o.Slot == d.Slot && o != d && o.HasData && o.PinsService() && o.UsedAt.IsZero() {
			return fmt.Sprintf("volume %s exists on node %s and on node %s, and JACO cannot tell which copy is newer; "+
				"choose a node with x-jaco-home, or discard a copy with a commit by a root signer that has the trailer %s or %s",
				d.DockerName, d.Node, o.Node, verified.GiveUpTrailer(&d.Volume, p.in.View), verified.GiveUpTrailer(&o.Volume, p.in.View))
		}
	}
	return ""
}

// inventoryWait returns a reason to wait if a member has not reported its volumes yet and so might
// have the volume. It returns "" if all members have reported.
func (vp *volumePass) inventoryWait(engine string) string {
	if vp.unreported == "" {
		return ""
	}
	return fmt.Sprintf("volume %s may be on node %s, which has not reported its volumes yet; start Docker on that node, or remove the node",
		engine, vp.unreported)
}
