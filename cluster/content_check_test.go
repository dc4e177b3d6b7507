package cluster_test

import (
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func TestContentCheckNoticesMissingObjects(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
	read := func() *cluster.Content {
		content, err := cluster.ReadContent(r.Objects, r.At, signing.RulesFleetSize, nil)
		if err != nil {
			t.Fatal(err)
		}
		return content
	}
	var check cluster.ContentCheck
	expect := func(what string, c *cluster.Content, s *cluster.Snapshot, want bool) {
		t.Helper()
		if got := check.Stored(c, s); got != want {
			t.Errorf("%s: stored is %t, want %t", what, got, want)
		}
	}
	old, before := read(), r.State.Read()
	expect("the accepted content", old, before, true)
	r.Push("shop:next")
	next := read()
	expect("a changed unit in an earlier snapshot", next, before, false)
	expect("the next content", next, r.State.Read(), true)
	expect("the same content in an earlier snapshot", next, before, false)
	expect("another state", next, clustertest.NewSignedRig(t, clustertest.Init()).State.Read(), false)
	expect("the old content", old, r.State.Read(), true)
	r.Retire(1)
	expect("retired content", old, r.State.Read(), false)
}
