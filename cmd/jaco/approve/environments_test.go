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
				{Path: "deployments/shop/compose.yaml", Diff: "+shared\n"},
				{Path: own + "/.env", Diff: "+MODE=" + value + "\n"},
				{Path: own + "/a.sops.env", ShortDiff: "+KEY=(encrypted)\n+recipient=" + environment + "\n"},
			},
		}}
	}
	var out strings.Builder
	renderReview(&out, section("prod", "live", "loses data", "opens a port"), section("a", "test", "opens a port"), section("b", "test", "opens a port"))
	const want = `Change of shop@prod, shop@a, shop@b

Dangerous changes:
  opens a port
  In prod:
    loses data

Effect:
  deployments/shop/env/*/a.sops.env: added KEY

File deployments/shop/compose.yaml
+shared

File deployments/shop/env/prod/.env in prod
+MODE=live

File deployments/shop/env/prod/a.sops.env in prod
+KEY=(encrypted)
+recipient=prod

File deployments/shop/env/*/.env in a, b
+MODE=test

File deployments/shop/env/a/a.sops.env in a (like deployments/shop/env/prod/a.sops.env, apart from these lines)
+recipient=a

File deployments/shop/env/b/a.sops.env in b (like deployments/shop/env/prod/a.sops.env, apart from these lines)
+recipient=b

`
	if out.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", &out, want)
	}
}
