package cluster

import "strings"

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
