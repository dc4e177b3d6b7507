package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// KindReportFencing is the kind of ReportFencing.
const KindReportFencing CommandKind = "fencing-reported"

// ReportFencing names the volumes whose writers a node stops when it has lost the cluster for
// desired.FenceAfter. It is a promise, which ends with the next report: while it stands, the data may
// begin on another node once that time is over. ErrInvalid: more than MaxVolumeReports. ErrConflict:
// the node is no member.
type ReportFencing struct {
	Node    string
	Volumes []string // the engine's names; those that are not recorded of the node are passed over
}

// Kind implements Command.
func (*ReportFencing) Kind() CommandKind { return KindReportFencing }

func (t *tx) reportFencing(c *ReportFencing) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := t.needFormat(FormatFailover); err != nil {
		return err
	}
	if len(c.Volumes) > MaxVolumeReports {
		return fmt.Errorf("%w: node %s tells of %d volumes at once", ErrInvalid, c.Node, len(c.Volumes))
	}
	if nodes().get(t.Txn, c.Node) == nil {
		return fmt.Errorf("%w: no node %q to have volumes", ErrConflict, c.Node)
	}
	fenced := slices.Sorted(slices.Values(c.Volumes))
	for _, v := range volumes().list(t.Txn, "node", c.Node) {
		_, v.Fenced = slices.BinarySearch(fenced, v.Engine)
		if err := t.putVolume(v); err != nil {
			return err
		}
	}
	return nil
}

// describe says for the audit log what the node does without the cluster.
func (c *ReportFencing) describe() string {
	if len(c.Volumes) == 0 {
		return fmt.Sprintf("node %s stops nothing when it has lost the cluster", c.Node)
	}
	return fmt.Sprintf("node %s stops who writes to %s when it has lost the cluster for %s", c.Node, some(c.Volumes), desired.FenceAfter)
}

// FailsOver lists, by the engine's names, the volumes that a revision which may run lets begin on
// another node when theirs is lost.
func (v *View) FailsOver() map[string]bool {
	found := map[string]bool{}
	if v == nil {
		return found
	}
	for _, a := range v.Deployments {
		for d := range a.revisions() {
			for i := range d.Volumes {
				if d.Volumes[i].Failover != nil {
					found[d.EngineVolume(d.Volumes[i].Name)] = true
				}
			}
		}
	}
	return found
}

// FencedAfter returns how long an unreachable node may need to stop the writers of a deployment's
// volume, under any revision that may be running there.
func (v *View) FencedAfter(deployment, volume string) time.Duration {
	after := new(desired.Deployment).FencedAfter(volume) // the least, for a deployment that was removed
	for d := range v.Deployments[deployment].revisions() {
		after = max(after, d.FencedAfter(volume))
	}
	return after
}
