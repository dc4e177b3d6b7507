package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

func TestReturningNodeNamesHiddenWrites(t *testing.T) {
	backup := time.Date(2026, 3, 1, 3, 15, 0, 0, time.UTC)
	volume := func(node, engine string, used time.Duration) status.Volume {
		return status.Volume{Node: node, Engine: engine, Deployment: "shop", Name: "data", UsedAt: new(backup.Add(used))}
	}
	live := volume("n2", "jaco_shop_data.2", 2*time.Hour)
	live.Live, live.Origin, live.AsOf = true, cluster.OriginBackup, &backup
	in := &input{status: &status.Status{Volumes: []status.Volume{
		volume("n1", "jaco_shop_data", -time.Hour), volume("n1", "jaco_shop_data.1", time.Hour), live,
	}}}
	for node, want := range map[string]int{"n1": 1, "n2": 0} {
		text := livenessFact(in, &cluster.Node{Name: node, State: cluster.NodeReady}).notice.Text
		named := strings.Count(text, "Its volume jaco_shop_data.1 may have writes since 2026-03-01 03:15:00 UTC")
		if named != want || strings.Count(text, "\n") != want {
			t.Errorf("the message about %s is %q, want %d volumes", node, text, want)
		}
	}
}
