package cluster

import (
	"strings"
	"testing"
	"time"
)

// TestReportFencing checks that a fencing promise covers only the node's recorded volumes, survives
// volume reports, and ends when the node is removed.
func TestReportFencing(t *testing.T) {
	s := initialized(t)
	promise := &ReportFencing{Node: "node-2", Volumes: []string{"jaco_shop_data", "jaco_shop_none"}}
	fenced := func() string {
		var all []string
		for _, v := range s.state.Read().Volumes() {
			if v.Fenced {
				all = append(all, VolumeKey(v.Node, v.DockerName))
			}
		}
		return strings.Join(all, " ")
	}
	for _, node := range []string{"node-1", "node-2"} {
		s.must(&ReportVolumes{Node: node, Volumes: []VolumeReport{{DockerName: "jaco_shop_data"}, {DockerName: "jaco_shop_old"}}})
	}
	s.must(promise)
	if got := fenced(); got != "node-2/jaco_shop_data" {
		t.Errorf("promised: %q", got)
	}
	s.must(&ReportVolumes{Node: "node-2", Volumes: []VolumeReport{{DockerName: "jaco_shop_data", Size: 1 << 30}}})
	if got := fenced(); got != "node-2/jaco_shop_data" {
		t.Errorf("another report ends it: %q", got)
	}
	index := s.state.Read().VolumesOnNode("node-2")[0].ModifyIndex
	s.must(promise)
	if got := s.state.Read().VolumesOnNode("node-2")[0].ModifyIndex; got != index {
		t.Errorf("the same promise changes the record from %d to %d", index, got)
	}
	for name, c := range map[string]*ReportFencing{
		"a stranger's": {Node: "node-3"}, "too many": {Node: "node-2", Volumes: make([]string, MaxVolumeReports+1)},
	} {
		if s.apply(c).Err == nil {
			t.Errorf("%s was taken", name)
		}
	}
	s.must(&RemoveNode{Name: "node-2"})
	if got := fenced(); got != "" {
		t.Errorf("a node that is gone still promises %q", got)
	}
}

func TestReportKeepsTheTimeOfARestore(t *testing.T) {
	restored := Volume{Node: "node-1", DockerName: "jaco_shop_data", State: VolumePlanned, VolumeCopy: VolumeCopy{Restored: start}}
	s := initialized(t)
	s.must(&ApplyPlan{Volumes: []Volume{restored}})
	s.must(&ReportVolumes{Node: "node-1", Volumes: []VolumeReport{{DockerName: "jaco_shop_data"}}})
	if v := s.state.Read().VolumesOnNode("node-1")[0]; v.State != VolumePresent || !v.Restored.Equal(start.Truncate(time.Nanosecond)) {
		t.Errorf("once it is made: %+v", v)
	}
}
