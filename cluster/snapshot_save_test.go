package cluster

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

// TestEveryFieldSurvivesASnapshot sets every field of every record type, then saves and loads the
// state.
func TestEveryFieldSurvivesASnapshot(t *testing.T) {
	r := initialized(t)
	o := testObject(signing.BlobObject, "body")
	fill := func(v any) { (&filler{t: t}).fill(reflect.ValueOf(v).Elem()) }
	var (
		meta       Meta
		sync       Sync
		node       Node
		replica    Replica
		service    Service
		deployment DeploymentStatus
		claim      Claim
		refusal    Refusal
		sealed     SealedItem
		token      Token
		place      MeshNode
		piece      Slice
		value      CertificateValue
		lock       CertificateLock
		volume     Volume
		inventory  Inventory
		request    TagRequest
		backup     Backup
		result     BackupResult
		path       HostPath
		fault      ServingFault
		writer     = certificateWriter{Node: "node-1", Requests: make([]byte, 32)}
	)
	for _, v := range []any{&meta, &sync, &node, &replica, &service, &deployment, &claim, &refusal, &sealed, &token, &place, &piece, &value, &lock, &volume, &inventory, &request, &backup, &result, &path, &fault} {
		fill(v)
	}
	tx := r.state.current().begin()
	for _, err := range []error{
		metas().put(tx, meta), syncs().put(tx, sync), nodes().put(tx, node), replicas().put(tx, replica),
		services().put(tx, service), deployments().put(tx, deployment), claims().put(tx, claim),
		refusals().put(tx, refusal), sealedItems().put(tx, sealed), tokens().put(tx, token),
		meshNodes().put(tx, place), meshSlices().put(tx, piece),
		certificates().put(tx, value), certificateLocks().put(tx, lock), certificateWriters().put(tx, writer),
		volumes().put(tx, volume), inventories().put(tx, inventory), tagRequests().put(tx, request), backups().put(tx, backup), backupResults().put(tx, result),
		hostPaths().put(tx, path), servingFaults().put(tx, fault),
		knownObjects().put(tx, knownObject{ID: o.ID, Index: 77, Size: 4}), r.objects.Put([]StoredObject{o}),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	r.state.commit(tx)
	other := newRig(t)
	if err := other.state.Load(bytes.NewReader(saved(t, r.state))); err != nil {
		t.Fatal(err)
	}
	// Read every table. The count below fails if a new table is missing here.
	s := other.state.Read()
	got := []any{
		*metas().get(s.tables, single), *syncs().get(s.tables, single), *nodes().get(s.tables, node.Name), *replicas().get(s.tables, replica.ID),
		*services().get(s.tables, serviceKey(service.Deployment, service.Name)), *deployments().get(s.tables, deployment.Name),
		*claims().get(s.tables, numberKey(claim.Number)), *refusals().get(s.tables, numberKey(refusal.CreateIndex)),
		*sealedItems().get(s.tables, sealed.Name), *tokens().get(s.tables, token.ID), *knownObjects().get(s.tables, string(o.ID[:])),
		*meshNodes().get(s.tables, place.Node), *meshSlices().get(s.tables, sliceKey(piece.Node, piece.Network, piece.Serial)),
		*certificates().get(s.tables, value.Key), *certificateLocks().get(s.tables, lock.Name), *certificateWriters().get(s.tables, writer.Node),
		readCertificateTotals(s.tables), *volumes().get(s.tables, VolumeKey(volume.Node, volume.DockerName)), *inventories().get(s.tables, inventory.Node),
		*tagRequests().get(s.tables, string(request.ID[:])), *backups().get(s.tables, backup.Deployment+"/"+backup.Volume), *backupResults().get(s.tables, result.key()), *positions().get(s.tables, single), *auditEntries().get(s.tables, numberKey(1)),
		*hostPaths().get(s.tables, path.Key()), *servingFaults().get(s.tables, serviceKey(fault.Deployment, fault.Service)),
	}
	before := r.state.Read()
	want := []any{
		meta, sync, node, replica, service, deployment, claim, refusal, sealed, token, knownObject{ID: o.ID, Index: 77, Size: 4},
		place, piece,
		value, lock, writer, certificateTotals{Values: 1, Bytes: int64(len(value.Ciphertext))}, volume, inventory,
		request, backup, result, readPosition(before.tables), *auditEntries().get(before.tables, numberKey(1)), path, fault,
	}
	if diff := cmp.Diff(want, got, addresses); diff != "" {
		t.Errorf("a field was lost (-want +got):\n%s", diff)
	}
	if tables := reflect.TypeFor[tables]().NumField() - 2; tables != len(got)+1 { // segment_catalog_test.go covers the segments
		t.Errorf("%d tables, %d are compared", tables, len(got)+1)
	}
	if body, err := other.objects.Object(o.ID); err != nil || string(body.Data) != "body" {
		t.Errorf("object %q, %v", body.Data, err)
	}
}

// TestLoadRefusesDamage truncates and corrupts a snapshot at every byte. Load must return an error
// and leave the state unchanged.
func TestLoadRefusesDamage(t *testing.T) {
	r := initialized(t)
	r.must(&AdvanceRevision{Claim: Claim{Number: 1, From: signing.Hash{1}, Commit: anchorObject().ID}})
	snapshot := saved(t, r.state)
	other := newRig(t)
	other.must(testInit())
	want := saved(t, other.state)
	check := func(what string, at int, damaged []byte) {
		t.Helper()
		if err := other.state.Load(bytes.NewReader(damaged)); err == nil {
			t.Fatalf("%s at byte %d of %d: loaded", what, at, len(snapshot))
		}
	}
	for i := range snapshot {
		check("cut", i, snapshot[:i])
		damaged := bytes.Clone(snapshot)
		damaged[i] ^= 1 << (i % 8)
		check("flip", i, damaged)
	}
	check("appended", len(snapshot), append(bytes.Clone(snapshot), 0))
	check("other input", 0, []byte("PK\x03\x04 this is an archive, not a snapshot of a cluster"))
	if !bytes.Equal(want, saved(t, other.state)) {
		t.Error("the state changed")
	}
	if err := other.state.Load(bytes.NewReader(snapshot)); err != nil {
		t.Errorf("the undamaged snapshot: %v", err)
	}
}

// resum passes each record of a snapshot through change, and returns the result with a valid
// checksum. A record is dropped if change returns kind 0.
func resum(t *testing.T, snapshot []byte, change func(kind recordKind, body []byte) (recordKind, []byte)) []byte {
	t.Helper()
	var out bytes.Buffer
	rr := &recordReader{r: bytes.NewReader(snapshot[len(snapshotMagic):]), sum: sha256.New()}
	sum := sha256.New()
	rw := &recordWriter{w: io.MultiWriter(&out, sum), encoder: &encoder{}}
	rw.write([]byte(snapshotMagic))
	for {
		kind, body, err := rr.next()
		if err != nil {
			t.Fatal(err)
		}
		if kind == recordEnd {
			rw.record(recordEnd, sum.Sum(nil))
			return out.Bytes()
		}
		if kind, body = change(kind, body); kind != 0 {
			rw.record(kind, body)
		}
	}
}

func TestLoadRefusesWhatDoesNotHoldTogether(t *testing.T) {
	r := initialized(t)
	snapshot := saved(t, r.state)
	keep := func(kind recordKind, body []byte) (recordKind, []byte) { return kind, body }
	if !bytes.Equal(resum(t, snapshot, keep), snapshot) {
		t.Fatal("a snapshot is not rewritten as it was")
	}
	entries := 0
	tests := map[string]func(recordKind, []byte) (recordKind, []byte){
		"a table of a newer build": func(kind recordKind, body []byte) (recordKind, []byte) {
			if kind == recordNode {
				return 99, body
			}
			return kind, body
		},
		"an object that is not its id's": func(kind recordKind, body []byte) (recordKind, []byte) {
			if kind == recordObject {
				body = append(bytes.Clone(body), '!')
			}
			return kind, body
		},
		"an audit entry changed": func(kind recordKind, body []byte) (recordKind, []byte) {
			if kind == recordAudit {
				body = bytes.Clone(body)
				body[40]++
			}
			return kind, body
		},
		"an audit entry left out": func(kind recordKind, body []byte) (recordKind, []byte) {
			if kind == recordAudit {
				if entries++; entries == 2 {
					return 0, nil
				}
			}
			return kind, body
		},
		"the audit log cut": func(kind recordKind, body []byte) (recordKind, []byte) {
			if kind == recordAudit {
				return 0, nil
			}
			return kind, body
		},
		"a record that is no message": func(kind recordKind, body []byte) (recordKind, []byte) {
			if kind == recordNode {
				return kind, []byte{0xff}
			}
			return kind, body
		},
		"a record without a key": func(kind recordKind, body []byte) (recordKind, []byte) {
			if kind == recordNode {
				return kind, nil
			}
			return kind, body
		},
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			other := newRig(t)
			err := other.state.Load(bytes.NewReader(resum(t, snapshot, change)))
			if !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrUnknownCommand) {
				t.Errorf("error %v", err)
			}
			if other.state.Read().Index() != 0 {
				t.Error("the state changed")
			}
		})
	}
}

func TestLoadDoesNotTrustLengths(t *testing.T) {
	huge := binary.BigEndian.AppendUint32(append([]byte(snapshotMagic), byte(recordNode)), MaxRecord)
	if err := newRig(t).state.Load(bytes.NewReader(huge)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a length without a body: %v", err)
	}
	huge = binary.BigEndian.AppendUint32(append([]byte(snapshotMagic), byte(recordNode)), 1<<32-1)
	if err := newRig(t).state.Load(bytes.NewReader(huge)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a length beyond the limit: %v", err)
	}
}

// slow is a reader that returns one byte per call, and err after the last byte.
type slow struct {
	data []byte
	err  error
}

func (s *slow) Read(b []byte) (int, error) {
	if len(s.data) == 0 {
		return 0, s.err
	}
	b[0], s.data = s.data[0], s.data[1:]
	return 1, nil
}

func TestLoadReportsReadErrors(t *testing.T) {
	snapshot := saved(t, initialized(t).state)
	if err := newRig(t).state.Load(&slow{data: snapshot, err: io.EOF}); err != nil {
		t.Errorf("a slow reader: %v", err)
	}
	if err := newRig(t).state.Load(&slow{data: snapshot[:50], err: errFull}); !errors.Is(err, errFull) || errors.Is(err, ErrCorrupt) {
		t.Errorf("a failing reader: %v", err)
	}
}

func TestSaveReportsErrors(t *testing.T) {
	r := initialized(t)
	if err := r.state.Save(failingWriter{}); !errors.Is(err, errFull) {
		t.Errorf("a full disk: %v", err)
	}
	r.state.objects = NewMemoryObjects()
	if err := r.state.Save(io.Discard); !errors.Is(err, signing.ErrNotFound) {
		t.Errorf("a lost object store: %v", err)
	}
}

type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, errFull }

func TestLoadKeepsTheStateWhenObjectsCannotBeStored(t *testing.T) {
	snapshot := saved(t, initialized(t).state)
	r := newRig(t)
	r.state.objects = &failing{MemoryObjects: r.objects, MemorySegments: r.audit, full: true}
	if err := r.state.Load(bytes.NewReader(snapshot)); !errors.Is(err, errFull) || !Stops(err) {
		t.Errorf("error %v", err)
	}
	if r.state.Read().Index() != 0 {
		t.Error("the state changed")
	}
}

// FuzzLoad checks that Load does not panic on arbitrary input, and that any state it loads can be
// saved and loaded again.
func FuzzLoad(f *testing.F) {
	state := NewState(NewMemoryObjects(), NewMemorySegments())
	f.Add(saved(f, state))
	entry, err := Encode(Entry{Time: start, Actor: Actor{Kind: ActorNode, Name: "n"}, Command: testInit()})
	if err != nil {
		f.Fatal(err)
	}
	state.Apply(1, entry)
	f.Add(saved(f, state))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := newRig(t)
		if err := r.state.Load(bytes.NewReader(data)); err != nil {
			return
		}
		again := newRig(t)
		if err := again.state.Load(bytes.NewReader(saved(t, r.state))); err != nil {
			t.Fatal(err)
		}
	})
}
