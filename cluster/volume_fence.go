package cluster

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

// KindReportFencing is the kind of ReportFencing.
const KindReportFencing CommandKind = "fencing-reported"

// ReportFencing is a node's promise to stop the containers that write to the listed volumes once it
// has been out of contact with the cluster for desired.FenceAfter. The promise lets the cluster
// fail those volumes over to another node after that time. It is valid until the node's next
// report.
//
// Apply returns ErrInvalid for more than MaxVolumeReports volumes, and ErrConflict if the node is
// not a member.
type ReportFencing struct {
	Node    string
	Volumes []string // engine names; volumes that are not recorded on the node are ignored
}

// Kind implements Command.
func (*ReportFencing) Kind() CommandKind { return KindReportFencing }

func (t *applier) reportFencing(c *ReportFencing) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := t.needFormat(FormatFailover); err != nil {
		return err
	}
	if len(c.Volumes) > MaxVolumeReports {
		return fmt.Errorf("%w: node %s tells of %d volumes at once", ErrInvalid, c.Node, len(c.Volumes))
	}
	if nodes().get(t.txn, c.Node) == nil {
		return fmt.Errorf("%w: no node %q to have volumes", ErrConflict, c.Node)
	}
	fenced := slices.Sorted(slices.Values(c.Volumes))
	for _, v := range volumes().list(t.txn, indexed("node", c.Node)) {
		_, v.Fenced = slices.BinarySearch(fenced, v.DockerName)
		if err := t.putVolume(v); err != nil {
			return err
		}
	}
	return nil
}

// describe returns the message of the command's audit record.
func (c *ReportFencing) describe() string {
	if len(c.Volumes) == 0 {
		return fmt.Sprintf("node %s no longer fences any volume when it loses contact with the cluster", c.Node)
	}
	return fmt.Sprintf("node %s will stop the containers that write to %s if it loses contact with the cluster for %s", c.Node, ListNames(c.Volumes), desired.FenceAfter)
}
