package cluster

import (
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

func syncs() table[Sync] {
	return table[Sync]{
		in:  func(t *tables) *rows { return &t.syncs },
		key: func(*Sync) string { return single },
	}
}

func (c *SetSync) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	switch c.State {
	case SyncSynced, SyncStalled, SyncUnreachable:
	default:
		return fmt.Errorf("%w: state %q of the repository is not recorded", ErrInvalid, c.State)
	}
	s := Sync{State: c.State, Reason: c.Reason, Head: c.Head, WaitsFor: c.WaitsFor, Unsigned: c.Unsigned, Releases: c.Releases, Since: t.now, ModifyIndex: t.index}
	if old := syncs().get(t.tables, single); old != nil && old.State == s.State {
		s.Since = old.Since
		if c.Repeats(*old) {
			return nil
		}
	}
	t.changed = true
	return syncs().put(t.tables, s)
}

// Repeats reports whether the command would leave the stored sync state as it is.
func (c *SetSync) Repeats(stored Sync) bool {
	sameChange := func(a, b signing.Pending) bool { return a.Reason == b.Reason && a.Command == b.Command }
	sameRelease := func(a, b signing.Pending) bool {
		return a.Revision == b.Revision && slices.Equal(a.Have, b.Have) && slices.Equal(a.ImageTags, b.ImageTags)
	}
	sameState := stored.State == c.State && stored.Reason == c.Reason && stored.Head == c.Head
	return sameState && slices.EqualFunc(stored.Unsigned, c.Unsigned, sameChange) && slices.EqualFunc(stored.Releases, c.Releases, sameRelease)
}
