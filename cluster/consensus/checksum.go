package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// checkedLog stores a checksum with each log entry, because bbolt checks only its own meta pages.
// The checksum is in raft.Log.Extensions, which JACO does not use otherwise. Entries from versions up
// to 2cc158a1 have no checksum.
type checkedLog struct{ disk }

var (
	errChecksum = errors.New("the entry does not match its checksum")
	castagnoli  = crc32.MakeTable(crc32.Castagnoli)
)

// checksumOf returns the CRC-32C of the fields of an entry that affect the cluster.
func checksumOf(entry *raft.Log) []byte {
	header := binary.BigEndian.AppendUint64(nil, entry.Index)
	header = append(binary.BigEndian.AppendUint64(header, entry.Term), byte(entry.Type))
	return binary.BigEndian.AppendUint32(nil, crc32.Update(crc32.Checksum(header, castagnoli), castagnoli, entry.Data))
}

// GetLog implements raft.LogStore.
func (l checkedLog) GetLog(index uint64, entry *raft.Log) error {
	*entry = raft.Log{}
	if err := l.disk.GetLog(index, entry); err != nil {
		return err
	}
	if entry.Index != index || len(entry.Extensions) > 0 && !bytes.Equal(entry.Extensions, checksumOf(entry)) {
		return errChecksum
	}
	entry.Extensions = nil
	return nil
}

// StoreLog implements raft.LogStore.
func (l checkedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It does not modify the entries, because raft shares them.
func (l checkedLog) StoreLogs(entries []*raft.Log) error {
	checked := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		stored := *entry
		stored.Extensions = checksumOf(entry)
		checked[i] = &stored
	}
	return l.disk.StoreLogs(checked)
}
