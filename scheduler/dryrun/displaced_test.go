package dryrun

import (
	"strings"
	"testing"
)

func TestPlanPredictsThatAPreviewYields(t *testing.T) {
	const route = "routes: [{domain: a.test, service: web, port: 80}]\n"
	before := twoEnvironments().with(fleet{
		"deployments/shop/env/staging/jaco.yaml":  "preview: true\n" + route,
		"deployments/shop/env/staging/images.env": "JACO_PREVIEW=1-1\n",
	})
	p := planEnvironments(t, before, fleet{"deployments/shop/env/prod/jaco.yaml": route}, "prod", "staging")
	if len(p.Refused) > 0 || !strings.Contains(strings.Join(p.Warnings, "\n"), "the preview shop@staging stops") {
		t.Errorf("for the preview's domain: refused %+v, warnings %q", p.Refused, p.Warnings)
	}

	withPort := strings.Replace(withData, "volumes: [", "ports: ['9000:80'], volumes: [", 1)
	p = planEnvironments(t, before, fleet{"deployments/shop/compose.yaml": withPort}, "prod", "staging")
	if len(p.Refused) != 1 || p.Refused[0].Unit != "shop--staging" {
		t.Errorf("for a shared port: refused %+v", p.Refused)
	}
}
