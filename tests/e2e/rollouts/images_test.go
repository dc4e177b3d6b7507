package rollouts

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	yaml "go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// jacoImage is an image that contains the jaco CLI, as described in docs/deploy/image-updates.md.
const jacoImage = "tools/jaco:1"

// TestNewerImages runs a job in the cluster that finds a newer image and commits the update with
// its own signing key. The cluster must then deploy that image.
func TestNewerImages(t *testing.T) {
	stage.Full(t)
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, Transport: stage.HTTP, Registry: true, Images: []rig.Image{{
		Ref: jacoImage, Binary: rig.Must[string](t)(rig.Bin("jaco")), Files: map[string]string{"/tmp/.keep": ""},
	}}})
	bot := c.NewKey("images-bot")
	c.Commit(map[string]string{
		"trust.yaml": strings.Replace(strings.Replace(stage.TrustFile, "version: 1", "version: 2", 1), "rules:",
			"  images-bot: {class: bot, keys: [keys/bot.pub]}\nrules:", 1) + "  - {paths: [\"deployments/*/images.env\"], signers: [images-bot, alice], approvals: 1}\n",
		"keys/bot.pub": bot.Public,
	})
	c.Push()
	web := c.Registry.Name(stage.Image)
	c.Deploy(map[string]string{stage.Path("shop"): fmt.Sprintf(
		"services:\n  web:\n    image: \"%s:${WEB_TAG:-1}\"\n    x-jaco-update: {tag: \"semver:<3\"}\n    deploy: {update_config: {monitor: 1s}}\n", web)})
	recipient := strings.TrimSpace(c.Any().Jaco("status", "recipient", "images"))
	secret := func(text string) string { return stage.SecretFile(t, recipient, map[string]string{"data": text}) }
	c.Deploy(map[string]string{
		stage.Path("images"): fmt.Sprintf(`jobs:
  update:
    image: %s
    pull_policy: never
    command: [bootstrap, images, --repo, %q, --token-file, /run/secrets/token, --signing-key, /run/secrets/bot]
    secrets: [bot, token]
    triggers: {schedule: ["* * * * *"]}
secrets:
  bot: {file: bot.sops.txt}
  token: {file: token.sops.txt}
`, jacoImage, c.RepositoryURL()),
		"deployments/images/bot.sops.txt":   secret(string(rig.Must[[]byte](t)(os.ReadFile(bot.Private)))),
		"deployments/images/token.sops.txt": secret(string(c.Credential())),
	})
	want := web + ":2" + strings.TrimPrefix(c.Digests["2"], web)
	c.Eventually(3*time.Minute, "the newer image to run", func(st *status.Status) (bool, string) {
		service := stage.FindService(st, "shop", "web")
		return service != nil && service.Image == want && stage.Whole(stage.Deployment(st, "shop")), fmt.Sprintf("%+v\n%+v", service, st.Jobs)
	})
	wantUpdate := func(t *testing.T) {
		t.Helper()
		rig.Must[string](t)(c.Repo.Git(t.Context(), "pull", "-q", "--ff-only", "origin", "main"))
		if got, want := rig.Must[string](t)(c.Repo.Git(t.Context(), "log", "-1", "--format=%s")), "shop: update "+web+" to 2"; got != want {
			t.Errorf("the last commit is %q, want %q", got, want)
		}
	}
	wantUpdate(t)
	t.Log("\n" + c.Any().Jaco("status") + c.Any().Jaco("status", "jobs"))

	// Remove the cluster's update job, and test the documented CI jobs instead. Each starts from a
	// commit that restores the old tag.
	c.Check(c.Repo.Remove("deployments/images"))
	for name, script := range forgeJobs(t) {
		t.Run(name, func(t *testing.T) {
			c.In(t)
			c.Commit(map[string]string{"deployments/shop/images.env": "WEB_TAG=1\n"})
			c.Push()
			cmd := c.Rig.LAN.NetNS.Command(t.Context(), "sh", "-e", "-c", script)
			cmd.Dir = t.TempDir()
			cmd.Env = []string{
				"PATH=" + os.Getenv(rig.BinEnv) + ":" + os.Getenv("PATH"), "HOME=" + cmd.Dir,
				"FLEET=" + c.RepositoryURL(), "JACO_GIT_TOKEN=" + string(c.Credential()),
			}
			if name == "github" { // GitHub passes secrets as values, not as files
				cmd.Env = append(cmd.Env, "JACO_SIGNING_KEY="+string(rig.Must[[]byte](t)(os.ReadFile(bot.Private))))
			} else {
				cmd.Env = append(cmd.Env, "BOT_KEY="+bot.Private)
			}
			out, err := cmd.CombinedOutput()
			t.Logf("\n%s", out)
			c.Check(err)
			wantUpdate(t)
		})
	}
}

// forgeJobs returns the scripts of the scheduled CI jobs in docs/deploy/image-updates.md, by forge.
func forgeJobs(t *testing.T) map[string]string {
	t.Helper()
	root := rig.Must[string](t)(rig.ModuleRoot())
	text := string(rig.Must[[]byte](t)(os.ReadFile(filepath.Join(root, "docs", "deploy", "image-updates.md"))))
	block := func(file string, into any) {
		_, after, found := strings.Cut(text, "```yaml\n# "+file+"\n")
		before, _, closed := strings.Cut(after, "```")
		if !found || !closed {
			t.Fatalf("docs/deploy/image-updates.md has no %s", file)
		}
		if err := yaml.Unmarshal([]byte(before), into); err != nil {
			t.Fatal(err)
		}
	}
	var github struct {
		Jobs struct {
			Images struct{ Steps []struct{ Run string } }
		}
	}
	var gitlab struct{ Images struct{ Script []string } }
	block(".github/workflows/images.yaml", &github)
	block(".gitlab-ci.yml", &gitlab)
	return map[string]string{"github": github.Jobs.Images.Steps[0].Run, "gitlab": strings.Join(gitlab.Images.Script, "\n")}
}
