package cluster

import (
	"errors"
	"testing"
)

// TestReportCopy checks that a report is accepted only for the current attempt, and CopyWhole only
// after the writers have stopped.
func TestReportCopy(t *testing.T) {
	s := initialized(t)
	put := func(step CopyStep, generation uint64) {
		t.Helper()
		s.must(&ApplyPlan{Volumes: []Volume{{
			Node: "node-1", DockerName: "jaco_shop_data", State: VolumeCopying, VolumeCopy: VolumeCopy{Generation: generation, Source: "node-2", Step: step},
		}}})
	}
	report := func(generation uint64, step CopyStep) error {
		return s.apply(&ReportCopy{Node: "node-1", DockerName: "jaco_shop_data", Generation: generation, Step: step, Copied: 5, Size: 10}).Err
	}
	if err := report(1, CopyRuns); !errors.Is(err, ErrConflict) {
		t.Errorf("of no copy: %v", err)
	}
	put(CopyRuns, 1)
	for name, c := range map[string]struct {
		generation uint64
		step       CopyStep
		want       error
	}{
		"under way":           {1, CopyRuns, nil},
		"close":               {1, CopyReady, nil},
		"whole too early":     {1, CopyWhole, ErrConflict},
		"what a leader says":  {1, CopyLast, ErrInvalid},
		"of another attempt":  {2, CopyReady, ErrConflict},
		"of an earlier one":   {0, CopyReady, ErrConflict},
		"a step of its own":   {1, "done", ErrInvalid},
		"nothing but its own": {1, CopyRuns, nil},
	} {
		if err := report(c.generation, c.step); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	put(CopyLast, 2)
	if err := report(1, CopyWhole); !errors.Is(err, ErrConflict) {
		t.Errorf("whole, for an attempt that was called off: %v", err)
	}
	if err := report(2, CopyWhole); err != nil {
		t.Error(err)
	}
	if v := s.state.Read().VolumesOnNode("node-1")[0]; v.Step != CopyWhole || v.Copied != 5 || v.Size != 10 || v.SteppedAt.IsZero() {
		t.Errorf("got %+v", v)
	}
}

// TestCopiesAreToldOf checks that a volume report cannot turn an incomplete or superseded copy into
// the live copy.
func TestCopiesAreToldOf(t *testing.T) {
	s := initialized(t)
	tell := func(volumes ...VolumeReport) {
		t.Helper()
		s.must(&ReportVolumes{Node: "node-1", Volumes: volumes, Complete: true})
	}
	state := func() (v Volume) {
		for _, v = range s.state.Read().VolumesOnNode("node-1") {
			return v
		}
		return v
	}
	tell(VolumeReport{DockerName: "data", Generation: 3, Partial: true})
	if v := state(); v.State != VolumeCopying || v.Generation != 3 || v.PinsService() || v.IsFollowing() {
		t.Errorf("a copy that is not whole: %+v", v)
	}
	tell(VolumeReport{DockerName: "data"})
	if v := state(); v.State != VolumeCopying {
		t.Errorf("told of again: %+v", v)
	}
	tell()
	if v := state(); v != (Volume{}) {
		t.Errorf("removed by hand: %+v", v)
	}
	s.must(&ApplyPlan{Volumes: []Volume{{Node: "node-1", DockerName: "data", State: VolumeCopying, VolumeCopy: VolumeCopy{Generation: 4, Source: "node-2"}}}})
	tell() // the node has not created the copy yet
	if v := state(); !v.IsFollowing() {
		t.Errorf("not made yet: %+v", v)
	}
	s.must(&ApplyPlan{Volumes: []Volume{{Node: "node-1", DockerName: "data", State: VolumeSuperseded, VolumeCopy: VolumeCopy{Generation: 4}}}})
	tell(VolumeReport{DockerName: "data", Size: 7})
	if v := state(); v.State != VolumeSuperseded || v.PinsService() {
		t.Errorf("an old copy: %+v", v)
	}
}
