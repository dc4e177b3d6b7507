package datadir

import (
	"crypto/rand"
	"path/filepath"
	"time"

	"github.com/jaco-sh/jaco/cluster/identity"
)

// Identity returns the store for the node's keys.
func Identity(dataDir string, clock func() time.Time) *identity.Store {
	return identity.NewStore(filepath.Join(dataDir, IdentityDirectory), clock, rand.Reader)
}
