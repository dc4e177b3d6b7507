package cluster

import (
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// tableModel is a committed txn, and the replicas that it must hold by ID.
type tableModel struct {
	tx   *tables
	want map[string]*Replica
}

// selected returns "ID NODE DEPLOYMENT" for the model's replicas that match a selection.
func (m tableModel) selected(which selection) (found []string) {
	valueOf := replicas().indexes[which.index]
	for _, id := range slices.Sorted(maps.Keys(m.want)) {
		r := m.want[id]
		if strings.HasPrefix(id, which.prefix) && (valueOf == nil || valueOf(r) == which.value) {
			found = append(found, r.ID+" "+r.Node+" "+r.Deployment)
		}
	}
	return found
}

// drawTxn makes random changes in a txn that begins at m, and returns the result.
func (m tableModel) drawTxn(t *rapid.T) tableModel {
	next := tableModel{m.tx.begin(), maps.Clone(m.want)}
	random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	for range rapid.SampledFrom([]int{0, 1, 3, 200}).Draw(t, "changes") { // 200 changes split and merge B-tree nodes
		r := Replica{Node: []string{"", "n", "n1"}[random.IntN(3)], Deployment: []string{"d", "d1", "e"}[random.IntN(3)]}
		for range 1 + random.IntN(4) {
			r.ID += string("abc\x00"[random.IntN(4)])
		}
		var err error
		if random.IntN(3) == 0 {
			delete(next.want, r.ID)
			err = replicas().drop(next.tx, r.ID)
		} else {
			next.want[r.ID] = &r
			err = replicas().put(next.tx, r)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	next.tx.stamp = nil
	return next
}

// TestTableMatchesModel begins txns at arbitrary earlier txns, as CheckPlan does. In the end, every
// txn must still hold its own records, and versions must differ wherever records differ.
func TestTableMatchesModel(t *testing.T) {
	selections := []selection{allRecords(), keyPrefix("a"), keyPrefix("ab"), indexed("node", "n"), indexed("node", "n1"), indexed("deployment", "d")}
	rapid.Check(t, func(t *rapid.T) {
		models := []tableModel{{new(tables), map[string]*Replica{}}}
		for range 6 {
			models = append(models, models[len(models)-1-rapid.IntRange(0, len(models)-1).Draw(t, "age of the base")].drawTxn(t))
		}
		for i, m := range models {
			other := models[max(i-1, 0)]
			for _, which := range selections {
				var got []string
				for _, r := range replicas().list(m.tx, which) {
					got = append(got, r.ID+" "+r.Node+" "+r.Deployment)
				}
				if want := m.selected(which); !slices.Equal(got, want) {
					t.Fatalf("txn %d, %+v: got %q, want %q", i, which, got, want)
				}
				if replicas().version(m.tx, which) == replicas().version(other.tx, which) && !slices.Equal(got, other.selected(which)) {
					t.Fatalf("txn %d, %+v: the records changed, but the version did not", i, which)
				}
			}
			changed := (&Snapshot{tables: m.tx}).ChangedDeployments(&Snapshot{tables: other.tx})
			for _, name := range []string{"d", "d1", "e"} {
				if which := indexed("deployment", name); changed != nil && !changed[name] && !slices.Equal(m.selected(which), other.selected(which)) {
					t.Fatalf("txn %d: deployment %s changed, but ChangedDeployments returns %v", i, name, changed)
				}
			}
		}
	})
}

// TestChangesAreBounded checks that the list of changes does not grow with the age of the state.
func TestChangesAreBounded(t *testing.T) {
	tx := new(tables).begin()
	tx.recordChange("first")
	first := *tx
	for range maxChanges + 1 {
		tx.recordChange("shop")
	}
	if got := (&Snapshot{tables: tx}).ChangedDeployments(&Snapshot{tables: &first}); got != nil || tx.changes.length != 2 {
		t.Errorf("the list has %d changes, and the changed deployments are %v; want 2 and nil", tx.changes.length, got)
	}
}

func TestTableChangeKeepsOtherVersions(t *testing.T) {
	before := new(tables).begin()
	err := errors.Join(replicas().put(before, Replica{ID: "a", Deployment: "shop"}), replicas().put(before, Replica{ID: "b", Deployment: "blog"}))
	before.stamp = nil
	after := before.begin()
	if err = errors.Join(err, replicas().put(after, Replica{ID: "c", Deployment: "shop"})); err != nil {
		t.Fatal(err)
	}
	if got := (&Snapshot{tables: after}).ChangedDeployments(&Snapshot{tables: before}); !maps.Equal(got, map[string]bool{"shop": true}) {
		t.Errorf("changed deployments = %v, want only shop", got)
	}
	if blog := indexed("deployment", "blog"); replicas().version(before, blog) != replicas().version(after, blog) {
		t.Error("the version of the unchanged deployment changed")
	}
	if err := replicas().drop(before, "a"); !errors.Is(err, ErrStorage) {
		t.Errorf("a write in a read-only txn returns %v", err)
	}
}
