package main

import "testing"

func TestReviewAndPlanNameTheFileThatCancelsAnEdit(t *testing.T) {
	p := newPullRequest(t, map[string]string{"deployments/shop/.env": "SITE=new\n"})
	const warning = "deployments/shop/.env:1: SITE: this change has no effect, because deployments/shop/env/prod/.env:1 overrides it"
	wantParts(t, p.jaco(t, "", "audit review shop@prod --head HEAD"), warning, "!env/staging")
	wantParts(t, p.jaco(t, "", "status plan --offline --base origin/main"), warning)
}

func TestNewOverrideCancelsNoEdit(t *testing.T) {
	p := newPullRequest(t, map[string]string{"deployments/shop/env/prod/docs/extra.yaml": "services: {}\n"})
	wantParts(t, p.jaco(t, "", "audit review --head HEAD"), "Change of shop@prod", "!has no effect")
}
