package cluster

import (
	"crypto/sha256"
	"fmt"
	"time"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// certificateDigests is the audit log's form of WriteCertificates. It records the keys, the writer
// and the recipients, but not the values.
type certificateDigests struct {
	Node    string
	Request RequestID
	Fences  []CertificateFence
	Put     []certificateDigest
	Delete  []string
	Reseal  bool
}

type certificateDigest struct {
	Key         string
	Recipients  []string
	Size        uint64 // size of the ciphertext
	SHA256      [32]byte
	ModifyIndex uint64
	Note        CertificateNote
}

// Kind implements Command.
func (*certificateDigests) Kind() CommandKind { return KindWriteCertificates }

// digests returns the audit log's form of c.
func (c *WriteCertificates) digests() *certificateDigests {
	return &certificateDigests{
		Node: c.Node, Request: c.Request, Fences: c.Fences, Delete: c.Delete, Reseal: c.Reseal,
		Put: each(c.Put, func(v CertificateValue) certificateDigest {
			return certificateDigest{
				Key: v.Key, Recipients: v.Recipients, Size: uint64(len(v.Ciphertext)), SHA256: sha256.Sum256(v.Ciphertext),
				ModifyIndex: v.ModifyIndex, Note: v.Note,
			}
		}),
	}
}

func (w *encoder) request(r RequestID) []byte {
	if r == (RequestID{}) {
		return nil
	}
	return r[:]
}

func (r *decoder) request(b []byte) RequestID {
	switch len(b) {
	case 0:
		return RequestID{}
	case len(RequestID{}):
		return RequestID(b)
	}
	r.fail(fmt.Errorf("%w: request of %d bytes", ErrInvalid, len(b)))
	return RequestID{}
}

func (w *encoder) fence(f CertificateFence) *jacov1.CertificateFence {
	return &jacov1.CertificateFence{Lock: f.Lock, Token: f.Token}
}

func (r *decoder) fence(m *jacov1.CertificateFence) CertificateFence {
	return CertificateFence{Lock: m.GetLock(), Token: m.GetToken()}
}

func (c *WriteCertificates) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_WriteCertificates{WriteCertificates: &jacov1.WriteCertificates{
		Node: c.Node, Request: w.request(c.Request), Fences: each(c.Fences, w.fence), Put: each(c.Put, w.certificate),
		Delete: c.Delete, Reseal: c.Reseal,
	}}
}

func (r *decoder) writeCertificates(m *jacov1.WriteCertificates) *WriteCertificates {
	return &WriteCertificates{
		Node: m.GetNode(), Request: r.request(m.GetRequest()), Fences: each(m.GetFences(), r.fence), Put: each(m.GetPut(), r.certificate),
		Delete: m.GetDelete(), Reseal: m.GetReseal(),
	}
}

func (c *certificateDigests) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_CertificateDigests{CertificateDigests: &jacov1.CertificateDigests{
		Node: c.Node, Request: w.request(c.Request), Fences: each(c.Fences, w.fence), Put: each(c.Put, w.certificateDigest),
		Delete: c.Delete, Reseal: c.Reseal,
	}}
}

func (r *decoder) certificateDigests(m *jacov1.CertificateDigests) *certificateDigests {
	return &certificateDigests{
		Node: m.GetNode(), Request: r.request(m.GetRequest()), Fences: each(m.GetFences(), r.fence), Put: each(m.GetPut(), r.certificateDigest),
		Delete: m.GetDelete(), Reseal: m.GetReseal(),
	}
}

func (w *encoder) certificateDigest(d certificateDigest) *jacov1.CertificateDigest {
	return &jacov1.CertificateDigest{
		Key: d.Key, Recipients: d.Recipients, Size: d.Size, Sha256: w.digest(d.SHA256), ModifyIndex: d.ModifyIndex,
		Note: w.note(d.Note),
	}
}

func (r *decoder) certificateDigest(m *jacov1.CertificateDigest) certificateDigest {
	return certificateDigest{
		Key: m.GetKey(), Recipients: m.GetRecipients(), Size: m.GetSize(), SHA256: r.digest(m.GetSha256()), ModifyIndex: m.GetModifyIndex(),
		Note: r.note(m.GetNote()),
	}
}

func (c *LockCertificates) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_LockCertificates{LockCertificates: &jacov1.LockCertificates{
		Node: c.Node, Request: w.request(c.Request), Session: c.Session, LeaseNanoseconds: int64(c.Lease), Acquire: c.Acquire,
		Renew: each(c.Renew, w.fence), Release: each(c.Release, w.fence),
	}}
}

func (r *decoder) lockCertificates(m *jacov1.LockCertificates) *LockCertificates {
	return &LockCertificates{
		Node: m.GetNode(), Request: r.request(m.GetRequest()), Session: m.GetSession(), Lease: time.Duration(m.GetLeaseNanoseconds()),
		Acquire: m.GetAcquire(), Renew: each(m.GetRenew(), r.fence), Release: each(m.GetRelease(), r.fence),
	}
}

func (w *encoder) certificate(v CertificateValue) *jacov1.CertificateValue {
	return &jacov1.CertificateValue{
		Key: v.Key, Node: v.Node, Recipients: v.Recipients, Ciphertext: v.Ciphertext, Size: v.Size, Modified: w.time(v.Modified),
		CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex, Note: w.note(v.Note),
	}
}

func (r *decoder) certificate(m *jacov1.CertificateValue) CertificateValue {
	return CertificateValue{
		Key: m.GetKey(), Node: m.GetNode(), Recipients: m.GetRecipients(), Ciphertext: r.bytes(m.GetCiphertext()), Size: m.GetSize(),
		Modified: r.time(m.GetModified()), CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(),
		Note: r.note(m.GetNote()),
	}
}

func (w *encoder) note(n CertificateNote) *jacov1.CertificateNote {
	if n == (CertificateNote{}) {
		return nil
	}
	return &jacov1.CertificateNote{
		Issuer: n.Issuer, NotBefore: w.time(n.NotBefore), NotAfter: w.time(n.NotAfter), Reason: n.Reason, Next: w.time(n.Next), Root: n.Root,
	}
}

func (r *decoder) note(m *jacov1.CertificateNote) CertificateNote {
	return CertificateNote{
		Issuer: m.GetIssuer(), NotBefore: r.time(m.GetNotBefore()), NotAfter: r.time(m.GetNotAfter()), Reason: m.GetReason(), Next: r.time(m.GetNext()),
		Root: m.GetRoot(),
	}
}

func (w *encoder) certificateLock(l CertificateLock) *jacov1.CertificateLock {
	return &jacov1.CertificateLock{
		Name: l.Name, Node: l.Node, Session: l.Session, Token: l.Token, ExpiresAt: w.time(l.ExpiresAt), ModifyIndex: l.ModifyIndex,
	}
}

func (r *decoder) certificateLock(m *jacov1.CertificateLock) CertificateLock {
	return CertificateLock{
		Name: m.GetName(), Node: m.GetNode(), Session: m.GetSession(), Token: m.GetToken(), ExpiresAt: r.time(m.GetExpiresAt()),
		ModifyIndex: m.GetModifyIndex(),
	}
}

func (w *encoder) certificateWriter(v certificateWriter) *jacov1.CertificateWriter {
	return &jacov1.CertificateWriter{Node: v.Node, Requests: v.Requests}
}

func (r *decoder) certificateWriter(m *jacov1.CertificateWriter) certificateWriter {
	if len(m.GetRequests())%len(RequestID{}) != 0 {
		r.fail(fmt.Errorf("%w: requests of %d bytes", ErrInvalid, len(m.GetRequests())))
	}
	return certificateWriter{Node: m.GetNode(), Requests: r.bytes(m.GetRequests())}
}
