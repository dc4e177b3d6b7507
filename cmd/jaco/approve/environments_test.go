package approve

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/review"
)

func TestEnvironmentsAreShownTogether(t *testing.T) {
	section := func(environment, value string, dangers ...string) reviewSection {
		own := "deployments/shop/env/" + environment
		return reviewSection{kind: "Change of", Review: &review.Review{
			Name:    "shop@" + environment,
			Dangers: dangers,
			Summary: []string{own + "/a.sops.env: added KEY"},
			Files: []review.File{
				{Path: "deployments/shop/compose.yaml", ShortDiff: "+shared\n"},
				{Path: own + "/.env", ShortDiff: "+MODE=" + value + "\n"},
				{Path: own + "/a.sops.env", ShortDiff: "+KEY=(encrypted)\n+recipient=" + environment + "\n"},
			},
		}}
	}
	var out strings.Builder
	s := reviewSession{out: &out}
	s.show(reviewGroup{sections: []reviewSection{
		section("prod", "live", "loses data", "opens a port"),
		section("amber", "test", "opens a port"),
		section("blue", "test", "opens a port"),
	}}, "")
	const want = `Change of shop@prod, shop@amber, shop@blue
File deployments/shop/compose.yaml
+shared
File deployments/shop/env/prod/.env
+MODE=live
File deployments/shop/env/*/a.sops.env
+KEY=(encrypted)
+recipient=‹environment›
File deployments/shop/env/*/.env in amber, blue
+MODE=test
Effect:
  deployments/shop/env/*/a.sops.env: added KEY

! shop@prod, shop@amber, shop@blue: opens a port
! shop@prod: loses data
`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}
