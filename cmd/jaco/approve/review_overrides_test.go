package approve_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestReviewAndPlanNameTheFileThatCancelsAnEdit(t *testing.T) {
	p := clitest.NewPullRequest(t, map[string]string{"deployments/shop/.env": "SITE=new\n"})
	const warning = "deployments/shop/.env:1: SITE: this change has no effect, because deployments/shop/env/prod/.env:1 overrides it"
	wantParts(t, p.Jaco(t, "", "audit review shop@prod --head HEAD"), warning, "!env/staging")
	wantParts(t, p.Jaco(t, "", "status plan --offline --base origin/main"), warning)
}

func TestNewOverrideCancelsNoEdit(t *testing.T) {
	p := clitest.NewPullRequest(t, map[string]string{"deployments/shop/env/prod/docs/extra.yaml": "services: {}\n"})
	wantParts(t, p.Jaco(t, "", "audit review --head HEAD"), "Change of shop@prod", "!has no effect")
}

func TestOnlyProductionIsWarnedAboutItsReplacedVolume(t *testing.T) {
	p := clitest.NewPullRequest(t, map[string]string{"deployments/shop/notes.txt": "first\n"})
	policy := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(p.Dir, "trust.yaml"))))
	p.Commit(t, p.Alice, map[string]string{
		"trust.yaml": strings.Replace(policy, "version: 1", "version: 2", 1) + "clusters: {main: {id: 0123456789abcdef, environments: [prod, staging]}}\n",
	})
	check(t, p.Push(t.Context(), "HEAD:refs/heads/main"))
	files := map[string]string{
		"deployments/shop/compose.yaml": "services: {api: {image: shop:1.4, volumes: ['data:/data']}}\nvolumes: {data: {x-jaco-backup: {schedule: '0 3 * * *'}}}\n",
	}
	for _, environment := range []string{"prod", "staging"} {
		files["deployments/shop/env/"+environment+"/jaco.yaml"] = "files: [compose.yaml, override.yaml]\n"
		files["deployments/shop/env/"+environment+"/override.yaml"] = "volumes: {data: !override {}}\n"
	}
	p.Commit(t, nil, files)
	wantParts(t, p.Jaco(t, "", "audit review shop@prod --head HEAD"), "has no effect")
	wantParts(t, p.Jaco(t, "", "audit review shop@staging --head HEAD"), "Change of shop@staging", "!has no effect")
}
