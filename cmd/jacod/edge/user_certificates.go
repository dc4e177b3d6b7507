package edge

import (
	"log/slog"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/ingress"
	"github.com/jaco-sh/jaco/ingress/storage"
)

// ownDirectory is where the user's own certificates are kept for the time in which
// jacod is away, sealed to this node, in the edge's directory.
const ownDirectory = "own"

// ownFiles keeps the user's own certificates.
type ownFiles struct{ disk *storage.Disk }

var _ ingress.KeptCertificates = ownFiles{}

// openOwnFiles opens what was kept in the edge's directory.
func openOwnFiles(directory, dataDir string, logger *slog.Logger) (ownFiles, error) {
	sealer := &nodeSealer{load: datadir.Identity(dataDir, time.Now).Load}
	disk, err := storage.OpenDisk(filepath.Join(directory, ownDirectory), sealer, logger)
	return ownFiles{disk}, err
}

// Load implements ingress.KeptCertificates.
func (f ownFiles) Load(key string) (pem []byte, found bool) {
	value, err := f.disk.Load(key)
	return value.Data, err == nil
}

// Keep implements ingress.KeptCertificates.
func (f ownFiles) Keep(key string, pem []byte) { f.disk.Keep(key, storage.Value{Data: pem}) }

// Retain implements ingress.KeptCertificates.
func (f ownFiles) Retain(keys map[string]bool) {
	for _, entry := range f.disk.Entries() {
		if !keys[entry.Key] {
			f.disk.Forget(entry.Key)
		}
	}
}
