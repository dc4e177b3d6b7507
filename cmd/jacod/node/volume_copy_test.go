package node

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/jaco-sh/jaco/agent/protection"
)

func TestRefusalNamesFullDisk(t *testing.T) {
	refusal := protection.ErrMoveNotAccepted
	for fault, want := range map[error]string{
		syscall.ENOSPC: "node n2 is behind the cluster because its disk is full",
		syscall.EROFS:  "node n2 is behind the cluster: read-only file system",
		nil:            refusal.Error(),
	} {
		if err := explainLag("n2", fault, refusal); !strings.HasPrefix(err.Error(), want) || errors.Is(err, refusal) != (fault == nil) {
			t.Errorf("with the fault %v: %v, want %q", fault, err, want)
		}
	}
	if err := explainLag("n2", syscall.ENOSPC, nil); err != nil {
		t.Errorf("an accepted request failed: %v", err)
	}
}
