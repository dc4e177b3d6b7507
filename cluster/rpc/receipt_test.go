package rpc

import "context"

// Receipt implements Member.
func (m *fakeMember) Receipt(_ context.Context, deployment string) (string, error) {
	return "receipt for " + deployment, m.failure
}
