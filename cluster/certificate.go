package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/go-memdb"
)

// Bounds of the certificate storage. They keep a node that writes whatever it
// likes from filling every other node's memory.
const (
	MaxCertificateBytes  = 64 << 10  // of one value, before it is sealed
	MaxCertificateKey    = 512       // bytes of a key, a path or the name of a lock
	MaxCertificates      = 100_000   // values: ten thousand names have three or four each
	MaxCertificateTotal  = 256 << 20 // bytes of all sealed values together
	MaxCertificateWrites = 64        // values, and keys to delete, of one command
	MaxCertificateFences = 256       // locks that one command names
	// maxSealedCertificate is a value and what sealing adds: about 200 bytes for
	// each node that may open it.
	maxSealedCertificate = 2 * MaxCertificateBytes
	// maxCertificateCommand bounds the sealed values of one command.
	maxCertificateCommand = 512 << 10
)

// keptRequests is how many requests of a node are remembered. One that is
// repeated after so many others would be done twice.
const keptRequests = 1024

// The kinds of commands of the certificate storage.
const (
	KindWriteCertificates CommandKind = "certificates-written"
	KindLockCertificates  CommandKind = "certificates-locked"
)

// CertificateValue is one value of the certificate storage: a certificate, its
// key, an account, what answers a challenge. It is sealed to the ingress nodes.
type CertificateValue struct {
	// Key names it as a path does, without a slash at either end.
	Key  string
	Node string // that wrote it
	// Recipients are the nodes that can open it, by name and sorted.
	Recipients []string
	// Ciphertext is what identity.Seal made of it under SealedCertificate(Key).
	Ciphertext []byte
	Size       int64 // bytes of the plaintext
	Modified   time.Time
	// Note is what everybody may know of it.
	Note CertificateNote

	CreateIndex uint64
	ModifyIndex uint64
}

// CertificateNote says of a certificate who issued it and for when, and of an order
// that failed how it stands; of anything else nothing. Of the root of the cluster's own
// authority it has the certificate.
type CertificateNote struct {
	Issuer              string
	NotBefore, NotAfter time.Time
	Reason              string
	Next                time.Time // when it is ordered again, at the latest
	Root                string    // PEM
}

// maxCertificateNote bounds the texts of a note, in bytes.
const maxCertificateNote = 4 << 10

// SealedCertificate is the name under which the value of a key is sealed. No
// other sealed item has a slash in its name.
func SealedCertificate(key string) string { return "certificate/" + key }

// Sealed is the value as what can be opened.
func (v *CertificateValue) Sealed() SealedItem {
	return SealedItem{Name: SealedCertificate(v.Key), Recipients: v.Recipients, Ciphertext: v.Ciphertext, ModifyIndex: v.ModifyIndex}
}

// RequestID is drawn once for each thing that somebody wants done, and stays the
// same when it is asked for again: what was applied is not applied again.
type RequestID [16]byte

// CertificateFence names a lock as its holder knows it.
type CertificateFence struct {
	Lock  string
	Token uint64 // CertificateLock's
}

// WriteCertificates stores and deletes values of the certificate storage, all or
// none. ErrInvalid: no request, a key that CheckCertificateKey refuses, a value
// that is empty, larger than the bounds or for nobody, nothing to do, or too
// much. ErrConflict: the node is no member; a lock in Fences is not, or no more,
// the node's under that token; the storage is full; with Reseal, a value is not
// there or has another ModifyIndex. Node, Modified and the indexes of values are
// set by Apply; with Reseal the first two stay.
type WriteCertificates struct {
	Node    string
	Request RequestID
	// Fences are the locks that the writer relies on.
	Fences []CertificateFence
	Put    []CertificateValue
	// Delete takes away these keys and what is below them; one that is not there
	// is fine. It comes before Put.
	Delete []string
	// Reseal says that the values are those that are there, for other recipients.
	Reseal bool
}

// Kind implements Command.
func (*WriteCertificates) Kind() CommandKind { return KindWriteCertificates }

// CheckCertificateKey returns an error that wraps ErrInvalid unless the text can
// be a key of the certificate storage: at most MaxCertificateKey bytes of UTF-8,
// without control characters and backslashes, in parts between slashes of which
// none is empty, "." or "..".
func CheckCertificateKey(key string) error {
	if err := checkCertificateText("certificate key", key); err != nil {
		return err
	}
	for part := range strings.SplitSeq(key, "/") {
		if part == "" || part == "." || part == ".." {
			return fmt.Errorf("%w: certificate key %q has a part %q", ErrInvalid, key, part)
		}
	}
	return nil
}

func checkCertificateText(what, text string) error {
	switch {
	case text == "" || len(text) > MaxCertificateKey:
		return fmt.Errorf("%w: %s of %d bytes", ErrInvalid, what, len(text))
	case !utf8.ValidString(text) || strings.ContainsRune(text, '\\') || strings.ContainsFunc(text, unicode.IsControl):
		return fmt.Errorf("%w: %s %q", ErrInvalid, what, text)
	}
	return nil
}

func certificates() table[CertificateValue] {
	return table[CertificateValue]{name: "certificate", key: func(v *CertificateValue) string { return v.Key }}
}

// certificateTotals counts what the storage holds. It follows from the values
// and is in no snapshot.
type certificateTotals struct {
	Values int
	Bytes  int64
}

func certificateSums() table[certificateTotals] {
	return table[certificateTotals]{name: "certificate-totals", key: func(*certificateTotals) string { return single }}
}

func readCertificateTotals(tx *memdb.Txn) certificateTotals {
	if t := certificateSums().get(tx, single); t != nil {
		return *t
	}
	return certificateTotals{}
}

// certificateWriter is what is remembered of a node that writes.
type certificateWriter struct {
	Node     string
	Requests []byte // RequestIDs, the newest last
}

func certificateWriters() table[certificateWriter] {
	return table[certificateWriter]{name: "certificate-writer", key: func(w *certificateWriter) string { return w.Node }}
}

// check looks at what is wrong in itself.
func (c *WriteCertificates) check() error {
	if len(c.Put)+len(c.Delete) == 0 || len(c.Put) > MaxCertificateWrites || len(c.Delete) > MaxCertificateWrites {
		return fmt.Errorf("%w: %d certificate values to store and %d to delete", ErrInvalid, len(c.Put), len(c.Delete))
	}
	if c.Reseal && len(c.Delete) > 0 {
		return fmt.Errorf("%w: certificate values to seal anew and to delete", ErrInvalid)
	}
	for _, key := range c.Delete {
		if err := CheckCertificateKey(key); err != nil {
			return err
		}
	}
	total := 0
	for i := range c.Put {
		v := &c.Put[i]
		if err := CheckCertificateKey(v.Key); err != nil {
			return err
		}
		if len(v.Ciphertext) == 0 || len(v.Ciphertext) > maxSealedCertificate || v.Size < 0 || v.Size > MaxCertificateBytes {
			return fmt.Errorf("%w: certificate value %s of %d bytes, sealed %d", ErrInvalid, v.Key, v.Size, len(v.Ciphertext))
		}
		if len(v.Note.Issuer)+len(v.Note.Reason)+len(v.Note.Root) > maxCertificateNote {
			return fmt.Errorf("%w: certificate value %s with a note of more than %d bytes", ErrInvalid, v.Key, maxCertificateNote)
		}
		if len(v.Recipients) == 0 || !slices.IsSorted(v.Recipients) {
			return fmt.Errorf("%w: certificate value %s for %q", ErrInvalid, v.Key, v.Recipients)
		}
		for _, name := range v.Recipients {
			if err := checkName("node", name); err != nil {
				return err
			}
		}
		if total += len(v.Ciphertext); total > maxCertificateCommand {
			return fmt.Errorf("%w: certificate values of more than %d bytes at a time", ErrInvalid, maxCertificateCommand)
		}
	}
	return nil
}

func (t *tx) writeCertificates(c *WriteCertificates) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := c.check(); err != nil {
		return err
	}
	if done, err := t.noteRequest(c.Node, c.Request); done || err != nil {
		return err
	}
	if err := t.checkFences(c.Node, c.Fences); err != nil {
		return err
	}
	totals := readCertificateTotals(t.Txn)
	for _, key := range c.Delete {
		if err := t.deleteCertificates(&totals, key); err != nil {
			return err
		}
	}
	for _, v := range c.Put {
		if err := t.putCertificate(&totals, c, v); err != nil {
			return err
		}
	}
	if totals.Values > MaxCertificates || totals.Bytes > MaxCertificateTotal {
		return withCode(codeCertificateLimit, fmt.Errorf("%w: the certificate storage is full: %d values of %d bytes, at most %d of %d",
			ErrConflict, totals.Values, totals.Bytes, MaxCertificates, MaxCertificateTotal))
	}
	return certificateSums().put(t.Txn, totals)
}

func (t *tx) putCertificate(totals *certificateTotals, c *WriteCertificates, v CertificateValue) error {
	old := certificates().get(t.Txn, v.Key)
	expected := v.ModifyIndex
	v.Node, v.Modified, v.CreateIndex, v.ModifyIndex = c.Node, t.now, t.index, t.index
	switch {
	case c.Reseal && (old == nil || old.ModifyIndex != expected):
		return fmt.Errorf("%w: certificate value %s has changed since index %d", ErrConflict, v.Key, expected)
	case c.Reseal:
		v.Node, v.Modified, v.Size, v.Note = old.Node, old.Modified, old.Size, old.Note
	}
	if old != nil {
		v.CreateIndex = old.CreateIndex
		totals.remove(old)
	}
	totals.Values++
	totals.Bytes += int64(len(v.Ciphertext))
	return certificates().put(t.Txn, v)
}

func (s *certificateTotals) remove(v *CertificateValue) {
	s.Values--
	s.Bytes -= int64(len(v.Ciphertext))
}

// deleteCertificates takes away a key and all below it.
func (t *tx) deleteCertificates(totals *certificateTotals, key string) error {
	var found []*CertificateValue
	if v := certificates().get(t.Txn, key); v != nil {
		found = append(found, v)
	}
	certificates().walk(t.Txn, func(v *CertificateValue) bool {
		found = append(found, v)
		return true
	}, keyIndex+"_prefix", key+"/")
	for _, v := range found {
		totals.remove(v)
		if err := certificates().drop(t.Txn, v.Key); err != nil {
			return err
		}
	}
	return nil
}

// noteRequest checks who asks, and remembers the request. It reports whether it
// was applied before.
func (t *tx) noteRequest(node string, request RequestID) (done bool, err error) {
	if request == (RequestID{}) {
		return false, fmt.Errorf("%w: a change of the certificate storage without a request", ErrInvalid)
	}
	if nodes().get(t.Txn, node) == nil {
		return false, fmt.Errorf("%w: node %q changes the certificate storage and is no member", ErrConflict, node)
	}
	w := certificateWriter{Node: node}
	if old := certificateWriters().get(t.Txn, node); old != nil {
		w = *old
	}
	for known := range slices.Chunk(w.Requests, len(request)) {
		if RequestID(known) == request {
			return true, nil
		}
	}
	w.Requests = append(slices.Clip(w.Requests), request[:]...) // the old record keeps its own
	if most := keptRequests * len(request); len(w.Requests) > most {
		w.Requests = slices.Clone(w.Requests[len(w.Requests)-most:])
	}
	t.changed = true
	return false, certificateWriters().put(t.Txn, w)
}

// leaveCertificates frees what a node held that is no member any more, or is
// another machine from now on.
func (t *tx) leaveCertificates(node string) error {
	for _, l := range certificateLocks().list(t.Txn, "node", node) {
		if err := certificateLocks().drop(t.Txn, l.Name); err != nil {
			return err
		}
	}
	return certificateWriters().drop(t.Txn, node)
}

// forgetCertificateRecipient is forgetRecipient for the certificate storage.
func (t *tx) forgetCertificateRecipient(name string) error {
	for _, v := range certificates().list(t.Txn, keyIndex) {
		if !slices.Contains(v.Recipients, name) {
			continue
		}
		v.Recipients = slices.DeleteFunc(slices.Clone(v.Recipients), func(r string) bool { return r == name })
		v.ModifyIndex = t.index
		t.changed = true
		if err := certificates().put(t.Txn, v); err != nil {
			return err
		}
	}
	return nil
}
