package cluster

import (
	"iter"

	"github.com/tidwall/btree"
)

// tables holds all tables at one point in the log. A read-only txn is immutable and safe for concurrent
// use. A writable txn shares its data with the txn that it began from, and copies the parts that it
// changes. To abort a writable txn, discard it.
type tables struct {
	stamp   *stamp // nil if the txn is read-only
	changes *change

	auditEntries       rows
	backups            rows
	backupResults      rows
	certificates       rows
	certificateSums    rows
	certificateWriters rows
	certificateLocks   rows
	claims             rows
	deployments        rows
	knownObjects       rows
	meshNodes          rows
	metas              rows
	nodes              rows
	refusals           rows
	replicas           rows
	runRequests        rows
	sealedItems        rows
	services           rows
	meshSlices         rows
	positions          rows
	syncs              rows
	tokens             rows
	volumes            rows
	inventories        rows
	hostPaths          rows
	servingFaults      rows
	segments           [EvidenceSegment + 1]rows
}

// stamp identifies a writable txn by its address.
type stamp struct{ _ byte }

// begin returns a writable copy of a read-only txn.
func (t *tables) begin() *tables {
	writable := *t
	writable.stamp = new(stamp)
	return &writable
}

// rows holds the records of one table. The zero value is an empty table.
type rows struct {
	all tree // of *T, by key
	// indexes maps the name of an index to its groups. A group is a *tree of the records that have the
	// same value in the index, and is never empty.
	indexes map[string]*tree
}

// edit makes the table and its indexes writable for a txn. It does not copy the groups.
func (r *rows) edit(by *stamp, indexes iter.Seq[string]) {
	if r.all.written == by {
		return
	}
	shared := r.indexes
	*r = rows{all: *r.all.edit(by), indexes: map[string]*tree{}}
	for name := range indexes {
		r.indexes[name] = shared[name].edit(by)
	}
}

// group returns the records that have a value in an index, or nil if there are none.
func (r *rows) group(index, value string) *tree {
	if r.indexes[index] == nil {
		return nil
	}
	found, _ := r.indexes[index].entries.Get(value)
	group, _ := found.(*tree)
	return group
}

// editGroup returns a writable group of an index, and creates the group if necessary. Call edit
// first.
func (r *rows) editGroup(index, value string) *tree {
	groups, shared := r.indexes[index], r.group(index, value)
	group := shared.edit(groups.written)
	if group != shared {
		groups.entries.Set(value, group)
	}
	return group
}

// removeFromGroup removes a key from a group of an index. Call edit first.
func (r *rows) removeFromGroup(index, value, key string) {
	group := r.editGroup(index, value)
	if group.entries.Delete(key); group.entries.Len() == 0 {
		r.indexes[index].entries.Delete(value)
	}
}

// treeDegree gives the B-trees nodes of up to 31 entries. Every txn copies the nodes on the paths to
// its changes, so larger nodes would make small log entries more costly to apply.
const treeDegree = 16

// tree is a sorted map that is copied on write. It is not generic, because the compiler would
// instantiate the B-tree for every record type in every package that uses a Snapshot, which adds
// seconds to the build of each.
type tree struct {
	entries btree.Map[string, any]
	written *stamp // the txn that last changed the map, and the only txn that may change it
}

// edit returns the tree if the given txn may change it, and otherwise a writable copy. A nil tree is
// empty.
func (t *tree) edit(by *stamp) *tree {
	switch {
	case t == nil || t.written == nil:
		return &tree{entries: *btree.NewMap[string, any](treeDegree), written: by}
	case t.written == by:
		return t
	}
	shared := t.entries // Copy writes to its receiver, and other goroutines may be reading t
	return &tree{entries: *shared.Copy(), written: by}
}
