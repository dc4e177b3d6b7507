package verifier

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// TestMissingPolicyIsLoggedAfterFirstClaim checks that a new node, which has pinned its anchor but stores no git
// objects yet, logs no warning.
func TestMissingPolicyIsLoggedAfterFirstClaim(t *testing.T) {
	b := newBench(t)
	for claim, wantWarning := range []bool{false, true} {
		var log strings.Builder
		b.config.Objects = cluster.NewMemoryObjects()
		b.config.Logger = slog.New(slog.NewTextHandler(&log, nil))
		record := b.Record()
		record.Claim = uint64(claim)
		var view verified.View
		b.viewOutdated(&view, &record)
		if hasWarning := log.Len() > 0; hasWarning != wantWarning || !view.TrustUnreadable {
			t.Errorf("claim %d: TrustUnreadable is %t, and the log has %q", claim, view.TrustUnreadable, log.String())
		}
	}
}
