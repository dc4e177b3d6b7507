package node

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
)

// TestIsUnreachable checks that a node that rejects this node does not count as lost.
func TestIsUnreachable(t *testing.T) {
	for want, errs := range map[bool][]error{
		true: {
			fmt.Errorf("it %w: connection refused", rpc.ErrUnreachable),
			fmt.Errorf("it %w in time: %w", rpc.ErrUnreachable, context.DeadlineExceeded),
		},
		false: {
			errors.New("no log"), rpc.ErrForbidden,
			fmt.Errorf("it %w: it says that this node is %w", rpc.ErrUnreachable, identity.ErrNotMember),
			fmt.Errorf("it %w: %w", rpc.ErrUnreachable, rpc.ErrRejectedAsExpired),
			fmt.Errorf("it %w: %w", rpc.ErrUnreachable, x509.CertificateInvalidError{Reason: x509.Expired}),
		},
	} {
		for _, err := range errs {
			if isUnreachable(err) != want {
				t.Errorf("isUnreachable(%q) = %v", err, !want)
			}
		}
	}
}

// TestRecoveryOrder checks that a second recovery keeps the nodes that the first left behind,
// unless they have joined again.
func TestRecoveryOrder(t *testing.T) {
	state := cluster.NewState(cluster.NewMemoryObjects(), cluster.NewMemorySegments())
	at := time.Date(2026, 12, 21, 22, 0, 0, 0, time.UTC)
	known := &roster{state: state, catchUp: newCatchUp(), dataDir: t.TempDir()}
	key := func(name string, key byte) rpc.MemberKey {
		return rpc.MemberKey{Name: name, Address: name + ":7000", Key: [32]byte{key}}
	}
	known.saved.Store(&datadir.Membership{
		Node: "n3", Peers: []rpc.MemberKey{key("n3", 3), key("n2", 12), key("n5", 5)},
		Recovery: &datadir.Recovery{Epoch: 1, Lost: []rpc.MemberKey{key("n1", 1), key("n2", 2)}},
	})
	plan := consensus.Recovery{
		Epoch: 2, Term: 20, Log: cluster.LogEnd{Index: 7, Term: 6}, Lost: []string{"n5"},
		Servers: []consensus.Server{{Name: "n3", Address: "n3:7000", Voter: true}, {Name: "n2", Address: "n2:7000"}},
	}
	want := &datadir.Recovery{
		Epoch: 2, Term: 20, Log: plan.Log, Time: at, Operator: "uid:0",
		Servers: []rpc.MemberKey{key("n3", 3), key("n2", 12)}, Lost: []rpc.MemberKey{key("n5", 5), key("n1", 1)},
	}
	r := newRecovery(recoveryDeps{
		saved: known.saved.Load, knownMembers: known.members, clock: func() time.Time { return at },
	})
	order := r.order(plan, "uid:0")
	if diff := cmp.Diff(want, order); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
	}
	check(t, known.updateSaved(func(saved *datadir.Membership) { saved.Recovery = order }))
	read, err := datadir.LoadMembership(known.dataDir)
	check(t, err)
	if diff := cmp.Diff(order, read.Recovery); diff != "" {
		t.Errorf("from the disk (-want +got):\n%s", diff)
	}
}

// TestCutOffText checks that the cut-off message contains commands that can be run as printed.
func TestCutOffText(t *testing.T) {
	said := cutOffText(&datadir.CutOff{By: "n2", Time: time.Date(2026, 12, 21, 22, 30, 52, 0, time.UTC)}, "/var/lib/jaco")
	for _, want := range []string{"recovered on node n2 at 2026-12-21 22:30:52", "mv /var/lib/jaco /var/lib/jaco.old", "jaco bootstrap join"} {
		if !strings.Contains(said, want) {
			t.Errorf("%q does not contain %q", said, want)
		}
	}
}
