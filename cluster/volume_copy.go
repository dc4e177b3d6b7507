package cluster

import (
	"fmt"
	"time"
)

// CopyStep is how far the copy of a volume is, from one node to another.
type CopyStep string

// The steps of a copy. The node that gets it says when it is ready, failed or whole; the
// scheduler says when the last difference is copied, for which it stops who writes.
const (
	CopyRuns  CopyStep = ""      // the service runs on the source
	CopyReady CopyStep = "ready" // little is left to copy
	CopyLast  CopyStep = "last"  // nobody writes any more: the last difference is copied
	CopyWhole CopyStep = "whole" // all is there
	// CopyLost marks a copy whose node was lost, while its replacement is restored from the backup
	// Restored (Volume.FailingOver).
	CopyLost CopyStep = "lost"
)

// VolumeCopy is what a volume has that is, or was, a copy of another node's.
type VolumeCopy struct {
	// Generation tells copies of the same data apart: the one with the highest is the data.
	// Each attempt to move it has a new one, which what is moved together shares.
	Generation uint64
	// Source is the node that it is copied from; "" when it is not being copied.
	Source string
	Step   CopyStep
	// SteppedAt is when Step last changed.
	SteppedAt time.Time
	Copied    int64  // bytes, of Volume.Size
	Problem   string // why the copy does not get on; "" when it does
	// Restored is when the backup was begun from which the data goes on after its node was lost: of
	// the volume that begins from it, and of the one that was left behind. Zero: no node was lost.
	Restored time.Time
}

// Follows reports whether the volume is a copy on its way from another node.
func (v *Volume) Follows() bool { return v.State == VolumeCopying && v.Source != "" }

// maxCopyProblem bounds what a node may say of its trouble.
const maxCopyProblem = 1000

// KindReportCopy is the kind of ReportCopy.
const KindReportCopy CommandKind = "copy-reported"

// ReportCopy is what a node says of a copy that it gets. ErrInvalid: a bad step or number.
// ErrConflict: it gets no such copy, or the word is about an earlier attempt, or it says that
// all is there before anybody was stopped.
type ReportCopy struct {
	Node       string
	Engine     string
	Generation uint64 // as the record has it
	Step       CopyStep
	Copied     int64
	Size       int64
	Problem    string
}

// Kind implements Command.
func (*ReportCopy) Kind() CommandKind { return KindReportCopy }

func (t *tx) reportCopy(c *ReportCopy) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := t.needFormat(FormatCopies); err != nil {
		return err
	}
	if c.Step != CopyRuns && c.Step != CopyReady && c.Step != CopyWhole || c.Copied < 0 || c.Size < 0 || len(c.Problem) > maxCopyProblem {
		return fmt.Errorf("%w: copy of volume %s: step %q, %d of %d bytes", ErrInvalid, c.Engine, c.Step, c.Copied, c.Size)
	}
	v := volumes().get(t.Txn, VolumeKey(c.Node, c.Engine))
	switch {
	case v == nil || !v.Follows() || v.Generation != c.Generation:
		return fmt.Errorf("%w: node %s gets no copy %d of volume %s", ErrConflict, c.Node, c.Generation, c.Engine)
	case c.Step == CopyWhole && v.Step != CopyLast && v.Step != CopyWhole:
		return fmt.Errorf("%w: the copy of volume %s on node %s cannot be whole while somebody may write", ErrConflict, c.Engine, c.Node)
	}
	next := *v
	next.Copied, next.Size, next.Problem = c.Copied, c.Size, c.Problem
	if next.Step != c.Step {
		next.Step, next.SteppedAt = c.Step, t.now
	}
	return t.putVolume(next)
}

// describe says for the audit log how a copy gets on.
func (c *ReportCopy) describe() string {
	text := fmt.Sprintf("node %s has copied %s of %s of volume %s", c.Node, SizeText(c.Copied), SizeText(c.Size), c.Engine)
	switch {
	case c.Problem != "":
		return text + ", and does not get on: " + c.Problem
	case c.Step == CopyReady:
		return text + ": little is left"
	case c.Step == CopyWhole:
		return text + ": all is there"
	}
	return text
}
