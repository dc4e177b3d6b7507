package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestLiveCopy(t *testing.T) {
	now := time.Unix(1e9, 0)
	used := Volume{Node: "used", DockerName: "data", State: VolumePresent, HasData: true, UsedAt: now, VolumeCopy: VolumeCopy{Generation: 2}}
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

// TestReportCannotRewriteLineage checks what a node's report may change from formatLineage on.
func TestReportCannotRewriteLineage(t *testing.T) {
	r := initialized(t)
	r.must(&ApplyPlan{Volumes: []Volume{
		{Node: "node-1", DockerName: "held", State: VolumePresent, Lineage: Lineage{Origin: OriginEmpty, Branch: 1}},
		{Node: "node-1", DockerName: "lost", State: VolumePresent, VolumeCopy: VolumeCopy{Step: CopyLost, Restored: start}},
		{Node: "node-1", DockerName: "planned", State: VolumePlanned, Lineage: Lineage{Branch: 2}},
	}})
	r.must(&ReportVolumes{Node: "node-1", Complete: true, Volumes: []VolumeReport{
		{DockerName: "cancelled", Restored: start},
		{DockerName: "held", Generation: 99, Parent: "shop/data", AsOf: start},
		{DockerName: "new", Generation: 99, Parent: "shop/data", AsOf: start},
		{DockerName: "planned", Parent: "shop/data", AsOf: start},
	}})
	var got []string
	for _, v := range r.state.Read().Volumes() {
		got = append(got, fmt.Sprintf("%s %s %s %q generation %d branch %d", v.DockerName, v.State, v.Origin, v.Parent, v.Generation, v.Branch))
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
