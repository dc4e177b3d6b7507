package verified

import (
	"testing"

	"github.com/jaco-sh/jaco/desired"
)

func TestExecSpecKeepsOneWriter(t *testing.T) {
	d := &desired.Deployment{Volumes: []desired.Volume{{Name: "data"}, {Name: "uploads", Shared: true}}}
	all := []desired.Mount{
		{Kind: desired.VolumeMount, Volume: "data", Target: "/data"},
		{Kind: desired.VolumeMount, Volume: "uploads", Target: "/uploads"},
		{Kind: desired.BindMount, Source: "/srv", Target: "/srv"},
	}
	for _, tt := range []struct {
		what     string
		service  desired.Service
		mounts   []desired.Mount
		writable string
	}{
		{"a running service", desired.Service{Replicas: 1}, all, "/uploads"},
		{"a global service", desired.Service{Mode: desired.Global}, all, "/uploads"},
		{"no replicas", desired.Service{}, all, "/data/uploads/srv"},
		{"a job", desired.Service{Replicas: 1, Job: true}, all, "/data/uploads/srv"},
		{"replicas that overlap", desired.Service{Replicas: 1}, all[2:], "/srv"},
	} {
		tt.service.Container.Mounts = tt.mounts
		writable := ""
		for _, m := range ExecSpec(d, &tt.service).Container.Mounts {
			if !m.ReadOnly {
				writable += m.Target
			}
		}
		if writable != tt.writable || all[0].ReadOnly {
			t.Errorf("%s: the command can write to %q, want %q; the service's own mount: %+v", tt.what, writable, tt.writable, all[0])
		}
	}
}
