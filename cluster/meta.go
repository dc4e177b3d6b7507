package cluster

import (
	"fmt"
	"time"
)

func metas() table[Meta] {
	return table[Meta]{
		in:  func(t *tables) *rows { return &t.metas },
		key: func(*Meta) string { return single },
	}
}

// initialized returns an error unless InitCluster has been applied.
func (t *applier) initialized() error {
	if metas().get(t.tables, single) == nil {
		return fmt.Errorf("%w: no cluster was initialized", ErrInvalid)
	}
	return nil
}

func (c *InitCluster) apply(t *applier) error {
	if metas().get(t.tables, single) != nil {
		return fmt.Errorf("cluster: %w", ErrExists)
	}
	m := c.Meta
	switch {
	case !validClusterID(m.ID):
		return fmt.Errorf("%w: cluster id %q: want 16 hexadecimal digits", ErrInvalid, m.ID)
	case m.Name == "":
		return fmt.Errorf("%w: a cluster needs a name", ErrInvalid)
	case len(m.CA) == 0:
		return fmt.Errorf("%w: a cluster needs a certificate authority", ErrInvalid)
	case m.Repo.URL == "" || m.Repo.Branch == "":
		return fmt.Errorf("%w: a cluster needs a repository and its branch", ErrInvalid)
	case m.Anchor.IsZero():
		return fmt.Errorf("%w: a cluster needs an anchor", ErrInvalid)
	}
	if err := CheckPool(m.Pool); err != nil {
		return err
	}
	m.InitializedAt = t.now
	m.CreateIndex, m.ModifyIndex = t.index, t.index
	t.changed = true
	if err := metas().put(t.tables, m); err != nil {
		return err
	}
	return t.putNode(c.Node)
}

func validClusterID(id string) bool {
	if len(id) != 16 {
		return false
	}
	for _, c := range id {
		if (c < '0' || c > '9') && (c < 'a' || c > 'f') {
			return false
		}
	}
	return true
}

// Era describes the period for which the cluster's state is complete.
type Era struct {
	ID string // the cluster's id
	// Since is when the cluster was created, upgraded from release 0.1 or 0.2, or last recovered or restored.
	Since     time.Time
	Recovered bool
}

// Era returns the cluster's current Era. The receiver may be nil.
func (m *Meta) Era() Era {
	if m == nil {
		return Era{}
	}
	return Era{ID: m.ID, Since: m.ActionsValidFrom(), Recovered: m.Recovered}
}

// FirstGeneration returns a lower limit for the generations that the scheduler assigns in this era.
// After a recovery, it exceeds every generation in the lost part of the log, because it grows with time.
func (e Era) FirstGeneration() uint64 {
	if !e.Recovered {
		return 0
	}
	return uint64(max(e.Since.UnixMilli(), 0))
}

// Created reports whether the cluster has created or selected a copy in this era. Such a copy cannot have
// been replaced in the lost part of the log. The era must have begun with a recovery.
func (e Era) Created(v *Volume) bool {
	return v.Generation >= e.FirstGeneration() || v.CreatedAt.After(e.Since) && (v.Origin == OriginEmpty || v.Origin == OriginBackup || v.Origin == OriginPath)
}
