package cluster

import (
	"fmt"
	"slices"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// Fork is the point at which a history of writes left an earlier branch, through a restore, a failover or a return to
// a superseded copy.
type Fork struct {
	Branch    uint64    // the earlier branch; 0 if unknown
	Until     time.Time // the history has that branch's writes up to this time
	ResumedAt time.Time // when the next branch began
}

// maxForks is how many earlier branches a volume's record stores. The branches before those are unknown.
const maxForks = 4

// Ancestry lists the forks of a copy's history, newest first, followed by zero values. It is an array so that records
// can be compared with ==.
type Ancestry [maxForks]Fork

// NewAncestry returns the ancestry of a branch that starts at a fork. The parameter earlier has the forks of the
// branch that it leaves.
func NewAncestry(fork Fork, earlier []Fork) Ancestry {
	a := Ancestry{fork}
	copy(a[1:], earlier)
	return a
}

// stored returns the forks without the zero values.
func (a Ancestry) stored() []Fork {
	return slices.DeleteFunc(a[:], func(f Fork) bool { return f.Until.IsZero() })
}

// Forks returns the known forks of the copy's history, newest first. A restored copy has no Ancestry before log format
// 19, and until the scheduler's next pass. Its only known fork is then the restore.
func (v *Volume) Forks() []Fork {
	lacksAncestry := v.Ancestry == Ancestry{}
	if lacksAncestry && v.Origin == OriginBackup && !v.AsOf.IsZero() {
		return []Fork{{Until: v.AsOf, ResumedAt: v.CreatedAt}}
	}
	return v.Ancestry.stored()
}

// Relation is how a backup relates to the history of a volume's copy.
type Relation int

// The results of BackupEntry.RelationTo.
const (
	RelationUnknown  Relation = iota
	RelationSame              // the backup is of the copy's own branch
	RelationAncestor          // the backup is of an earlier branch, and the copy has all its writes
	RelationOther             // the backup may have writes that the copy lacks, and may lack earlier writes of the copy
)

// InHistory reports whether the backup is known to be an earlier state of the copy.
func (r Relation) InHistory() bool { return r == RelationSame || r == RelationAncestor }

// RelationTo returns whether a backup belongs to the data of a copy, which may be nil. No other code compares the
// branches of a backup and a copy for that purpose.
func (e *BackupEntry) RelationTo(live *Volume) Relation {
	if live == nil || e.Cluster != "" {
		return RelationUnknown
	}
	if e.Branch != 0 && e.Branch == live.Branch {
		return RelationSame
	}
	forks := live.Forks()
	switch {
	case slices.ContainsFunc(forks, func(f Fork) bool { return f.includes(e) }):
		return RelationAncestor
	case e.Branch == 0 || live.Branch == 0:
		return RelationUnknown
	case len(forks) > 0 && forks[len(forks)-1].mayDescendFrom(e):
		return RelationUnknown
	}
	return RelationOther
}

// includes reports whether a backup is known to be of the fork's branch, and from before the fork.
func (f Fork) includes(e *BackupEntry) bool {
	if f.Branch == 0 {
		return e.At.Equal(f.Until)
	}
	return e.Branch == f.Branch && !e.At.After(f.Until)
}

// mayDescendFrom reports whether a backup may be of an unrecorded ancestor of the fork's branch. An ancestor has a
// lower branch ID.
func (f Fork) mayDescendFrom(e *BackupEntry) bool {
	return e.At.Before(f.Until) && (f.Branch == 0 || e.Branch < f.Branch)
}

func (w *encoder) ancestry(a Ancestry) []*jacov1.VolumeFork {
	return each(a.stored(), func(f Fork) *jacov1.VolumeFork {
		return &jacov1.VolumeFork{Branch: f.Branch, Until: w.time(f.Until), ResumedAt: w.time(f.ResumedAt)}
	})
}

func (r *decoder) ancestry(forks []*jacov1.VolumeFork) (a Ancestry) {
	if len(forks) > len(a) {
		r.fail(fmt.Errorf("%w: a volume has %d forks, and the limit is %d", ErrInvalid, len(forks), len(a)))
		return a
	}
	for i, m := range forks {
		a[i] = Fork{Branch: m.GetBranch(), Until: r.time(m.GetUntil()), ResumedAt: r.time(m.GetResumedAt())}
	}
	return a
}
