package forge

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// TestPreviews takes thirty pull requests through three environments, while a change of production waits and a node is down for a while.
func TestPreviews(t *testing.T) {
	c := stage.NewCluster(t, stage.ClusterConfig{Transport: stage.HTTP, Registry: true, TrustFile: previewsPolicy})
	s := newShop(t, c)
	volumes, production := s.volumes(), s.Started("shop")
	waiting := s.CommitAs(nil, map[string]string{"deployments/shop/env/prod/notes.md": "This change waits.\n"})
	s.Push()

	checkUpdate(s)
	checkBrokenFirstBuild(s)
	var down *rig.Node
	for first := 4; first <= 30; first += 3 {
		for number := first; number < first+3; number++ {
			build := s.build()
			url := s.preview(number)
			s.wantRows(url, build)
			if rows := s.get(url + "/unnamed/rows"); rows != build {
				t.Fatalf("the unnamed volume of pull request %d has the rows %q, want %q", number, rows, build)
			}
		}
		if first == 25 {
			down = s.nodeWithPreview()
			s.Check(down.PowerOff(t.Context()))
		}
		for number := first; number < first+3; number++ {
			s.closePreview(number)
		}
		if first == 25 {
			s.Eventually(settleTime, "the node to be down", func(st *status.Status) (bool, string) {
				return stage.Node(st, down.Name).State == cluster.NodeDown, stage.Summary(st)
			})
		}
	}
	s.Check(down.PowerOn(t.Context()))
	s.Start()
	rig.Eventually(t, 2*settleTime, "the previews to leave nothing behind", func(ctx context.Context) (bool, string) {
		containers, err := s.TryContainers(ctx)
		left := slices.DeleteFunc(containers, func(p stage.Placed) bool { return !isPreview(p.Container) })
		now := s.volumes()
		maps.DeleteFunc(now, func(name string, _ bool) bool { return volumes[name] })
		return err == nil && len(left) == 0 && len(now) == 0, fmt.Sprint(left, now, err)
	})

	s.alice.Run("git tag -s -m Approve approve/shop@prod/notes " + waiting + " && git push -q --tags && jaco status --wait")
	s.alice.Run("git pull -q && jaco audit verify")
	s.wantRows("http://shop.example.com", "1")
	if now := s.Started("shop"); !maps.Equal(now, production) {
		t.Errorf("the previews restarted production: %v became %v", production, now)
	}
}

const previewsPolicy = `version: 1
root: {signers: [alice]}
unsigned_commits: wait
signers:
  alice: {keys: [keys/alice.pub]}
rules:
  - {paths: ["deployments/**"], approvals: 1}
`

// checkUpdate updates pull request 1, which must keep its data.
func checkUpdate(s *shop) {
	first := s.build()
	url := s.preview(1)
	second := s.build()
	if updated := s.preview(1); updated != url {
		s.t.Fatalf("the preview has moved from %s to %s", url, updated)
	}
	s.wantRows(url, first, second)
}

// checkBrokenFirstBuild gives the environment of pull request 1 to a pull request whose build exits. It leaves all environments free.
func checkBrokenFirstBuild(s *shop) {
	url := s.preview(1)
	s.preview(2)
	s.preview(3)
	s.closePreview(1)
	s.build("FAULT=yes")
	if out, code := s.alice.Try(s.script("Preview a pull request", 99)); code == 0 {
		s.t.Fatalf("the wait for a broken preview succeeded:\n%s", out)
	}
	if got := s.get(url + "/data/rows"); !strings.HasPrefix(got, "50") {
		s.t.Fatalf("the broken preview responds with %q", got)
	}
	s.alice.Run("jaco status shop@staging --wait")
	for _, number := range []int{2, 3, 99} {
		s.closePreview(number)
	}
}

const deploymentLabel = "sh.jaco.deployment"

func isProduction(c rig.Container) bool { return c.Labels[deploymentLabel] == "shop" }

// isPreview reports whether a container belongs to a preview, whichever names the guide gives to the previews.
func isPreview(c rig.Container) bool {
	environment, found := strings.CutPrefix(c.Labels[deploymentLabel], "shop--")
	return found && environment != "staging"
}

// nodeWithPreview returns a node that runs a preview, and neither production nor the shell.
func (s *shop) nodeWithPreview() *rig.Node {
	for _, m := range s.Members()[1:] {
		containers := m.Containers()
		if slices.ContainsFunc(containers, isPreview) && !slices.ContainsFunc(containers, isProduction) {
			return m.Node
		}
	}
	s.t.Fatalf("no node can be powered off:\n%s", s.Snapshot(5))
	return nil
}

// volumes returns the volumes of all nodes as NODE/NAME.
func (s *shop) volumes() map[string]bool {
	all := map[string]bool{}
	for _, m := range s.Members() {
		var list struct{ Volumes []struct{ Name string } }
		s.Check(m.Node.Engine.Do(s.t.Context(), "GET", "/volumes", nil, &list))
		for _, v := range list.Volumes {
			all[m.Name()+"/"+v.Name] = true
		}
	}
	return all
}
