package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// CopyStep is the progress of copying a volume from one node to another.
type CopyStep string

// The steps of a copy. The destination node reports CopyRuns, CopyReady, CopyWhole and failures.
// The scheduler stops the volume's writers and sets CopyLast.
const (
	CopyRuns  CopyStep = ""      // copying while the service runs on the source node
	CopyReady CopyStep = "ready" // little is left to copy
	CopyLast  CopyStep = "last"  // the writers have stopped, and the remaining changes are being copied
	CopyWhole CopyStep = "whole" // the copy is complete
	// CopyLost marks a copy whose node was lost, while its replacement is being restored from the
	// backup that Restored identifies. See Volume.FailingOver.
	CopyLost CopyStep = "lost"
)

// VolumeCopy holds the fields of a Volume that describe moves and failovers.
type VolumeCopy struct {
	// Generation orders the copies of a volume. Each attempt to move a volume receives a new,
	// higher generation. Volumes that move together share that generation. Services do not always
	// use the copy with the highest generation, because that copy may be incomplete or known only
	// from a node's report; see CompareCopies.
	Generation uint64
	// Source is the node from which the volume is being copied, or "" if no copy is in progress.
	Source string
	Step   CopyStep
	// SteppedAt is when Step last changed.
	SteppedAt time.Time
	Copied    int64  // bytes copied so far, out of Volume.Size
	Problem   string // why the copy is not making progress, or ""
	// Restored is the start time of the backup that a failover restored. It is set on both the
	// restored copy and the copy on the lost node, and is zero if there was no failover.
	Restored time.Time
}

// IsFollowing reports whether the volume is being copied from another node.
func (v *Volume) IsFollowing() bool { return v.State == VolumeCopying && v.Source != "" }

// MaxCopyProblem limits ReportCopy.Problem, in bytes.
const MaxCopyProblem = 1000

// KindReportCopy is the kind of ReportCopy.
const KindReportCopy CommandKind = "copy-reported"

// ReportCopy reports the progress of a copy. The destination node sends it.
//
// Apply returns ErrInvalid for an invalid step or size, or a Problem that is too long. It returns
// ErrConflict if the node is not receiving such a copy, if the report is about an earlier attempt,
// or if it reports CopyWhole before the writers were stopped.
type ReportCopy struct {
	Node       string
	DockerName string
	Generation uint64 // must match the volume's record
	Step       CopyStep
	Copied     int64
	Size       int64
	Problem    string
}

// Kind implements Command.
func (*ReportCopy) Kind() CommandKind { return KindReportCopy }

func (c *ReportCopy) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if c.Step != CopyRuns && c.Step != CopyReady && c.Step != CopyWhole || c.Copied < 0 || c.Size < 0 || len(c.Problem) > MaxCopyProblem {
		return fmt.Errorf("%w: copy of volume %s: step %q, %d of %d bytes", ErrInvalid, c.DockerName, c.Step, c.Copied, c.Size)
	}
	v := volumes().get(t.tables, VolumeKey(c.Node, c.DockerName))
	switch {
	case v == nil || !v.IsFollowing() || v.Generation != c.Generation:
		return fmt.Errorf("%w: node %s gets no copy %d of volume %s", ErrConflict, c.Node, c.Generation, c.DockerName)
	case c.Step == CopyWhole && v.Step != CopyLast && v.Step != CopyWhole:
		return fmt.Errorf("%w: the copy of volume %s on node %s cannot be whole while somebody may write", ErrConflict, c.DockerName, c.Node)
	}
	next := *v
	next.Copied, next.Size, next.Problem = c.Copied, c.Size, c.Problem
	if next.Step != c.Step {
		next.Step, next.SteppedAt = c.Step, t.now
	}
	return t.putVolume(next)
}

// auditSize formats a number of bytes for an audit record. The audit chain hashes the text, so it must never change.
func auditSize(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprintf("%d B", bytes)
	}
	size := float64(bytes) / 1024
	units := []string{"KiB", "MiB", "GiB", "TiB"}
	for size >= 1024 && len(units) > 1 {
		size /= 1024
		units = units[1:]
	}
	return fmt.Sprintf("%.1f %s", size, units[0])
}

// describe returns the message of the command's audit record.
func (c *ReportCopy) describe(r *AuditRecord) string {
	r.Node = c.Node
	text := fmt.Sprintf("node %s has copied %s of %s of volume %s",
		c.Node, auditSize(c.Copied), auditSize(c.Size), c.DockerName)
	switch {
	case c.Problem != "":
		return text + ", and is stalled: " + c.Problem
	case c.Step == CopyReady:
		return text + ", and is ready for the final pass"
	case c.Step == CopyWhole:
		return text + ", and the copy is complete"
	}
	return text
}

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

func (c *ReportFencing) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if len(c.Volumes) > MaxVolumeReports {
		return fmt.Errorf("%w: node %s tells of %d volumes at once", ErrInvalid, c.Node, len(c.Volumes))
	}
	if nodes().get(t.tables, c.Node) == nil {
		return fmt.Errorf("%w: no node %q to have volumes", ErrConflict, c.Node)
	}
	fenced := slices.Sorted(slices.Values(c.Volumes))
	for _, v := range volumes().list(t.tables, indexed("node", c.Node)) {
		_, v.Fenced = slices.BinarySearch(fenced, v.DockerName)
		if err := t.putVolume(v); err != nil {
			return err
		}
	}
	return nil
}

// describe returns the message of the command's audit record.
func (c *ReportFencing) describe(r *AuditRecord) string {
	r.Node = c.Node
	if len(c.Volumes) == 0 {
		return fmt.Sprintf("node %s no longer fences any volume when it loses contact with the cluster", c.Node)
	}
	return fmt.Sprintf("node %s will stop the containers that write to %s if it loses contact with the cluster for %s",
		c.Node, ListNames(c.Volumes), desired.FenceAfter)
}
