package node

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestReviewExplainsCombineApprovals(t *testing.T) {
	t.Parallel()
	f := newSignedFleet(t, onlyAlice)
	f.commit("alice", files{"trust.yaml": "version: 2\n" + f.header + onlyAlice + "combine_approvals: true\n"})
	f.push()
	r := rig.Must[*review.Review](t)(f.member().repo.Review(t.Context(), signing.TrustUnit))
	if len(r.Dangers) != 1 || !strings.Contains(r.Dangers[0], "separately reviewed changes run together") {
		t.Errorf("dangers %q, invalid %q", r.Dangers, r.Invalid)
	}
}
