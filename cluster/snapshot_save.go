package cluster

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"

	"google.golang.org/protobuf/proto"

	"github.com/jaco-sh/jaco/signing"
)

// snapshotMagic starts a snapshot. It is followed by records, each made of a kind (1 byte), the
// length of the body (4 bytes, big-endian) and the body. Tables are written in the order of
// saveTables and saveBodies, and each table in key order, so equal states produce equal bytes. The
// body of the last record is the SHA-256 of everything before that record.
//
// Bodies are messages from log.proto, except for git objects (see encodeObject) and audit entries,
// which use their canonical encoding.
const snapshotMagic = "JACO cluster snapshot 1\n"

// recordKind identifies the content of a snapshot record. The values must not be renumbered.
type recordKind uint8

const (
	recordHead       recordKind = 1
	recordMeta       recordKind = 2
	recordSync       recordKind = 3
	recordNode       recordKind = 4
	recordReplica    recordKind = 5
	recordService    recordKind = 6
	recordDeployment recordKind = 7
	recordClaim      recordKind = 8
	recordRefusal    recordKind = 9
	recordSealed     recordKind = 10
	recordObject     recordKind = 11
	recordSegment    recordKind = 12
	recordAudit      recordKind = 13
	recordToken      recordKind = 14
	recordMeshNode   recordKind = 15
	recordSlice      recordKind = 16
	// Certificate storage.
	recordCertificate       recordKind = 17
	recordCertificateLock   recordKind = 18
	recordCertificateWriter recordKind = 19
	recordVolume            recordKind = 20
	recordInventory         recordKind = 21
	recordRunRequest        recordKind = 22
	recordBackup            recordKind = 23
	recordBackupResult      recordKind = 24
	recordHostPath          recordKind = 25
	recordServingFault      recordKind = 26
	recordEnd               recordKind = 255
)

// MaxRecord limits the size of a record, so that a corrupt length cannot exhaust memory.
const MaxRecord = 64 << 20

// Save writes a snapshot of the current state. It may run concurrently with Apply. Two nodes at the
// same index write the same bytes.
func (s *State) Save(w io.Writer) error { return s.Read().Save(w) }

// Save writes the snapshot in a form that State.Load reads.
func (s *Snapshot) Save(w io.Writer) error {
	out := bufio.NewWriter(w)
	sum := sha256.New()
	rw := &recordWriter{w: io.MultiWriter(out, sum), encoder: &encoder{}}
	rw.write([]byte(snapshotMagic))
	s.saveTables(rw)
	s.saveBodies(rw)
	if rw.err == nil {
		rw.err = rw.encoder.err
	}
	rw.record(recordEnd, sum.Sum(nil))
	if rw.err != nil {
		return fmt.Errorf("save snapshot: %w", rw.err)
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("save snapshot: %w", err)
	}
	return nil
}

func (s *Snapshot) saveTables(rw *recordWriter) {
	saveTable(s, rw, recordHead, positions(), rw.encoder.position)
	saveTable(s, rw, recordMeta, metas(), rw.encoder.meta)
	saveTable(s, rw, recordSync, syncs(), rw.encoder.sync)
	saveTable(s, rw, recordNode, nodes(), rw.encoder.node)
	saveTable(s, rw, recordReplica, replicas(), rw.encoder.replica)
	saveTable(s, rw, recordService, services(), rw.encoder.service)
	saveTable(s, rw, recordDeployment, deployments(), rw.encoder.deployment)
	saveTable(s, rw, recordClaim, claims(), rw.encoder.claim)
	saveTable(s, rw, recordRefusal, refusals(), rw.encoder.refusal)
	saveTable(s, rw, recordSealed, sealedItems(), rw.encoder.sealed)
	saveTable(s, rw, recordToken, tokens(), rw.encoder.token)
	saveTable(s, rw, recordMeshNode, meshNodes(), rw.encoder.meshNode)
	saveTable(s, rw, recordSlice, meshSlices(), rw.encoder.slice)
	saveTable(s, rw, recordCertificate, certificates(), rw.encoder.certificate)
	saveTable(s, rw, recordCertificateLock, certificateLocks(), rw.encoder.certificateLock)
	saveTable(s, rw, recordCertificateWriter, certificateWriters(), rw.encoder.certificateWriter)
	saveTable(s, rw, recordVolume, volumes(), rw.encoder.volume)
	saveTable(s, rw, recordInventory, inventories(), rw.encoder.inventory)
	saveTable(s, rw, recordRunRequest, tagRequests(), rw.encoder.runRequest)
	saveTable(s, rw, recordBackup, backups(), rw.encoder.backup)
	saveTable(s, rw, recordBackupResult, backupResults(), rw.encoder.backupResult)
	saveTable(s, rw, recordHostPath, hostPaths(), rw.encoder.hostPath)
	saveTable(s, rw, recordServingFault, servingFaults(), rw.encoder.servingFault)
}

func saveTable[T any, M proto.Message](s *Snapshot, rw *recordWriter, kind recordKind, t table[T], convert func(T) M) {
	t.walk(s.tables, func(v *T) bool {
		rw.message(kind, convert(*v))
		return rw.err == nil
	}, allRecords())
}

// saveBodies writes the git objects and the audit log, which are not protobuf messages. The segment
// table comes before the recent audit entries, because those entries continue the segments' hash
// chain.
func (s *Snapshot) saveBodies(rw *recordWriter) {
	rw.fail(s.eachCurrentObject(func(o indexedObject) error {
		if err := checkObject(o.StoredObject); err != nil { // Load would refuse the snapshot
			return damagedObjectError(o.ID, err)
		}
		rw.record(recordObject, o.encode())
		return rw.err
	}))
	saveTable(s, rw, recordSegment, segments(EvidenceSegment), rw.encoder.segment)
	saveTable(s, rw, recordSegment, segments(AuditSegment), rw.encoder.segment)
	auditEntries().walk(s.tables, func(e *AuditEntry) bool {
		rw.record(recordAudit, e.Encode())
		return rw.err == nil
	}, allRecords())
}

// encodeObject returns the snapshot record of a git object: the raft index that added it, then its
// id, type and data.
func encodeObject(known knownObject, o signing.Object) []byte {
	b := make([]byte, 0, 8+len(known.ID)+1+len(o.Data))
	b = binary.BigEndian.AppendUint64(b, known.Index)
	b = append(b, known.ID[:]...)
	b = append(b, byte(o.Type))
	return append(b, o.Data...)
}

func decodeObject(body []byte) (knownObject, StoredObject, error) {
	r := &byteReader{data: body}
	index, id, kind := r.uint64(), r.bytes(uint64(len(signing.Hash{}))), r.bytes(1)
	if r.short {
		return knownObject{}, StoredObject{}, fmt.Errorf("%w: malformed object", ErrCorrupt)
	}
	o := StoredObject{ID: signing.Hash(id), Object: signing.Object{Type: signing.ObjectType(kind[0]), Data: r.data}}
	return knownObject{ID: o.ID, Index: index, Size: len(o.Data)}, o, nil
}

// recordWriter writes records and keeps the first error.
type recordWriter struct {
	w       io.Writer
	encoder *encoder
	err     error
}

func (rw *recordWriter) fail(err error) {
	if rw.err == nil {
		rw.err = err
	}
}

func (rw *recordWriter) write(b []byte) {
	if rw.err == nil {
		_, rw.err = rw.w.Write(b)
	}
}

func (rw *recordWriter) record(kind recordKind, body []byte) {
	if len(body) > MaxRecord {
		rw.fail(fmt.Errorf("a record of %d bytes is too large", len(body)))
	}
	rw.write(binary.BigEndian.AppendUint32([]byte{byte(kind)}, uint32(len(body))))
	rw.write(body)
}

func (rw *recordWriter) message(kind recordKind, m proto.Message) {
	body, err := marshal(m)
	if err != nil {
		rw.fail(err)
		return
	}
	rw.record(kind, body)
}

// recordReader reads the records that recordWriter writes.
type recordReader struct {
	r   io.Reader
	sum hash.Hash // running checksum of the input
}

// next returns the next record. The error wraps ErrCorrupt if the input is truncated or malformed.
func (rr *recordReader) next() (recordKind, []byte, error) {
	var head [5]byte
	if err := rr.read(head[:]); err != nil {
		return 0, nil, err
	}
	kind, length := recordKind(head[0]), binary.BigEndian.Uint32(head[1:])
	if length > MaxRecord {
		return 0, nil, fmt.Errorf("%w: a record of %d bytes is too large", ErrCorrupt, length)
	}
	body, err := ReadBody(rr.r, length)
	if err != nil {
		return 0, nil, err
	}
	if kind != recordEnd {
		rr.sum.Write(head[:])
		rr.sum.Write(body)
	}
	return kind, body, nil
}

func (rr *recordReader) read(b []byte) error {
	if _, err := io.ReadFull(rr.r, b); err != nil {
		return inputError(err)
	}
	return nil
}
