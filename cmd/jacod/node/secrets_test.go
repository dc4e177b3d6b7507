package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestRecipientsSurviveRestart checks that each unit has its own recipient, which stays the same
// after a restart.
func TestRecipientsSurviveRestart(t *testing.T) {
	n := newTestNode(t)
	n.start(t)
	if _, err := n.client.Recipient(t.Context(), "shop"); !errors.Is(err, rpc.ErrNotInitialized) {
		t.Errorf("before init: %v", err)
	}
	alice := rig.Must[*rig.Key](t)(rig.StartGit(t).NewSSHKey(t.Context(), "alice", "ed25519"))
	_, err := n.client.Init(t.Context(), &rpc.InitRequest{ClusterName: "test", Signers: []rpc.Signer{{Name: "alice", Key: []byte(alice.Public)}}})
	check(t, err)
	before := map[string]string{}
	for _, unit := range []string{"shop", "blog", identity.ClusterUnit} {
		before[unit], err = n.client.Recipient(t.Context(), unit)
		check(t, err)
	}
	if before["shop"] == before["blog"] || before["shop"] == before[identity.ClusterUnit] {
		t.Errorf("recipients: %v", before)
	}
	n.stop(t)
	n.start(t)
	for unit, want := range before {
		var got string
		n.eventually(t, "the recipient of "+unit, func() bool {
			var err error
			got, err = n.client.Recipient(t.Context(), unit)
			return err == nil
		})
		if got != want {
			t.Errorf("the recipient of %s was %s and is %s", unit, want, got)
		}
	}
	n.stop(t)
	if strings.Contains(n.log.String(), "AGE-SECRET-KEY") {
		t.Error("the log holds an identity")
	}
}
