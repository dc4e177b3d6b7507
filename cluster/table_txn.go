package cluster

import (
	"cmp"

	"github.com/tidwall/btree"
)

// txn holds all tables at one point in the log. A read-only txn is immutable and safe for concurrent
// use. A writable txn shares its data with the txn that it began from, and copies the parts that it
// changes. To abort a writable txn, discard it.
type txn struct {
	stamp *stamp // nil if the txn is read-only

	auditEntries       rows[AuditEntry]
	backups            rows[Backup]
	backupResults      rows[BackupResult]
	certificates       rows[CertificateValue]
	certificateSums    rows[certificateTotals]
	certificateWriters rows[certificateWriter]
	certificateLocks   rows[CertificateLock]
	claims             rows[Claim]
	deployments        rows[DeploymentStatus]
	knownObjects       rows[knownObject]
	meshNodes          rows[MeshNode]
	metas              rows[Meta]
	nodes              rows[Node]
	refusals           rows[Refusal]
	replicas           rows[Replica]
	runRequests        rows[RunRequest]
	sealedItems        rows[SealedItem]
	services           rows[Service]
	meshSlices         rows[Slice]
	positions          rows[position]
	syncs              rows[Sync]
	tokens             rows[Token]
	volumes            rows[Volume]
	inventories        rows[Inventory]
	segments           [EvidenceSegment + 1]rows[Segment]
}

// stamp identifies a writable txn by its address.
type stamp struct{ _ byte }

// begin returns a writable copy of a read-only txn.
func (t *txn) begin() *txn {
	writable := *t
	writable.stamp = new(stamp)
	return &writable
}

// rows holds the records of one table. The zero value is an empty table.
type rows[T any] struct {
	all tree[*T]
	// indexes maps the name of an index to its groups. A group holds the records that have the same
	// value in the index, and is never empty.
	indexes map[string]*tree[*tree[*T]]
}

// edit makes the table and its indexes writable for a txn. It does not copy the groups.
func (r *rows[T]) edit(by *stamp, indexes map[string]func(*T) string) {
	if r.all.written == by {
		return
	}
	shared := r.indexes
	*r = rows[T]{all: *r.all.edit(by)}
	if len(indexes) > 0 {
		r.indexes = make(map[string]*tree[*tree[*T]], len(indexes))
	}
	for name := range indexes {
		r.indexes[name] = shared[name].edit(by)
	}
}

// editGroup returns a writable group of an index, and creates the group if necessary. Call edit
// first.
func (r *rows[T]) editGroup(index, value string) *tree[*T] {
	groups := r.indexes[index]
	shared, _ := groups.entries.Get(value)
	group := shared.edit(groups.written)
	if group != shared {
		groups.entries.Set(value, group)
	}
	return group
}

// removeFromGroup removes a key from a group of an index. Call edit first.
func (r *rows[T]) removeFromGroup(index, value, key string) {
	group := r.editGroup(index, value)
	if group.entries.Delete(key); group.entries.Len() == 0 {
		r.indexes[index].entries.Delete(value)
	}
}

// treeDegree gives the B-trees nodes of up to 31 entries. Every txn copies the nodes on the paths to
// its changes, so larger nodes would make small log entries more costly to apply.
const treeDegree = 16

// tree is a sorted map that is copied on write.
type tree[V comparable] struct {
	entries btree.Map[string, V]
	written *stamp // the txn that last changed the map, and the only txn that may change it
}

// edit returns the tree if the given txn may change it, and otherwise a writable copy. A nil tree is
// empty.
func (t *tree[V]) edit(by *stamp) *tree[V] {
	switch {
	case t == nil || t.written == nil:
		return &tree[V]{entries: *btree.NewMap[string, V](treeDegree), written: by}
	case t.written == by:
		return t
	}
	shared := t.entries // Copy writes to its receiver, and other goroutines may be reading t
	return &tree[V]{entries: *shared.Copy(), written: by}
}

// addDifferences adds to keys each key that is in only one of two trees, or has different values in
// them. A nil tree is empty.
func (t *tree[V]) addDifferences(other *tree[V], keys map[string]bool) {
	t, other = cmp.Or(t, new(tree[V])), cmp.Or(other, new(tree[V]))
	if t.written == other.written {
		return
	}
	a, b := t.entries.Iter(), other.entries.Iter()
	for inA, inB := a.First(), b.First(); inA || inB; {
		switch {
		case !inB || inA && a.Key() < b.Key():
			keys[a.Key()] = true
			inA = a.Next()
		case !inA || b.Key() < a.Key():
			keys[b.Key()] = true
			inB = b.Next()
		default:
			if a.Value() != b.Value() {
				keys[a.Key()] = true
			}
			inA, inB = a.Next(), b.Next()
		}
	}
}
