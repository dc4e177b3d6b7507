package cluster

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Limits of the certificate storage. They prevent a misbehaving node from exhausting the memory of
// all other nodes.
const (
	MaxCertificateBytes  = 64 << 10  // bytes of one plaintext value
	MaxCertificateKey    = 512       // bytes of a key, path or lock name
	MaxCertificates      = 100_000   // number of values; enough for 10,000 domains with three or four values each
	MaxCertificateTotal  = 256 << 20 // total bytes of all encrypted values
	MaxCertificateWrites = 64        // values to store, and keys to delete, per command
	MaxCertificateFences = 256       // locks per list in a command
	// maxSealedCertificate limits the size of an encrypted value. Encryption adds about 200 bytes
	// per recipient node.
	maxSealedCertificate = 2 * MaxCertificateBytes
	// maxCertificateCommand limits the total size of the encrypted values in one command.
	maxCertificateCommand = 512 << 10
)

// keptRequests is the number of request ids that are remembered per node to detect retries. If a
// node retries a request after this many newer requests, the request is applied twice.
const keptRequests = 1024

// The command kinds of the certificate storage.
const (
	KindWriteCertificates CommandKind = "certificates-written"
	KindLockCertificates  CommandKind = "certificates-locked"
)

// CertificateValue is one value in the certificate storage, such as a certificate, its private key,
// an ACME account or a challenge response. It is encrypted to the ingress nodes.
type CertificateValue struct {
	// Key is a slash-separated path without a leading or trailing slash.
	Key  string
	Node string // the node that wrote the value
	// Recipients lists the names of the nodes that can decrypt the value, sorted.
	Recipients []string
	// Ciphertext is the output of identity.Seal, called with the name SealedCertificate(Key).
	Ciphertext []byte
	Size       int64 // bytes of the plaintext
	Modified   time.Time
	// Note is unencrypted metadata that every node can read.
	Note CertificateNote

	CreateIndex uint64
	ModifyIndex uint64
}

// CertificateNote is the public metadata of a CertificateValue. For a certificate, it has the
// issuer and the validity period. For a failed order, it has Reason and Next. For the root of the
// cluster's internal certificate issuer, it has Root. It is empty for other values.
type CertificateNote struct {
	Issuer              string
	NotBefore, NotAfter time.Time
	Reason              string
	Next                time.Time // latest time at which the order is retried
	Root                string    // PEM
}

// maxCertificateNote limits the total size of a note's strings, in bytes.
const maxCertificateNote = 4 << 10

// SealedCertificate returns the name under which the value of a key is encrypted. It cannot collide
// with other sealed items, whose names contain no slash.
func SealedCertificate(key string) string { return "certificate/" + key }

// Sealed returns the value as a SealedItem, for decryption.
func (v *CertificateValue) Sealed() SealedItem {
	return SealedItem{Name: SealedCertificate(v.Key), Recipients: v.Recipients, Ciphertext: v.Ciphertext, ModifyIndex: v.ModifyIndex}
}

// RequestID is an idempotency key. The caller generates a random id for each operation and reuses
// it for retries, so that the operation is applied only once.
type RequestID [16]byte

// CertificateFence identifies one acquisition of a lock by the lock's name and fencing token.
type CertificateFence struct {
	Lock  string
	Token uint64 // CertificateLock.Token
}

// WriteCertificates atomically stores and deletes values in the certificate storage. Apply sets
// each value's Node, Modified and indexes. With Reseal, it keeps the existing Node, Modified, Size
// and Note.
//
// Apply returns ErrInvalid if:
//   - Request is zero;
//   - CheckCertificateKey rejects a key;
//   - a value is empty, is too large or has no recipients;
//   - the command has no changes, or too many.
//
// It returns ErrConflict if:
//   - the node is not a member;
//   - the node does not hold a lock in Fences with the given token;
//   - the storage is full;
//   - Reseal is set, and a value does not exist or has a different ModifyIndex.
type WriteCertificates struct {
	Node    string
	Request RequestID
	// Fences lists the locks that the writer must still hold.
	Fences []CertificateFence
	Put    []CertificateValue
	// Delete lists keys to delete, together with all keys below them. Missing keys are ignored.
	// Deletions are applied before Put.
	Delete []string
	// Reseal marks the values in Put as existing values that were re-encrypted for other
	// recipients.
	Reseal bool
}

// Kind implements Command.
func (*WriteCertificates) Kind() CommandKind { return KindWriteCertificates }

// CheckCertificateKey returns an error that wraps ErrInvalid unless key is valid in the certificate
// storage. A valid key has at most MaxCertificateKey bytes of UTF-8 and no control characters or
// backslashes. None of its slash-separated elements is empty, "." or "..".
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
	return table[CertificateValue]{
		in:  func(t *tables) *rows { return &t.certificates },
		key: func(v *CertificateValue) string { return v.Key },
	}
}

// certificateTotals holds the size of the certificate storage. It is derived from the values and is
// not saved in snapshots.
type certificateTotals struct {
	Values int
	Bytes  int64
}

func certificateSums() table[certificateTotals] {
	return table[certificateTotals]{
		in:  func(t *tables) *rows { return &t.certificateSums },
		key: func(*certificateTotals) string { return single },
	}
}

func readCertificateTotals(tx *tables) certificateTotals {
	if t := certificateSums().get(tx, single); t != nil {
		return *t
	}
	return certificateTotals{}
}

// certificateWriter holds a node's recent request ids, to detect retries.
type certificateWriter struct {
	Node     string
	Requests []byte // concatenated RequestIDs, newest last
}

func certificateWriters() table[certificateWriter] {
	return table[certificateWriter]{
		in:  func(t *tables) *rows { return &t.certificateWriters },
		key: func(w *certificateWriter) string { return w.Node },
	}
}

// check validates the command without reading the state.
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

func (c *WriteCertificates) apply(t *applier) error {
	if err := t.initialized(); err != nil {
		return err
	}
	if err := c.check(); err != nil {
		return err
	}
	if done, err := t.recordRequest(c.Node, c.Request); done || err != nil {
		return err
	}
	if err := t.checkFences(c.Node, c.Fences); err != nil {
		return err
	}
	totals := readCertificateTotals(t.tables)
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
	return certificateSums().put(t.tables, totals)
}

func (t *applier) putCertificate(totals *certificateTotals, c *WriteCertificates, v CertificateValue) error {
	old := certificates().get(t.tables, v.Key)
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
	return certificates().put(t.tables, v)
}

func (s *certificateTotals) remove(v *CertificateValue) {
	s.Values--
	s.Bytes -= int64(len(v.Ciphertext))
}

// deleteCertificates deletes a key and all keys below it.
func (t *applier) deleteCertificates(totals *certificateTotals, key string) error {
	var found []*CertificateValue
	if v := certificates().get(t.tables, key); v != nil {
		found = append(found, v)
	}
	certificates().walk(t.tables, func(v *CertificateValue) bool {
		found = append(found, v)
		return true
	}, keyPrefix(key+"/"))
	for _, v := range found {
		totals.remove(v)
		if err := certificates().drop(t.tables, v.Key); err != nil {
			return err
		}
	}
	return nil
}

// recordRequest checks that the node is a member and records the request id. It reports whether the
// request was already applied.
func (t *applier) recordRequest(node string, request RequestID) (done bool, err error) {
	if request == (RequestID{}) {
		return false, fmt.Errorf("%w: a change of the certificate storage without a request", ErrInvalid)
	}
	if nodes().get(t.tables, node) == nil {
		return false, fmt.Errorf("%w: node %q changes the certificate storage and is no member", ErrConflict, node)
	}
	w := certificateWriter{Node: node}
	if old := certificateWriters().get(t.tables, node); old != nil {
		w = *old
	}
	for known := range slices.Chunk(w.Requests, len(request)) {
		if RequestID(known) == request {
			return true, nil
		}
	}
	w.Requests = append(slices.Clip(w.Requests), request[:]...) // Clip avoids writing to the old record's array
	if most := keptRequests * len(request); len(w.Requests) > most {
		w.Requests = slices.Clone(w.Requests[len(w.Requests)-most:])
	}
	t.changed = true
	return false, certificateWriters().put(t.tables, w)
}

// dropNodeCertificates deletes the locks and request ids of a node that was removed, or replaced by
// another machine.
func (t *applier) dropNodeCertificates(node string) error {
	for _, l := range certificateLocks().list(t.tables, indexed("node", node)) {
		if err := certificateLocks().drop(t.tables, l.Name); err != nil {
			return err
		}
	}
	return certificateWriters().drop(t.tables, node)
}

// forgetCertificateRecipient removes a node from the recipients of all certificate values. See
// forgetRecipient.
func (t *applier) forgetCertificateRecipient(name string) error {
	for _, v := range certificates().list(t.tables, allRecords()) {
		if !slices.Contains(v.Recipients, name) {
			continue
		}
		v.Recipients = slices.DeleteFunc(slices.Clone(v.Recipients), func(r string) bool { return r == name })
		v.ModifyIndex = t.index
		t.changed = true
		if err := certificates().put(t.tables, v); err != nil {
			return err
		}
	}
	return nil
}

// Certificate returns a value of the certificate storage.
func (s *Snapshot) Certificate(key string) (CertificateValue, bool) {
	return find(s, certificates(), key)
}

// Certificates returns the certificate storage's values below a path, sorted by key. The path ""
// selects all values. A value whose key equals path is not included.
func (s *Snapshot) Certificates(path string) []CertificateValue {
	if path == "" {
		return certificates().list(s.tables, allRecords())
	}
	return certificates().list(s.tables, keyPrefix(path+"/"))
}

// CertificateEntry is a value, or a directory that is implied by the keys below it.
type CertificateEntry struct {
	CertificateValue // only Key is set for a directory
	Directory        bool
}

// CertificateEntries returns the children of a path in the certificate storage, sorted by key, or
// all descendants if recursive is set. The boolean is false if the path is neither a directory nor
// a value. A value has no children unless its key is also a directory of other keys.
func (s *Snapshot) CertificateEntries(path string, recursive bool) ([]CertificateEntry, bool) {
	below := ""
	if path != "" {
		below = path + "/"
	}
	var out []CertificateEntry
	last := "" // the most recently listed directory
	for _, v := range s.Certificates(path) {
		rest := v.Key[len(below):]
		for at := 0; ; {
			i := strings.IndexByte(rest[at:], '/')
			if i < 0 {
				out = append(out, CertificateEntry{CertificateValue: v})
				break
			}
			at += i
			directory := below + rest[:at]
			if !strings.HasPrefix(last+"/", directory+"/") {
				out = append(out, CertificateEntry{CertificateValue: CertificateValue{Key: directory}, Directory: true})
				last = directory
			}
			if !recursive {
				break
			}
			at++
		}
	}
	if len(out) == 0 {
		_, found := s.Certificate(path)
		return nil, found || path == ""
	}
	return out, true
}

// CertificateLock returns the lock with the given name. An existing lock may have expired; see
// CertificateLock.Held.
func (s *Snapshot) CertificateLock(name string) (CertificateLock, bool) {
	return find(s, certificateLocks(), name)
}

// CertificateLocks lists all locks of the certificate storage.
func (s *Snapshot) CertificateLocks() []CertificateLock {
	return certificateLocks().list(s.tables, allRecords())
}
