package cluster

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// loadBatch is the number of object bytes to buffer before calling ObjectStore.Put.
const loadBatch = 4 << 20

// Load replaces the state with a snapshot that Save wrote. On error the state is unchanged. Objects
// that were already read may remain in the ObjectStore, which is harmless because the state does
// not refer to them.
func (s *State) Load(r io.Reader) error {
	s.applying.Lock()
	defer s.applying.Unlock()
	l := &loader{tx: new(tables).begin(), objects: s.objects}
	if err := l.load(r); err != nil {
		return fmt.Errorf("load snapshot: %w", err)
	}
	s.commit(l.tx)
	return nil
}

// loader reads a snapshot into empty tables.
type loader struct {
	tx      *tables
	objects ObjectStore
	pending []StoredObject // objects that are not stored yet
	size    int            // total bytes in pending
	decoder decoder
}

func (l *loader) load(r io.Reader) error {
	if err := readRecords(r, l.record); err != nil {
		return err
	}
	if err := l.flush(); err != nil {
		return err
	}
	if err := l.countCertificates(); err != nil {
		return err
	}
	return l.checkAudit()
}

// CheckSnapshot reads a snapshot without loading it, and checks that it is intact and that this
// version can read its format. It returns the snapshot's segment records.
func CheckSnapshot(r io.Reader) ([]Segment, error) {
	var found []Segment
	decoder, format := decoder{}, FormatRelease1
	err := readRecords(r, func(kind recordKind, body []byte) error {
		switch kind {
		case recordMeta:
			m := &jacov1.Meta{}
			err := unmarshal(body, m)
			format = max(format, m.GetFormat())
			return err
		case recordSegment:
			m := &jacov1.AuditSegment{}
			err := unmarshal(body, m)
			found = append(found, decoder.segment(m))
			return err
		default:
			return nil
		}
	})
	if err = cmp.Or(err, decoder.err); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	if format > FormatNewest {
		return nil, fmt.Errorf("read snapshot: %w: the snapshot has format %d, but this version of jacod reads only up to %d",
			ErrUnknownCommand, format, FormatNewest)
	}
	return found, nil
}

// readRecords passes every record of a snapshot to the callback. It then verifies the checksum, and
// that no data follows the last record.
func readRecords(r io.Reader, each func(recordKind, []byte) error) error {
	rr := &recordReader{r: bufio.NewReader(r), sum: sha256.New()}
	magic := make([]byte, len(snapshotMagic))
	if err := rr.read(magic); err != nil {
		return err
	}
	if string(magic) != snapshotMagic {
		return fmt.Errorf("%w: the data is not a cluster snapshot, or needs a newer version of jacod", ErrCorrupt)
	}
	rr.sum.Write(magic)
	for {
		kind, body, err := rr.next()
		if err != nil {
			return err
		}
		if kind == recordEnd {
			if !bytes.Equal(body, rr.sum.Sum(nil)) {
				return fmt.Errorf("%w: wrong checksum", ErrCorrupt)
			}
			break
		}
		if err := each(kind, body); err != nil {
			return err
		}
	}
	if _, err := rr.r.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: unexpected data after the end of the snapshot", ErrCorrupt)
	}
	return nil
}

// countCertificates computes the certificateTotals of the loaded values.
func (l *loader) countCertificates() error {
	var totals certificateTotals
	certificates().walk(l.tx, func(v *CertificateValue) bool {
		totals.Values++
		totals.Bytes += int64(len(v.Ciphertext))
		return true
	}, allRecords())
	return certificateSums().put(l.tx, totals)
}

// record puts one record into its table.
func (l *loader) record(kind recordKind, body []byte) error {
	d := &l.decoder
	switch kind {
	case recordHead:
		return loadRecord(l, body, &jacov1.SnapshotHead{}, d.position, positions())
	case recordMeta:
		return loadRecord(l, body, &jacov1.Meta{}, d.meta, metas())
	case recordSync:
		return loadRecord(l, body, &jacov1.Sync{}, d.sync, syncs())
	case recordNode:
		return loadRecord(l, body, &jacov1.Node{}, d.node, nodes())
	case recordReplica:
		return loadRecord(l, body, &jacov1.Replica{}, d.replica, replicas())
	case recordService:
		return loadRecord(l, body, &jacov1.Service{}, d.service, services())
	case recordDeployment:
		return loadRecord(l, body, &jacov1.DeploymentStatus{}, d.deployment, deployments())
	case recordClaim:
		return loadRecord(l, body, &jacov1.Claim{}, d.claim, claims())
	case recordRefusal:
		return loadRecord(l, body, &jacov1.Refusal{}, d.refusal, refusals())
	case recordSealed:
		return loadRecord(l, body, &jacov1.SealedItem{}, d.sealed, sealedItems())
	case recordToken:
		return loadRecord(l, body, &jacov1.Token{}, d.token, tokens())
	case recordMeshNode:
		return loadRecord(l, body, &jacov1.MeshNode{}, d.meshNode, meshNodes())
	case recordSlice:
		return loadRecord(l, body, &jacov1.Slice{}, d.slice, meshSlices())
	case recordCertificate:
		return loadRecord(l, body, &jacov1.CertificateValue{}, d.certificate, certificates())
	case recordCertificateLock:
		return loadRecord(l, body, &jacov1.CertificateLock{}, d.certificateLock, certificateLocks())
	case recordCertificateWriter:
		return loadRecord(l, body, &jacov1.CertificateWriter{}, d.certificateWriter, certificateWriters())
	case recordVolume:
		return loadRecord(l, body, &jacov1.Volume{}, d.volume, volumes())
	case recordInventory:
		return loadRecord(l, body, &jacov1.Inventory{}, d.inventory, inventories())
	case recordRunRequest:
		return loadRecord(l, body, &jacov1.RunRequest{}, d.runRequest, tagRequests())
	case recordBackup:
		return loadRecord(l, body, &jacov1.Backup{}, d.backup, backups())
	case recordBackupResult:
		return loadRecord(l, body, &jacov1.BackupResult{}, d.backupResult, backupResults())
	case recordHostPath:
		return loadRecord(l, body, &jacov1.HostPath{}, d.hostPath, hostPaths())
	case recordServingFault:
		return loadRecord(l, body, &jacov1.ServingFault{}, d.servingFault, servingFaults())
	case recordSegment:
		return l.segment(body)
	case recordObject:
		return l.object(body)
	case recordAudit:
		e, err := DecodeAuditEntry(body)
		if err != nil {
			return err
		}
		return auditEntries().put(l.tx, e)
	default:
		return fmt.Errorf("%w: unknown record kind %d", ErrUnknownCommand, kind)
	}
}

func loadRecord[T any, M proto.Message](l *loader, body []byte, m M, convert func(M) T, t table[T]) error {
	if err := unmarshal(body, m); err != nil {
		return err
	}
	v := convert(m)
	if l.decoder.err != nil {
		return fmt.Errorf("record of type %T: %w", v, l.decoder.err)
	}
	if t.key(&v) == "" {
		return fmt.Errorf("%w: a record of type %T has no key", ErrCorrupt, v)
	}
	return t.put(l.tx, v)
}

func (l *loader) segment(body []byte) error {
	m := &jacov1.AuditSegment{}
	if err := unmarshal(body, m); err != nil {
		return err
	}
	s := l.decoder.segment(m)
	if l.decoder.err != nil {
		return fmt.Errorf("segment: %w", l.decoder.err)
	}
	return segments(s.Kind).put(l.tx, s)
}

func (l *loader) object(body []byte) error {
	known, o, err := decodeObject(body)
	if err != nil {
		return err
	}
	if err := checkObject(o); err != nil {
		return err
	}
	l.pending = append(l.pending, o)
	if l.size += len(o.Data); l.size > loadBatch {
		if err := l.flush(); err != nil {
			return err
		}
	}
	return knownObjects().put(l.tx, known)
}

func (l *loader) flush() error {
	if err := l.objects.Put(l.pending); err != nil {
		return fmt.Errorf("%w: objects: %w", ErrStorage, err)
	}
	l.pending, l.size = nil, 0
	return nil
}

// checkAudit checks that the segments and the audit entries after them are contiguous, and that the
// chain ends at the snapshot's audit head.
func (l *loader) checkAudit() error {
	failed := cmp.Or(checkConsecutive(segments(AuditSegment).list(l.tx, allRecords())), checkConsecutive(segments(EvidenceSegment).list(l.tx, allRecords())))
	sealed := lastSegment(l.tx, AuditSegment)
	head := AuditHead{Number: sealed.Last, Hash: sealed.Head}
	auditEntries().walk(l.tx, func(e *AuditEntry) bool {
		if failed == nil {
			failed = e.CheckFollows(head)
		}
		head = AuditHead{Number: e.Number, Hash: e.Hash}
		return failed == nil
	}, allRecords())
	if failed != nil {
		return failed
	}
	if want := readPosition(l.tx).Audit; head != want {
		return fmt.Errorf("%w: the audit log ends at entry %d, expected %d", ErrCorrupt, head.Number, want.Number)
	}
	return nil
}

// ReadBody reads length bytes. The length is untrusted, so the buffer grows only as data arrives.
func ReadBody(r io.Reader, length uint32) ([]byte, error) {
	var body bytes.Buffer
	body.Grow(int(min(length, 1<<20)))
	if _, err := io.CopyN(&body, r, int64(length)); err != nil {
		return nil, inputError(err)
	}
	return body.Bytes(), nil
}

// inputError converts an unexpected end of input to ErrCorrupt, and returns other errors unchanged.
func inputError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: the snapshot is truncated", ErrCorrupt)
	}
	return err
}
