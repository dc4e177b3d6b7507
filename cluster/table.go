package cluster

import (
	"encoding/binary"
	"fmt"
	"maps"
	"strings"
)

// table describes the table for one record type. Each record type defines its table and its
// validation rules in its own file, and all use the generic methods get, walk, list, put and drop.
// Records are stored by pointer and must not be modified after they are inserted.
type table[T any] struct {
	// in returns the field of a transaction that holds the table's records.
	in  func(*tables) *rows
	key func(*T) string
	// indexes returns a record's value in each secondary index. A record with an empty value is left
	// out of that index.
	indexes map[string]func(*T) string
	// deployment returns the deployment of a record. It is set for the tables that ChangedDeployments covers.
	deployment func(*T) string
}

// single is the key of a table that holds one record.
const single = "-"

// numberKey encodes n as a key that sorts in numeric order.
func numberKey(n uint64) string {
	return string(binary.BigEndian.AppendUint64(nil, n))
}

// selection selects records of a table.
type selection struct {
	index, value string // if index is set, only the records with this value in that index
	prefix       string // only the records whose key starts with prefix
}

func allRecords() selection                 { return selection{} }
func keyPrefix(prefix string) selection     { return selection{prefix: prefix} }
func indexed(index, value string) selection { return selection{index: index, value: value} }

// get returns the record with the given key, or nil if there is none.
func (t table[T]) get(tx *tables, key string) *T {
	found, _ := t.in(tx).all.entries.Get(key)
	record, _ := found.(*T)
	return record
}

// last returns the record with the greatest key, or nil if the table is empty.
func (t table[T]) last(tx *tables) *T {
	_, found, _ := t.in(tx).all.entries.Max()
	record, _ := found.(*T)
	return record
}

// set returns the records that match a selection's index and value.
func (t table[T]) set(tx *tables, which selection) *tree {
	if which.index == "" {
		return &t.in(tx).all
	}
	if group := t.in(tx).group(which.index, which.value); group != nil {
		return group
	}
	return new(tree)
}

// walk calls yield for each selected record, in key order, until yield returns false. The callback
// must not modify the table.
func (t table[T]) walk(tx *tables, yield func(*T) bool, which selection) {
	t.set(tx, which).entries.Ascend(which.prefix, func(key string, found any) bool {
		record, _ := found.(*T)
		return strings.HasPrefix(key, which.prefix) && yield(record)
	})
}

// list returns copies of the selected records, in key order.
func (t table[T]) list(tx *tables, which selection) []T {
	count := 0 // records are large, so allocate the result once
	t.walk(tx, func(*T) bool {
		count++
		return true
	}, which)
	if count == 0 {
		return nil
	}
	out := make([]T, 0, count)
	t.walk(tx, func(record *T) bool {
		out = append(out, *record)
		return true
	}, which)
	return out
}

// put inserts or replaces a record.
func (t table[T]) put(tx *tables, v T) error { return t.replace(tx, t.key(&v), &v) }

// drop deletes the record with the given key, if it exists.
func (t table[T]) drop(tx *tables, key string) error {
	if t.get(tx, key) == nil {
		return nil
	}
	return t.replace(tx, key, nil)
}

// replace stores a record under a key and updates the indexes. A nil record deletes the key.
func (t table[T]) replace(tx *tables, key string, record *T) error {
	switch {
	case tx.stamp == nil:
		return fmt.Errorf("%w: write of %T in a read-only transaction", ErrStorage, record)
	case key == "":
		return fmt.Errorf("%w: a record of type %T has no key", ErrStorage, record)
	}
	rows, old := t.in(tx), t.get(tx, key)
	rows.edit(tx.stamp, maps.Keys(t.indexes))
	if record == nil {
		rows.all.entries.Delete(key)
	} else {
		rows.all.entries.Set(key, record)
	}
	if t.deployment != nil && old != nil && (record == nil || t.deployment(old) != t.deployment(record)) {
		tx.recordChange(t.deployment(old))
	}
	if t.deployment != nil && record != nil {
		tx.recordChange(t.deployment(record))
	}
	for name, valueOf := range t.indexes {
		var before, after string
		if old != nil {
			before = valueOf(old)
		}
		if record != nil {
			after = valueOf(record)
		}
		if before != "" && before != after {
			rows.removeFromGroup(name, before, key)
		}
		if after != "" {
			rows.editGroup(name, after).entries.Set(key, record)
		}
	}
	return nil
}
