package proof

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/spool"
	"github.com/jaco-sh/jaco/signing"
)

// VerifyBundle reads a bundle and verifies that:
//   - no byte was modified;
//   - the audit entries form a hash chain;
//   - the cluster CA certified the key that signed the head;
//   - every git object matches its id;
//   - every claim follows from signed commits, starting at the anchor.
//
// It also verifies every accepted request tag, and lists the results in the report.
//
// A failed check returns a *VerificationError. Git objects may be in any order, and may be repeated.
// Objects, claims and requests are kept in temporary files, which need at most about the size of the
// bundle.
func VerifyBundle(r io.Reader, opts BundleOptions) (*BundleReport, error) {
	objects, err := spool.NewObjects()
	if err != nil {
		return nil, err
	}
	defer func() { _ = objects.Close() }() // a temporary file
	claims, err := spool.NewList[bundledClaim]()
	if err != nil {
		return nil, err
	}
	defer func() { _ = claims.Close() }() // a temporary file
	requests, err := spool.NewList[bundledRequest]()
	if err != nil {
		return nil, err
	}
	defer func() { _ = requests.Close() }() // a temporary file
	v := &bundleVerifier{
		opts: opts, r: bufio.NewReader(r), chain: bundleStart(), objects: objects, claims: claims, requests: requests,
		keys: make(map[[32]byte]string), refusedBy: make(map[string]string),
		untimely: make(map[claimKey]map[string]string), moved: make(map[signing.Hash]*cluster.NameSet),
		report: BundleReport{Claims: []BundleClaim{}, Requests: []BundleRequest{}, Signatures: []BundleSignature{}, Warnings: []string{}},
	}
	if err := v.read(); err != nil {
		return nil, err
	}
	if err := v.finish(); err != nil {
		return nil, err
	}
	return &v.report, nil
}

// bundleVerifier verifies a bundle record by record. Checks that need the whole bundle run in
// finish.
type bundleVerifier struct {
	opts   BundleOptions
	r      *bufio.Reader
	number int // number of the current record
	kind   bundleKind
	chain  [32]byte

	meta          *cluster.Meta
	audit         cluster.AuditHead
	index         uint64 // raft index of the last audit entry
	format        uint32 // the log format in force at that entry
	init          *cluster.InitCluster
	content       *cluster.Content // of the last claim whose content was read, or nil
	cas           caHistory
	keys          map[[32]byte]string // maps each certificate key in the audit log to its node's name
	claims        *spool.List[bundledClaim]
	newest        cluster.Claim // the last claim in the list
	requests      *spool.List[bundledRequest]
	tracks        []claimTrack // empty until the first claim
	objects       *spool.Objects
	objectRecords uint64 // includes repeated objects
	head          *headRecord
	signed        [32]byte // the digest that the signatures cover
	// refusedBy records the commits whose claims a node refused. Each value holds the node's name
	// and message from the latest refusal.
	refusedBy map[string]string
	// untimely records the claims whose timestamp a node refused. The inner map holds each node's
	// explanation, keyed by node name. See ReasonWrongTime.
	untimely map[claimKey]map[string]string
	// moved maps a commit to the nodes that an operator reanchored to it.
	moved  map[signing.Hash]*cluster.NameSet
	report BundleReport
}

// bundledClaim is a claim together with its location in the bundle.
type bundledClaim struct {
	cluster.Claim
	Record int
	Entry  uint64
}

func (v *bundleVerifier) fail(format string, args ...any) error {
	return &VerificationError{Record: v.number, What: fmt.Sprintf(format, args...)}
}

func (v *bundleVerifier) failEntry(entry uint64, format string, args ...any) error {
	return &VerificationError{Record: v.number, Entry: entry, What: fmt.Sprintf(format, args...)}
}

func (v *bundleVerifier) read() error {
	magic := make([]byte, len(bundleMagic))
	if _, err := io.ReadFull(v.r, magic); err != nil && !endsEarly(err) {
		return fmt.Errorf("read bundle: %w", err)
	}
	if string(magic) != bundleMagic {
		return v.fail("the file is not an evidence bundle, or needs a newer version of jaco")
	}
	for {
		v.number++
		kind, body, err := v.next()
		if errors.Is(err, io.EOF) {
			v.number--
			return nil
		}
		if err != nil {
			return err
		}
		if err := v.record(kind, body); err != nil {
			return err
		}
	}
}

// next reads the next record and checks its chain hash. It returns io.EOF at the end of the bundle.
func (v *bundleVerifier) next() (bundleKind, []byte, error) {
	var head [5]byte
	switch n, err := io.ReadFull(v.r, head[:]); {
	case err != nil && n == 0 && errors.Is(err, io.EOF):
		return 0, nil, io.EOF
	case err != nil:
		return 0, nil, v.readError(err, 0)
	}
	kind, length := bundleKind(head[0]), binary.BigEndian.Uint32(head[1:])
	var entry uint64
	if kind == bundleAudit {
		entry = v.audit.Number + 1
	}
	if length > cluster.MaxRecord {
		return 0, nil, v.failEntry(entry, "the record's length was modified")
	}
	body, err := cluster.ReadBody(v.r, length)
	if err != nil {
		return 0, nil, v.readError(err, entry)
	}
	var chain [32]byte
	if _, err := io.ReadFull(v.r, chain[:]); err != nil {
		return 0, nil, v.readError(err, entry)
	}
	if v.chain = bundleNext(v.chain, head, body); chain != v.chain {
		return 0, nil, v.failEntry(entry, "the record was modified: the hash chain breaks here")
	}
	return kind, body, nil
}

func (v *bundleVerifier) readError(err error, entry uint64) error {
	if endsEarly(err) || errors.Is(err, cluster.ErrCorrupt) {
		return v.failEntry(entry, "the bundle is truncated in this record")
	}
	return fmt.Errorf("read bundle: %w", err)
}

func endsEarly(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// record verifies one record.
func (v *bundleVerifier) record(kind bundleKind, body []byte) error {
	if kind < v.kind {
		return v.fail("records are out of order: kind %d follows kind %d", kind, v.kind)
	}
	if (v.meta == nil) != (kind == bundleMeta) {
		return v.fail("a bundle must start with exactly one cluster description")
	}
	v.kind = kind
	switch kind {
	case bundleMeta:
		return v.readMeta(body)
	case bundleAudit:
		return v.readAudit(body)
	case bundleObject:
		return v.readObject(body)
	case bundleHead:
		return v.readHead(body)
	case bundleSignature:
		return v.readSignature(body)
	}
	return v.fail("unknown record kind %d", kind)
}

// ErrNewerFormat is returned for a bundle that a newer version wrote. The bundle is then neither proved nor refuted.
var ErrNewerFormat = errors.New("the audit log was not verified, because it needs a newer version of jaco")

func (v *bundleVerifier) readMeta(body []byte) error {
	if format := cluster.MetaFormat(body); format > cluster.FormatNewest {
		return fmt.Errorf("%w: it has log format %d, and this version reads formats up to %d", ErrNewerFormat, format,
			cluster.FormatNewest)
	}
	meta, err := cluster.DecodeMeta(body)
	if err != nil {
		return v.fail("%v", err)
	}
	v.meta = &meta
	return nil
}

func (v *bundleVerifier) readAudit(body []byte) error {
	expected := v.audit.Number + 1
	e, err := cluster.DecodeAuditEntry(body)
	if err != nil {
		return v.failEntry(expected, "%v", err)
	}
	if err := e.CheckFollows(v.audit); err != nil {
		return v.failEntry(expected, "%v", err)
	}
	before := v.index
	v.audit, v.index = cluster.AuditHead{Number: e.Number, Hash: e.Hash}, e.Index
	if e.Outcome == "" { // a refused command changed nothing
		entry, err := cluster.DecodeAudited(e.Received)
		if err != nil {
			return v.failEntry(e.Number, "the entry is recorded as applied, but cannot be decoded: %v", err)
		}
		if err := v.applied(e, entry); err != nil {
			return err
		}
	}
	if e.Index <= before {
		return v.failEntry(expected, "the entry's raft index %d is not greater than the previous entry's, %d", e.Index, before)
	}
	return nil
}

// applied collects the data that later checks need from an applied command.
func (v *bundleVerifier) applied(e cluster.AuditEntry, entry cluster.Entry) error {
	switch c := entry.Command.(type) {
	case *cluster.InitCluster:
		if v.init != nil {
			return v.failEntry(e.Number, "the cluster was initialized twice")
		}
		v.init = c
		v.keys[c.Node.CertificateKey] = c.Node.Name
	case *cluster.UpdateNode:
		v.keys[c.Node.CertificateKey] = c.Node.Name
	case *cluster.AdmitNode:
		v.keys[c.Node.CertificateKey] = c.Node.Name
	case *cluster.ReportKeys:
		if c.Stage == cluster.KeysAnnounced {
			v.keys[c.CertificateKey] = c.Node
		}
	case *cluster.RotateCA:
		v.cas.apply(c, e.Time)
	case *cluster.SetFormat:
		v.format = max(v.format, c.Format)
	case *cluster.AdvanceRevision:
		claim := c.Claim
		claim.Time, claim.Index, claim.Rules = entry.Time, e.Index, cluster.RulesOf(v.format)
		if v.claims.Len() > 0 && v.newest.Repeats(claim) {
			return nil
		}
		v.newest = claim
		return v.claims.Append(bundledClaim{Claim: claim, Record: v.number, Entry: e.Number})
	case *cluster.RequestRun:
		if c.Request.Refused == "" {
			return v.requests.Append(bundledRequest{Request: c.Request, Entry: e.Number, Time: entry.Time})
		}
	case *cluster.RecordEvents:
		for _, event := range c.Events {
			if event.Type == cluster.EventReanchored {
				v.recordReanchor(event)
			}
			if event.Type == cluster.EventLeaderMisbehaviour && !event.Revision.IsZero() {
				v.recordRefusal(event.WithLegacyFields())
			}
		}
	}
	return nil
}

func (v *bundleVerifier) readObject(body []byte) error {
	o, err := cluster.DecodeObjectRecord(body)
	if err != nil {
		return v.fail("%v", err)
	}
	v.objectRecords++
	return v.objects.Put(o.ID, o.Object)
}

func (v *bundleVerifier) readHead(body []byte) error {
	head, err := decodeHeadRecord(body)
	if err != nil {
		return v.fail("%v", err)
	}
	switch {
	case v.head != nil:
		return v.fail("the bundle has a second head record")
	case head.Audit != v.audit:
		return v.fail("the last audit entry, %d, does not match the number (%d) or the hash in the head record", v.audit.Number, head.Audit.Number)
	case head.Index < v.index:
		return v.fail("the head record has raft index %d, but the audit log reaches %d", head.Index, v.index)
	case head.Objects != v.objectRecords:
		return v.fail("the bundle has %d git objects, but its head record lists %d", v.objectRecords, head.Objects)
	}
	v.head, v.signed = &head, bundleDigest(v.chain)
	v.report.Index, v.report.Time, v.report.Objects = head.Index, head.Time, v.objects.Len()
	v.report.Entries, v.report.Head = head.Audit.Number, hex.EncodeToString(head.Audit.Hash[:])
	return nil
}
