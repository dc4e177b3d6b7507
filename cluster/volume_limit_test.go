package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestCheckVolumeRoom(t *testing.T) {
	s := initialized(t)
	many := func(node string, n int) *ReportVolumes {
		c := &ReportVolumes{Node: node}
		for i := range n {
			c.Volumes = append(c.Volumes, VolumeReport{DockerName: fmt.Sprint("v", i)})
		}
		return c
	}
	large := func(node, engine string) *ReportVolumes {
		return &ReportVolumes{Node: node, Volumes: []VolumeReport{{DockerName: engine, Name: strings.Repeat("x", maxNodeVolumeBytes/2)}}}
	}
	s.must(large("node-1", "first"))
	for name, c := range map[string]struct {
		report *ReportVolumes
		want   error
	}{
		"as many as allowed":       {many("node-1", maxNodeVolumes-1), nil},
		"one more":                 {many("node-1", maxNodeVolumes), ErrInvalid},
		"too many bytes":           {large("node-1", "second"), ErrInvalid},
		"a recorded volume again":  {large("node-1", "first"), nil},
		"the same on another node": {large("node-2", "second"), nil},
	} {
		if err := s.state.Read().CheckVolumeRoom(c.report); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
