package verifier

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestSharedFilesIgnoreTheEnvironments(t *testing.T) {
	b := newBench(t)
	digest := func(files map[string]string) signing.Hash {
		commit := b.commit(b.alice, files)
		b.claim(commit, nil)
		objects := b.config.Objects
		return sharedFiles(objects, rig.Must[signing.Hash](t)(signing.ContentAt(objects, commit, "shop", "")))
	}
	first := digest(map[string]string{"deployments/shop/compose.yaml": "services: {web: {image: a}}\n"})
	own := digest(map[string]string{"deployments/shop/env/prod/notes": "a"})
	shared := digest(map[string]string{"deployments/shop/notes": "a"})
	if own != first || shared == first {
		t.Errorf("the digests are %s, then %s after a change in env/, and %s after another change", first, own, shared)
	}
}

func TestViewListsDowngradesThatNeedTheTeam(t *testing.T) {
	b := newBench(t)
	files := map[string]string{}
	for _, name := range []string{"shop", "blog"} { // only shop needs two approvals
		files["deployments/"+name+"/compose.yaml"] = "services: {web: {image: web, volumes: ['uploads:/uploads']}}\n" +
			"volumes: {uploads: {}}\n"
		files["deployments/"+name+"/jaco.yaml"] = "routes: [{domain: " + name + ".example.com, service: web, port: 80}]\n"
	}
	b.claim(b.commit(b.alice, files), nil)
	b.claim(b.commit(b.alice, map[string]string{"trust.yaml": team, "keys/bob.pub": b.mallory.Public}), nil)
	if got := b.View().EmergenciesNeedTeam; !slices.Equal(got, []string{"shop"}) {
		t.Errorf("without the field, the list is %v", got)
	}
	if reason := b.View().Deployments["shop"].Outdated.Reason; !strings.Contains(reason, "cannot be rolled back") {
		t.Errorf("after a stricter rule, the reason is: %s", reason)
	}

	decided := strings.Replace(team, "version: 2", "version: 3", 1) + "emergency_approvals: 2\n"
	change := b.commit(b.alice, map[string]string{"trust.yaml": decided})
	b.tag(b.mallory, "approve/trust/1", change)
	b.claim(change, nil)
	if got := b.View().EmergenciesNeedTeam; len(got) > 0 {
		t.Errorf("with the field, the list is %v", got)
	}
}
