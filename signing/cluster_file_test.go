package signing

import "testing"

// TestClusterFileSwitch checks that a staging signer cannot choose the file that production reads,
// even if both files have the same content.
func TestClusterFileSwitch(t *testing.T) {
	useRules(t, RulesSections)
	const first, second, own = "sync: {a: 1}", "sync: {a: 2}", "clusters/prod.yaml"
	start := func(t *testing.T) (*environmentFleet, *environmentCluster) {
		f := newEnvironmentFleet(t)
		prod := f.cluster("prod")
		f.push("bob", "Shared", edits{"cluster.yaml": first})
		f.want(prod, "cluster=Shared")
		return f, prod
	}
	t.Run("copy and delete", func(t *testing.T) {
		f, prod := start(t)
		f.push("carol", "Copy", edits{own: first})
		f.want(prod, "cluster=Shared waits")
		trust, err := LoadTrust(f, f.tip)
		if err != nil {
			t.Fatal(err)
		}
		review, err := trust.ReviewAt(f, Hash{}, f.tree(f.files[f.tip]), prod.at, f.optionsWith())
		if err != nil || len(review.Units) != 1 {
			t.Fatalf("review %+v, error %v", review, err)
		}
		f.approve("bob", "cluster@prod")
		f.want(prod, "cluster@prod=Copy")
		f.push("carol", "Delete", edits{own: gone})
		f.want(prod, "cluster@prod=Copy waits")
		f.push("carol", "Revert", edits{own: first})
		f.want(prod, "cluster@prod=Copy")
	})
	t.Run("merged with a signed edit", func(t *testing.T) {
		f, prod := start(t)
		base := f.tip
		f.push("bob", "Edit", edits{"cluster.yaml": second})
		f.approve("bob", "cluster@prod")
		f.push("carol", "Copy", edits{own: second})
		f.tip = f.merge("carol", "Merge", nil, base, base, f.tip)
		f.want(prod, "cluster=Shared waits")
	})
	t.Run("tag from before the copy", func(t *testing.T) {
		f, prod := start(t)
		f.push("carol", "Edit", edits{"cluster.yaml": second})
		edit := f.tip
		f.push("carol", "Copy", edits{own: second})
		f.want(prod, "cluster=Shared waits")
		f.tags = append(f.tags, f.tag("bob", "approve/cluster@prod/1", edit, "yes"))
		f.want(prod, "cluster=Shared waits")
	})
}
