package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestLiveCopy(t *testing.T) {
	now := time.Unix(1e9, 0)
	used := Volume{Node: "used", Engine: "data", State: VolumeHeld, Begun: true, UsedAt: now, VolumeCopy: VolumeCopy{Generation: 2}}
	other := func(node string, change func(*Volume)) Volume {
		v := used
		v.Node = node
		change(&v)
		return v
	}
	found := func(generation uint64) func(*Volume) {
		return func(v *Volume) { v.Generation, v.UsedAt, v.Origin = generation, now.Add(time.Hour), OriginFound }
	}
	for name, tt := range map[string]struct {
		all  []Volume
		want string
	}{
		"an older generation dated later": {[]Volume{other("old", func(v *Volume) { v.Generation, v.UsedAt = 0, now.Add(time.Hour) }), used}, "used"},
		"a superseded copy":               {[]Volume{used, other("old", func(v *Volume) { v.Generation, v.State = 3, VolumeSuperseded })}, "used"},
		"a reported newer generation":     {[]Volume{used, other("new", found(99))}, "used"},
		"only reported copies":            {[]Volume{other("old", found(1)), other("new", found(2))}, "new"},
		"the live copy is missing":        {[]Volume{other("gone", func(v *Volume) { v.State = VolumeMissing }), other("new", found(99))}, ""},
	} {
		got := ""
		if live := LiveCopy(tt.all, "data"); live != nil {
			got = live.Node
		}
		if got != tt.want {
			t.Errorf("%s: the live copy is on %q, want %q", name, got, tt.want)
		}
	}
}

// TestRemovalAdvice checks that status recommends removing a copy only if all its writes exist elsewhere.
func TestRemovalAdvice(t *testing.T) {
	volume := func(node string, state VolumeState, branch, generation uint64) Volume {
		return Volume{Node: node, Engine: "data", State: state, Begun: true, VolumeCopy: VolumeCopy{Generation: generation}, Lineage: Lineage{Branch: branch}}
	}
	moved, partial := volume("n1", VolumeSuperseded, 1, 1), volume("n1", VolumeCopying, 1, 5)
	givenUp := func(v Volume) Volume { v.GivenUp[0] = 1; return v }
	failingOver := volume("n1", VolumeSuperseded, 0, 0)
	failingOver.Step = CopyLost
	for name, tt := range map[string]struct {
		copy, other Volume
		want        bool
	}{
		"moved":                         {moved, volume("n2", VolumeHeld, 1, 2), true},
		"moved to a superseded copy":    {moved, volume("n2", VolumeSuperseded, 1, 2), true},
		"the newest of its branch":      {moved, volume("n2", VolumeSuperseded, 1, 0), false},
		"replaced by another branch":    {moved, volume("n2", VolumeHeld, 2, 2), false},
		"moved to a node that is down":  {moved, volume("down", VolumeHeld, 1, 2), false},
		"moved to a former member":      {moved, volume("gone", VolumeHeld, 1, 2), false},
		"moved to a copy that is lost":  {moved, volume("n2", VolumeMissing, 1, 2), false},
		"moved to a copy given up":      {moved, givenUp(volume("n2", VolumeHeld, 1, 2)), false},
		"without a recorded lineage":    {volume("n1", VolumeSuperseded, 0, 1), volume("n2", VolumeHeld, 0, 2), false},
		"unfinished":                    {partial, volume("n2", VolumeHeld, 1, 2), true},
		"unfinished, its source lost":   {partial, volume("n2", VolumeMissing, 1, 2), false},
		"while its failover is pending": {failingOver, volume("n2", VolumePlanned, 0, 1), false},
		"an orphan":                     {volume("n1", VolumeHeld, 1, 0), volume("n2", VolumePlanned, 2, 0), false},
		"given up":                      {givenUp(moved), volume("n2", VolumeHeld, 2, 2), true},
	} {
		got := VolumeStatuses(VolumeInput{
			View: &View{}, Volumes: []Volume{tt.copy, tt.other}, Format: FormatNewest,
			Nodes: []Node{{Name: "n1", State: NodeReady}, {Name: "n2", State: NodeReady}, {Name: "down", State: NodeDown}},
		})
		s := got[slices.IndexFunc(got, func(s VolumeStatus) bool { return s.Node == "n1" })]
		if s.Removable != tt.want || strings.Contains(s.Reason, "docker volume rm") != tt.want {
			t.Errorf("%s: removable is %t: %s", name, s.Removable, s.Reason)
		}
	}
}

// TestReportCannotRewriteLineage checks what a node's report may change from FormatLineage on.
func TestReportCannotRewriteLineage(t *testing.T) {
	r := initialized(t)
	r.must(&SetFormat{Format: FormatNewest})
	r.must(&ApplyPlan{Volumes: []Volume{
		{Node: "node-1", Engine: "held", State: VolumeHeld, Lineage: Lineage{Origin: OriginEmpty, Branch: 1}},
		{Node: "node-1", Engine: "lost", State: VolumeHeld, VolumeCopy: VolumeCopy{Step: CopyLost, Restored: start}},
		{Node: "node-1", Engine: "planned", State: VolumePlanned, Lineage: Lineage{Branch: 2}},
	}})
	r.must(&ReportVolumes{Node: "node-1", Complete: true, Volumes: []VolumeReport{
		{Engine: "cancelled", Restored: start},
		{Engine: "held", Generation: 99, Parent: "shop/data", AsOf: start},
		{Engine: "new", Generation: 99, Parent: "shop/data", AsOf: start},
		{Engine: "planned", Parent: "shop/data", AsOf: start},
	}})
	var got []string
	for _, v := range r.state.Read().Volumes() {
		got = append(got, fmt.Sprintf("%s %s %s %q generation %d branch %d", v.Engine, v.State, v.Origin, v.Parent, v.Generation, v.Branch))
	}
	want := []string{
		`cancelled copying backup "" generation 0 branch 0`,
		`held held empty "" generation 0 branch 1`,
		`lost missing  "" generation 0 branch 0`,
		`new held found "" generation 99 branch 0`,
		`planned held backup "shop/data" generation 0 branch 2`,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

// TestRecreatedVolumeProtectsOldCopy loses the target of a move and creates that volume manually.
// The source of the move then holds the only copy of its writes.
func TestRecreatedVolumeProtectsOldCopy(t *testing.T) {
	r := edgeRig(t)
	r.must(&SetFormat{Format: FormatNewest})
	r.must(&ApplyPlan{Volumes: []Volume{
		{Node: "node-1", Engine: "data", State: VolumeSuperseded, Begun: true, Lineage: Lineage{Branch: 1, Written: true}},
		{Node: "node-2", Engine: "data", State: VolumeHeld, Begun: true, VolumeCopy: VolumeCopy{Generation: 1}, Lineage: Lineage{Origin: OriginMove, Branch: 1, Written: true}},
	}})
	r.must(&ReportVolumes{Node: "node-2", Complete: true})                            // the disk is lost
	r.must(&ReportVolumes{Node: "node-2", Volumes: []VolumeReport{{Engine: "data"}}}) // docker volume create data
	got := VolumeStatuses(VolumeInput{View: &View{}, Volumes: r.state.Read().Volumes(), Format: FormatNewest,
		Nodes: []Node{{Name: "node-1", State: NodeReady}, {Name: "node-2", State: NodeReady}}})
	for _, s := range got {
		if s.Removable {
			t.Errorf("%s: %s", s.Node, s.Reason)
		}
	}
}
