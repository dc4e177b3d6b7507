package gitsync

import (
	"context"

	"github.com/jaco-sh/jaco/signing"
)

// ListHead returns the branch head. It queries the refs but fetches no objects.
func (m *Mirror) ListHead(ctx context.Context) (signing.Hash, error) {
	m.fetching.Lock()
	defer m.fetching.Unlock()
	return m.listHead(ctx)
}
