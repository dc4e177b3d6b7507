package refusals

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// exitNotVerified is the exit code of "jaco audit verify" for a history that does not verify.
const exitNotVerified = 4

// TestOfflineProof tests guarantee G4. It follows a container to its commit and signer, and verifies that commit from a
// bundle while jacod is stopped.
func TestOfflineProof(t *testing.T) {
	s := stage.New(t, stage.Config{})
	shop := stage.Compose(stage.Service{Name: "web", Tag: "1", Replicas: 1})
	commit := s.Deploy(map[string]string{stage.Path("shop"): shop})
	wantProof := func(command, out string) {
		t.Helper()
		if !strings.Contains(out, commit[:12]) || !strings.Contains(out, "alice") {
			t.Errorf("%s does not name commit %.12s and alice:\n%s", command, commit, out)
		}
	}
	wantProof("audit trace", s.Jaco("audit", "trace", s.Containers()[0].ID))

	bundle := filepath.Join(t.TempDir(), "audit.bundle")
	s.Jaco("audit", "export", "--output", bundle)
	s.Check(s.Daemon.Stop(t.Context()))
	wantProof("audit verify", s.Jaco("audit", "verify", "--bundle", bundle, "--anchor", s.Anchor))

	out := s.JacoFails(exitNotVerified, "audit", "verify", "--bundle", bundle, "--anchor", commit)
	if !strings.Contains(out, s.Anchor) {
		t.Errorf("the refusal of another anchor does not name the bundle's anchor:\n%s", out)
	}
	data := rig.Must[[]byte](t)(os.ReadFile(bundle))
	data[len(data)/2] ^= 1
	s.Check(os.WriteFile(bundle, data, 0o600))
	s.JacoFails(exitNotVerified, "audit", "verify", "--bundle", bundle, "--anchor", s.Anchor)
}
