package agent

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/agent/engine"
)

func TestFindForeignWriter(t *testing.T) {
	volume := engine.Mount{Volume: "jaco_shop_data", Target: "/data", Writable: true}
	folder := engine.Mount{Source: "/srv/shop", Target: "/files", Writable: true}
	replica := engine.Container{Name: "db", Labels: labelsOf(testCluster, "db", "a"), Mounts: []engine.Mount{volume, folder}}
	replica.Status = engine.StatusRunning
	for name, test := range map[string]struct {
		mount engine.Mount
		want  string // "" for no warning
	}{
		"the volume":          {volume, "volume jaco_shop_data"},
		"the host path":       {folder, "path /srv/shop"},
		"a part of the path":  {engine.Mount{Source: "/srv/shop/pg", Writable: true}, "path /srv/shop/pg"},
		"a parent":            {engine.Mount{Source: "/srv", Writable: true}, ""},
		"a read-only mount":   {engine.Mount{Source: "/srv/shop"}, ""},
		"an unrelated volume": {engine.Mount{Volume: "other", Writable: true}, ""},
	} {
		other := engine.Container{Name: "manual", Mounts: []engine.Mount{test.mount}}
		other.Status = engine.StatusRunning
		got := findForeignWriter(testCluster, nil, []engine.Container{replica, other})
		if (got.Warning == "") != (test.want == "") || !strings.Contains(got.Warning, test.want) || got.Warning != "" && got.Deployment != "shop" {
			t.Errorf("%s: got %+v, want %q", name, got, test.want)
		}
	}
}
