package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/clustertest"
	"github.com/jaco-sh/jaco/signing"
)

func TestRetiredEvidenceStaysReadable(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
	before := r.State.Read()
	claims, snapshot := before.ClaimsAfter(0), clustertest.Saved(t, r.State)
	ids, _ := r.Objects.IDs()
	r.Retire(5)
	r.Retire(2)
	after := r.State.Read()
	if left, _ := r.Objects.IDs(); after.RetiredClaim() != 10 || len(after.ClaimsAfter(0)) != 2 || len(left) > len(ids)/2 {
		t.Fatalf("retired up to claim %d, and kept %d of %d objects", after.RetiredClaim(), len(left), len(ids))
	}
	evidence := after.Evidence()
	for from := range uint64(len(claims) + 1) {
		got := []cluster.Claim{}
		for c, err := range evidence.ClaimsAfter(from) {
			if got = append(got, c); err != nil {
				t.Fatal(err)
			}
		}
		if diff := cmp.Diff(claims[from:], got); diff != "" {
			t.Errorf("claims after %d:\n%s", from, diff)
		}
	}
	for _, id := range ids {
		o, err := evidence.Object(id)
		hash, _ := signing.HashObject(o)
		if had, failed := after.HadCommit(id); errors.Join(err, failed) != nil || hash != id || !had {
			t.Errorf("object %s: %v, %v, in the history: %t", id, err, failed, had)
		}
	}
	if had, err := after.HadCommit(signing.Hash{1}); had || err != nil {
		t.Errorf("an unknown commit: %t, %v", had, err)
	}
	var late bytes.Buffer // raft saves a snapshot while later entries are applied
	if err := before.Save(&late); err != nil || !bytes.Equal(late.Bytes(), snapshot) {
		t.Errorf("the earlier snapshot has changed: %v", err)
	}
}

func TestObjectStoredAgainIsNotDeleted(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
	o := clustertest.Object(signing.BlobObject, "returns")
	r.Must(&cluster.PutObjects{Objects: []cluster.StoredObject{o}})
	r.Must(&cluster.RetireEvidence{Objects: []signing.Hash{o.ID}})
	stale := r.State.Read()
	r.Must(&cluster.PutObjects{Objects: []cluster.StoredObject{o}})
	err := stale.DeleteRetired(map[signing.Hash]bool{o.ID: true})
	if kept, _ := r.Objects.Has(o.ID); !kept || err != nil {
		t.Errorf("kept: %t, error %v", kept, err)
	}
}

func TestRetireEvidenceRefusals(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
	large := clustertest.Numbered(2, cluster.MaxRetireBytes/2+1)
	slices.SortFunc(large, func(a, b cluster.StoredObject) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	r.Must(&cluster.PutObjects{Objects: large[:1]})
	r.Must(&cluster.PutObjects{Objects: large[1:]})
	r.Must(&cluster.RetireEvidence{Claim: 3})
	for name, test := range map[string]struct {
		command cluster.RetireEvidence
		want    error
	}{
		"nothing":            {cluster.RetireEvidence{Claim: 3}, cluster.ErrInvalid},
		"a retired claim":    {cluster.RetireEvidence{Claim: 2, Objects: []signing.Hash{large[0].ID}}, cluster.ErrConflict},
		"the newest claim":   {cluster.RetireEvidence{Claim: 12}, cluster.ErrConflict},
		"an unknown object":  {cluster.RetireEvidence{Claim: 4, Objects: []signing.Hash{{1}}}, cluster.ErrConflict},
		"a duplicate object": {cluster.RetireEvidence{Claim: 4, Objects: []signing.Hash{r.At.Commit, r.At.Commit}}, cluster.ErrInvalid},
		"too many bytes":     {cluster.RetireEvidence{Claim: 3, Objects: []signing.Hash{large[0].ID, large[1].ID}}, cluster.ErrInvalid},
	} {
		if result := r.Apply(&test.command); !errors.Is(result.Err, test.want) || r.State.Read().LastSegment(cluster.EvidenceSegment).Last != 1 {
			t.Errorf("%s: %v", name, result.Err)
		}
	}
}

// The node stops after it has written the segment, and before the entry counts as applied.
func TestRetirementIsReplayedAfterACrash(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
	snapshot, index, now := clustertest.Saved(t, r.State), r.Index, r.Now
	r.Retire(2)
	want := clustertest.Saved(t, r.State)
	state := cluster.NewState(r.Objects, r.Segments)
	if err := state.Load(bytes.NewReader(snapshot)); err != nil {
		t.Fatal(err)
	}
	r.State, r.Index, r.Now = state, index, now
	r.Retire(2)
	if !bytes.Equal(want, clustertest.Saved(t, r.State)) {
		t.Error("the replay has another result")
	}
}

func TestRetirementStopsAtADamagedObject(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
	damaged := cluster.StoredObject{ID: r.At.Commit, Object: signing.Object{Type: signing.CommitObject, Data: []byte("damaged")}}
	if err := errors.Join(r.Objects.Delete([]signing.Hash{damaged.ID}), r.Objects.Put([]cluster.StoredObject{damaged})); err != nil {
		t.Fatal(err)
	}
	if result := r.Apply(&cluster.RetireEvidence{Objects: []signing.Hash{r.At.Commit}}); !cluster.Stops(result.Err) || !r.State.Read().HasObject(r.At.Commit) {
		t.Errorf("result %+v", result)
	}
}

func TestRetentionPlan(t *testing.T) {
	r := clustertest.NewSignedRig(t, clustertest.Init()).AllowRetirement()
	if commands := (cluster.Retention{Claims: 7, Bytes: 1 << 20}).Plan(r.State.Read(), nil); commands != nil {
		t.Errorf("5 old claims are retired: %+v", commands)
	}
	// As after an upgrade, one command is not enough.
	for i, o := range clustertest.Numbered(9, cluster.MaxRetireBytes/2) {
		r.Must(&cluster.PutObjects{Objects: []cluster.StoredObject{o}})
		r.Push(fmt.Sprint("large:", i))
	}
	retention := cluster.Retention{Claims: 100, Bytes: cluster.MaxRetireBytes + cluster.MaxRetireBytes/4}
	commands := retention.Plan(r.State.Read(), r.InUse())
	for _, command := range commands {
		r.Must(command)
	}
	s := r.State.Read()
	if len(commands) < 4 || len(s.ClaimsAfter(0)) != 2 || retention.Plan(s, r.InUse()) != nil || retention.Exceeded(s) {
		t.Errorf("%d commands leave %d claims", len(commands), len(s.ClaimsAfter(0)))
	}
	for id := range r.InUse() {
		if !s.HasObject(id) {
			t.Errorf("object %s is in use", id)
		}
	}
}
