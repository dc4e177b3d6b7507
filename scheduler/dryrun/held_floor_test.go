package dryrun_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// TestFloorDoesNotMakeAServiceNew removes a service with a volume, and later pushes a security fix for another service with that image.
func TestFloorDoesNotMakeAServiceNew(t *testing.T) {
	const compose = "deployments/shop/compose.yaml"
	for service, isHeld := range map[string]bool{"web": false, "new": true} {
		t.Run(service, func(t *testing.T) {
			f := newRenameFleet(t)
			f.write(compose, "services: {web: {image: 'shop:1'}, search: {image: 'shop:1', volumes: ['index:/index']}}\nvolumes: {index: {}}\n")
			f.submit("shop")
			f.write(compose, "services: {web: {image: 'shop:1'}}\n")
			f.submit("shop")

			f.write(compose, "services: {"+service+": {image: 'shop:2'}}\n")
			fix := rig.Must[string](t)(f.repo.Commit(t.Context(), rig.CommitOptions{Message: "Fix\n\nRollback-Floor: true", Key: f.alice}))
			f.head = rig.Must[signing.Hash](t)(signing.ParseHash(fix))
			f.tag("shop")
			f.claim(f.head)
			f.settle()
			if a := f.verifier.View().Deployments["shop"]; a.Revision != f.head || a.Previous.NoReturn == "" {
				t.Fatal("the commit has set no floor")
			}
			if reason := f.reason("shop"); strings.Contains(reason, "jaco_shop_index") != isHeld {
				t.Errorf("the reason is %q, want a hold: %t", reason, isHeld)
			}
		})
	}
}
