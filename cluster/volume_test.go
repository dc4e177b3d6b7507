package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/jaco-sh/jaco/signing"
)

// volumeLines formats the volume records, one per line.
func volumeLines(r *rig) string {
	var b strings.Builder
	for _, v := range r.state.Read().Volumes() {
		fmt.Fprintf(&b, "%s %s %s", v.Node, v.DockerName, v.State)
		if !v.GivenUp.IsZero() {
			b.WriteString(" given up")
		}
		if v.Service != "" {
			fmt.Fprintf(&b, " %s.%d", v.Service, v.Slot)
		}
		b.WriteString("\n")
	}
	return b.String()
}

// TestVolumeLife follows a volume record through its life cycle.
func TestVolumeLife(t *testing.T) {
	r := initialized(t)
	step := func(what, want string, c Command) {
		t.Helper()
		r.must(c)
		if diff := cmp.Diff(want, volumeLines(r)); diff != "" {
			t.Fatalf("%s (-want +got):\n%s", what, diff)
		}
	}
	data := Volume{Node: "node-1", DockerName: "jaco_shop_data", Deployment: "shop", Name: "data", Service: "db", Slot: 1, State: VolumePlanned}
	step("a plan", "node-1 jaco_shop_data planned db.1\n", &ApplyPlan{Volumes: []Volume{data}})
	step("its node has not made it yet", "node-1 jaco_shop_data planned db.1\n", &ReportVolumes{Node: "node-1", Complete: true})
	step("it is made", "node-1 jaco_shop_data held db.1\n", &ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "jaco_shop_data", Size: 7}}})
	step("it is gone", "node-1 jaco_shop_data missing db.1\n", &ReportVolumes{Node: "node-1", Complete: true})
	step("it is back", "node-1 jaco_shop_data held db.1\n",
		&ReportVolumes{Node: "node-1", Complete: true, Volumes: []VolumeReport{{DockerName: "jaco_shop_data", Service: "other", Slot: 3}}})
	if v := r.state.Read().Volumes()[0]; v.Size != 7 || !v.Since.Equal(r.now) || v.CreatedAt.Equal(r.now) {
		t.Errorf("%+v", v)
	}
	given := r.state.Read().Volumes()[0]
	given.GivenUp = signing.Hash{1}
	step("it is given up", "node-1 jaco_shop_data held given up db.1\n", &ApplyPlan{Volumes: []Volume{given}})
	step("and is still there", "node-1 jaco_shop_data held given up db.1\n",
		&ReportVolumes{Node: "node-1", Complete: true, Volumes: []VolumeReport{{DockerName: "jaco_shop_data"}}})
	step("until it is removed by hand", "", &ReportVolumes{Node: "node-1", Complete: true})
	step("one that is found has what its labels say", "node-2 old held pg.2\n",
		&ReportVolumes{Node: "node-2", Volumes: []VolumeReport{{DockerName: "old", Deployment: "shop", Name: "data", Service: "pg", Slot: 2}}})
	step("and goes when a commit had it removed", "", &ReportVolumes{Node: "node-2", Removed: []string{"old", "never there"}})
}

// TestVolumesOutliveTheirNode checks that removing a node keeps its volume records but drops its
// inventory, so that a replacement must report its volumes again.
func TestVolumesOutliveTheirNode(t *testing.T) {
	r := initialized(t)
	r.must(&ReportVolumes{Node: "node-2", Complete: true, Volumes: []VolumeReport{{DockerName: "data"}}})
	if got := r.state.Read().Inventories(); len(got) != 1 || got[0].Node != "node-2" {
		t.Fatalf("inventories %+v", got)
	}
	if again := r.must(&ReportVolumes{Node: "node-2", Complete: true, Volumes: []VolumeReport{{DockerName: "data"}}}); again.Changed {
		t.Error("the same again changed something")
	}
	r.must(&RemoveNode{Name: "node-2"})
	if got := volumeLines(r); got != "node-2 data held\n" || len(r.state.Read().Inventories()) != 0 {
		t.Errorf("volumes %q, inventories %+v", got, r.state.Read().Inventories())
	}
}

// TestFoundVolumeIsNotTheNewest checks that a volume found on a node's disk does not count as
// recently used. Otherwise a service could return to old data.
func TestFoundVolumeIsNotTheNewest(t *testing.T) {
	r := initialized(t)
	r.must(&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "data"}}})
	r.must(&ReportVolumes{Node: "node-2", Complete: true, Volumes: []VolumeReport{{DockerName: "data"}}})
	made, found := r.state.Read().Volumes()[0], r.state.Read().Volumes()[1]
	if !made.UsedAt.Equal(made.CreatedAt) || !found.UsedAt.IsZero() {
		t.Errorf("used at %s and %s", made.UsedAt, found.UsedAt)
	}
}

// TestFoundVolumeWasNotGivenUp checks that an earlier Give-Up does not apply to a volume that
// appeared on the node afterwards.
func TestFoundVolumeWasNotGivenUp(t *testing.T) {
	r := initialized(t)
	r.must(&ReportVolumes{Node: "node-1", Complete: true, Volumes: []VolumeReport{{DockerName: "first"}}})
	result := r.must(&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "restored"}}})
	first, restored := r.state.Read().Volumes()[0], r.state.Read().Volumes()[1]
	if !restored.HasData || first.GiveUpIndex != 0 || restored.GiveUpIndex != restored.CreateIndex || !result.Changed {
		t.Errorf("heard %d and %d, made at %d", first.GiveUpIndex, restored.GiveUpIndex, restored.CreateIndex)
	}
}

// TestUnnamedElsewhere checks that a slot may start with an empty unnamed volume only after every
// member has reported its volumes and none has the slot's data.
func TestUnnamedElsewhere(t *testing.T) {
	r := initialized(t)
	replica := Replica{Node: "node-1", Deployment: "shop", Service: "db", Slot: 1}
	step := func(want string, c Command) {
		t.Helper()
		r.must(c)
		if got := r.state.Read().UnnamedElsewhere(replica, "/data"); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q, want %q", got, want)
		}
	}
	kept := VolumeReport{DockerName: "x", Deployment: "shop", Service: "db", Slot: 2, Target: "/data"}
	step("node node-2 has not reported its volumes yet", &ReportVolumes{Node: "node-1", Complete: true})
	step("", &ReportVolumes{Node: "node-2", Complete: true, Volumes: []VolumeReport{kept}})
	kept.DockerName, kept.Slot = "y", 1
	step("the replica's volume y is on node node-2", &ReportVolumes{Node: "node-2", Volumes: []VolumeReport{kept}})
	given := r.state.Read().VolumesOnNode("node-2")[1]
	given.GivenUp = signing.Hash{1}
	step("", &ApplyPlan{Volumes: []Volume{given}})
}

func TestReportVolumesRefuses(t *testing.T) {
	tests := map[string]struct {
		c    *ReportVolumes
		want error
	}{
		"no member":     {&ReportVolumes{Node: "node-9"}, ErrConflict},
		"no name":       {&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{}}}, ErrInvalid},
		"a path":        {&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "a/b"}}}, ErrInvalid},
		"a long name":   {&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: strings.Repeat("a", 256)}}}, ErrInvalid},
		"a long target": {&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "a", Target: strings.Repeat("/a", 3000)}}}, ErrInvalid},
		"slot -1":       {&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "a", Slot: -1}}}, ErrInvalid},
		"too many":      {&ReportVolumes{Node: "node-1", Volumes: make([]VolumeReport, MaxVolumeReports+1)}, ErrInvalid},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			r := initialized(t)
			if result := r.apply(test.c); !errors.Is(result.Err, test.want) || result.Changed {
				t.Errorf("%v, changed %t", result.Err, result.Changed)
			}
			if got := volumeLines(r); got != "" {
				t.Errorf("half-applied: %s", got)
			}
		})
	}
}
