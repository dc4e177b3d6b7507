package images

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestBotUsesThePolicyInForce pushes valid policies that no root signer has approved.
func TestBotUsesThePolicyInForce(t *testing.T) {
	const shop = "services:\n  web:\n    image: registry.example/shop:${TAG}\n    x-jaco-update: {tag: set}\n"
	digest := "@sha256:" + strings.Repeat("a", 64)
	f := newFleet(t)
	f.push(f.alice, map[string]string{"deployments/shop/compose.yaml": shop, "deployments/shop/images.env": "TAG=1\n"})
	policy := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(f.clone.Dir, "trust.yaml"))))
	policy = strings.Replace(policy, "version: 1", "version: 2", 1) + "environments: [staging]\n"
	f.push(f.bot, map[string]string{"trust.yaml": policy})
	f.push(f.bot, map[string]string{"deployments/shop/env/staging/images.env": "TAG=1\n"})

	// The environment exists only in the unapproved policy, so shop needs no environment's name.
	report, err := f.updater(nil).Set(t.Context(), []Assignment{{Target{Folder: "shop"}, "TAG", "2" + digest}}, 2)
	if err != nil || len(report.Commits) != 1 || report.Doubt != "" {
		t.Fatalf("Set of shop returns %+v, %v", report, err)
	}
	// The approvals of that policy may have been deleted, so the bot accepts its names too, with a warning.
	report, err = f.updater(nil).Set(t.Context(), []Assignment{{Target{"shop", "staging"}, "TAG", "3" + digest}}, 3)
	if err != nil || len(report.Commits) != 1 || !strings.Contains(report.Doubt, "may still use version 1") {
		t.Fatalf("Set of shop@staging returns %+v, %v", report, err)
	}
}
