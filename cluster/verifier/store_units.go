package verifier

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/signing"
)

// Most of a large Record consists of its per-unit entries, and a claim changes few of them. From
// version splitVersion on, the store therefore keeps those entries in an immutable units file, which
// is named after its SHA-256. trust.json holds that hash, the entries that have changed since, and
// the rest of the record. A new units file is on disk before trust.json refers to it, and the old
// file is removed afterwards.
const (
	unitsFilePrefix = "units-"
	// minSplitEntries is the number of entries that trust.json may always hold. A small fleet has no
	// units file.
	minSplitEntries = 64
)

// storedRecord is the body of trust.json. If UnitsFile is set, the per-unit maps of Record hold only
// the entries that differ from that file.
type storedRecord struct {
	Record
	UnitsFile Digest       `json:"units_file,omitzero"`
	Removed   removedUnits `json:"removed,omitzero"`
}

// unitEntries holds the per-unit maps of a Record. It is the content of a units file.
type unitEntries struct {
	Approved map[string]signing.Unit `json:"approved,omitempty"` // Position.Units
	Units    map[string]UnitRecord   `json:"units,omitempty"`
	Pinned   map[string]PinnedUnit   `json:"pinned,omitempty"` // Checkpoint.Units
}

// removedUnits lists, for each map of a units file, the names that the record no longer has.
type removedUnits struct {
	Approved []string `json:"approved,omitempty"`
	Units    []string `json:"units,omitempty"`
	Pinned   []string `json:"pinned,omitempty"`
}

// unitsFile is a units file that is on disk. The zero value means that there is none.
type unitsFile struct {
	sum     Digest
	entries unitEntries
}

func unitsFileName(sum Digest) string { return fmt.Sprintf("%s%x.json", unitsFilePrefix, sum[:]) }

func (r *Record) entries() unitEntries {
	e := unitEntries{Approved: r.Position.Units, Units: r.Units}
	if r.Checkpoint != nil {
		e.Pinned = r.Checkpoint.Units
	}
	return e
}

// withEntries returns a copy of r that has the given per-unit maps.
func (r *Record) withEntries(e unitEntries) Record {
	record := *r
	record.Position.Units, record.Units = e.Approved, e.Units
	if r.Checkpoint != nil {
		pinned := *r.Checkpoint
		pinned.Units, record.Checkpoint = e.Pinned, &pinned
	}
	return record
}

func (e unitEntries) count() int { return len(e.Approved) + len(e.Units) + len(e.Pinned) }

// split returns the body of trust.json for a record, and the units file that the body refers to.
// It writes a new units file once the number of changed entries exceeds twice the square root of
// the total, which about minimizes the bytes written per claim. The caller must hold s.mu.
func (s *Store) split(record *Record) (storedRecord, unitsFile, error) {
	if s.version < splitVersion {
		return storedRecord{Record: *record}, unitsFile{}, nil
	}
	all, base := record.entries(), s.units.entries
	var changed unitEntries
	var removed removedUnits
	changed.Approved, removed.Approved = diffEntries(base.Approved, all.Approved, identicalUnits)
	changed.Units, removed.Units = diffEntries(base.Units, all.Units, identicalRecords)
	changed.Pinned, removed.Pinned = diffEntries(base.Pinned, all.Pinned, identicalPinned)
	if n := changed.count() + len(removed.Approved) + len(removed.Units) + len(removed.Pinned); n <= minSplitEntries || n*n <= 4*all.count() {
		return storedRecord{Record: record.withEntries(changed), UnitsFile: s.units.sum, Removed: removed}, s.units, nil
	}
	data, err := json.Marshal(all)
	if err != nil {
		return storedRecord{}, unitsFile{}, fmt.Errorf("encode trust store: %w", err)
	}
	file := unitsFile{sha256.Sum256(data), unitEntries{maps.Clone(all.Approved), maps.Clone(all.Units), maps.Clone(all.Pinned)}}
	if err := s.disk.Write(filepath.Join(s.directory, unitsFileName(file.sum)), data); err != nil {
		return storedRecord{}, unitsFile{}, fmt.Errorf("write trust store: %w", withAdvice(s.directory, err))
	}
	return storedRecord{Record: record.withEntries(unitEntries{}), UnitsFile: file.sum}, file, nil
}

// assemble is the inverse of split. The error wraps ErrCorrupt if the units file is missing or
// damaged.
func (s *Store) assemble(stored *storedRecord) (*Record, unitsFile, error) {
	file := unitsFile{sum: stored.UnitsFile}
	if file.sum == (Digest{}) {
		return &stored.Record, file, nil
	}
	path := filepath.Join(s.directory, unitsFileName(file.sum))
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, file, fmt.Errorf("read trust store: %w", withAdvice(s.directory, err))
	}
	if err != nil || sha256.Sum256(data) != file.sum || json.Unmarshal(data, &file.entries) != nil {
		return nil, file, fmt.Errorf("%s: %w", path, ErrCorrupt)
	}
	changed := stored.entries()
	record := stored.withEntries(unitEntries{
		Approved: patchEntries(file.entries.Approved, changed.Approved, stored.Removed.Approved),
		Units:    patchEntries(file.entries.Units, changed.Units, stored.Removed.Units),
		Pinned:   patchEntries(file.entries.Pinned, changed.Pinned, stored.Removed.Pinned),
	})
	return &record, file, nil
}

// removeOldUnitsFiles removes all units files except the current file, including temporary files
// that a crash has left. Failures are ignored, because such files are never read. The caller must
// hold s.mu.
func (s *Store) removeOldUnitsFiles() {
	entries, _ := os.ReadDir(s.directory)
	for _, entry := range entries {
		if name := entry.Name(); strings.HasPrefix(name, unitsFilePrefix) && name != unitsFileName(s.units.sum) {
			_ = os.Remove(filepath.Join(s.directory, name))
		}
	}
}

// diffEntries returns the entries of next that differ from base, and the sorted names that only base
// has. The function identical is a fast check that may return false for equal entries.
func diffEntries[V any](base, next map[string]V, identical func(a, b *V) bool) (changed map[string]V, removed []string) {
	changed = map[string]V{}
	var old, now V // declared once, because they escape to the heap
	var name string
	var found bool
	for name, now = range next {
		if old, found = base[name]; !found || !identical(&old, &now) && !reflect.DeepEqual(&old, &now) {
			changed[name] = now
		}
	}
	for name := range base {
		if _, stays := next[name]; !stays {
			removed = append(removed, name)
		}
	}
	slices.Sort(removed)
	return changed, removed
}

// patchEntries is the inverse of diffEntries. It returns nil for an empty result, as decoding does.
func patchEntries[V any](base, changed map[string]V, removed []string) map[string]V {
	all := make(map[string]V, len(base))
	maps.Copy(all, base)
	maps.Copy(all, changed)
	for _, name := range removed {
		delete(all, name)
	}
	if len(all) == 0 {
		return nil
	}
	return all
}

// HoldStore calls read while no file of the trust store changes, so that read can copy the files.
// Verification waits until read returns.
func (v *Verifier) HoldStore(read func() error) error {
	v.store.mu.Lock()
	defer v.store.mu.Unlock()
	return read()
}

// An unchanged entry of a Record shares its slices and pointers with the previous Record. These
// functions recognize such entries much faster than reflect.DeepEqual.

func identicalUnits(a, b *signing.Unit) bool {
	return a.Revision == b.Revision && a.Tree == b.Tree && a.Folder == b.Folder && a.Environment == b.Environment &&
		a.At.Equal(b.At) && a.Since == b.Since && a.Waits == b.Waits && a.Changed == b.Changed && a.CleanSince == b.CleanSince && a.Removed == b.Removed &&
		a.Blocked == b.Blocked && a.Promotion == b.Promotion && a.Promoting == b.Promoting &&
		identicalSlices(a.Signers, b.Signers) && identicalSlices(a.Grounds, b.Grounds) && identicalSlices(a.Vouched, b.Vouched) &&
		identicalSlices(a.Changes, b.Changes) && identicalSlices(a.Proposed, b.Proposed) && identicalSlices(a.Reapprovals, b.Reapprovals) &&
		identicalSlices(a.History, b.History)
}

func identicalRecords(a, b *UnitRecord) bool {
	return a.Active == b.Active && a.Previous == b.Previous && a.Invalid == b.Invalid && a.Removed == b.Removed && identicalSlices(a.Earlier, b.Earlier)
}

func identicalPinned(a, b *PinnedUnit) bool {
	return a.Converged == b.Converged && a.Active == b.Active && a.Previous == b.Previous && identicalSlices(a.Earlier, b.Earlier)
}

// identicalSlices reports whether two slices are empty, or have the same elements in the same memory.
func identicalSlices[E any](a, b []E) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
