package rollouts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestWaitOutcomes checks that --wait succeeds for a deployment without replicas, and reports the
// outcome of requested runs.
func TestWaitOutcomes(t *testing.T) {
	stage.Full(t)
	s := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Images: []rig.Image{stage.NewPeerImage(t)}})

	compose := fmt.Sprintf(`services:
  web: {image: %[1]s, pull_policy: never, deploy: {replicas: 0}}
`, stage.PeerImage)
	s.Deploy(map[string]string{stage.Path("shop"): compose})
	commit := s.Deploy(map[string]string{stage.Path("shop"): compose + fmt.Sprintf(`jobs:
  good: {image: %[1]s, pull_policy: never, entrypoint: [/peer, -resolve, localhost], triggers: {manual: true}}
  bad: {image: %[1]s, pull_policy: never, entrypoint: [/peer, -probe, "http://127.0.0.1:1/"], triggers: {manual: true}}
`, stage.PeerImage)})
	request := func(tag string, key *rig.Key) {
		t.Helper()
		rig.Must[string](t)(s.Repo.Tag(t.Context(), tag, commit, rig.CommitOptions{Message: "Run it", Key: key}))
		s.Check(s.Repo.Push(t.Context(), "refs/tags/"+tag))
	}
	wantFailure := func(text string) {
		t.Helper()
		if out := s.Any().JacoFails(3, "status", "--wait", "--timeout", "90s"); !strings.Contains(out, text) {
			t.Errorf("--wait does not report %q:\n%s", text, out)
		}
	}

	request("run/shop/good/unsigned", nil)
	s.Converge()
	request("run/shop/good/2", s.Alice)
	s.Converge()
	if runs := s.Any().Status().Jobs[1].Runs; len(runs) != 1 || runs[0].Phase != cluster.Complete {
		t.Errorf("--wait returned before the run was complete: %+v", runs)
	}
	request("run/shop/bad/1", s.Alice)
	wantFailure("tag run/shop/bad/1: the run failed")
	s.Deploy(map[string]string{"README.md": "A later commit clears the failure.\n"})
}
