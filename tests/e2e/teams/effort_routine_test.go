package teams

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/stage"
)

const (
	promoteStaging = "jaco audit review shop@prod --promote-from staging --sign"
	secondPassword = "second-password"
)

// secretFile returns the path of one of the shop's secrets in an environment.
func secretFile(environment, name string) string {
	return fmt.Sprintf("deployments/shop/env/%s/%s.sops.txt", environment, name)
}

func releaseBuild(tr *trial) {
	tr.alice.enter(promoteStaging)
	tr.checkSites() // one approval releases nothing
	tr.approve()
	tr.expectVersion(productionDomain, "2")
}

func rollBackAndReleaseFix(tr *trial) {
	tr.carol.enter("jaco audit review shop@prod --rollback --hold --sign")
	tr.expectVersion(productionDomain, "1")
	tr.checkSites()

	tr.deployBuild("shop@staging", "3")
	tr.expectVersion(stagingDomain, "3")
	tr.carol.enter(promoteStaging)
	tr.approve()
	tr.expectVersion(productionDomain, "3")
}

// rollBackAndResume ends the hold after the bot has pushed a fix.
func rollBackAndResume(tr *trial) {
	tr.alice.enter("jaco audit review shop --rollback --hold --sign")
	tr.expectVersion(productionDomain, "1")
	tr.checkSites()

	tr.runPipeline("release-bot", "3", `jaco bootstrap images --repo "$FLEET" --set "shop/WEB_TAG=$TAG" --order "$ORDER"`)
	tr.alice.enter("jaco audit review shop --retry --sign")
	tr.expectVersion(productionDomain, "3")
}

// editMessage changes the shop's message in a clone, and records that each of its environments must serve it.
func (tr *trial) editMessage(author *computer) {
	author.edit(stage.Path("shop"), `MESSAGE: hello`, "MESSAGE: welcome")
	for domain, site := range tr.sites {
		if domain != blogDomain {
			tr.sites[domain] = release{message: "welcome", version: site.version}
		}
	}
}

// changeByPullRequest uses a branch although main is not protected, which takes two git commands.
func changeByPullRequest(tr *trial) {
	tr.dave.enter("git pull -q && git switch -c welcome")
	tr.editMessage(tr.dave)
	out := tr.dave.enter(signEdits + " -m 'Welcome the customers'")
	tr.bob.enter(tr.find(out, `runs: (jaco audit review --head .*)`))
	tr.onOrigin(
		"update-ref refs/heads/main " + tr.onOrigin("commit-tree -p main -m Squashed 'welcome^{tree}'"),
	) // the forge's button
	tr.dave.enter("jaco status --wait")
	tr.dave.enter("git switch main && git pull -q")
}

func changeDirectly(tr *trial) {
	tr.editMessage(tr.alice)
	tr.alice.enter(signEdits)
}

// find returns the first group of a regular expression in a command's output.
func (tr *trial) find(out, pattern string) string {
	tr.T.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(out)
	if match == nil {
		tr.t().Fatalf("nothing matches %q in:\n%s", pattern, out)
	}
	return match[1]
}

// declareKey gives the service web the secret api_key, which has no file yet.
func (c *computer) declareKey() {
	c.edit(stage.Path("shop"), `\[db_password\] # of web`, "[db_password, api_key]")
	c.edit(stage.Path("shop"), `(?m)^secrets:\n`, "${0}  api_key: {file: api_key.sops.txt}\n")
}

func addKeyToEnvironments(tr *trial) {
	tr.dave.declareKey()
	tr.dave.enter(signEdits,
		secretAnswer{"prod/api_key", "live-1"},
		secretAnswer{"staging/api_key", "test-1"},
		secretAnswer{"@previews/api_key", "preview-1"})
	tr.approve()
	tr.checkSecret(shopProduction, "api_key", "live-1")
	tr.checkSecret(shopStaging, "api_key", "test-1")
	tr.checkReaders(secretFile("coral", "api_key"), "preview-1", tr.alice, tr.bob, tr.carol, tr.dave)
}

func addKey(tr *trial) {
	tr.alice.declareKey()
	tr.alice.enter(signEdits, secretAnswer{"shop/api_key", "live-1"})
	tr.checkSecret(shopProduction, "api_key", "live-1")
}

// changeProductionKey runs in alice's clone, which does not have the secret's file yet.
func changeProductionKey(tr *trial) {
	checkUntouched := tr.watchContainers(shopStaging)
	tr.alice.enter("jaco bootstrap secret "+secretFile("prod", "api_key")+" --sign", secretAnswer{"hidden", "live-2"})
	tr.approve()
	tr.checkSecret(shopProduction, "api_key", "live-2")
	checkUntouched()
}

func changeKey(tr *trial) {
	tr.alice.enter("jaco bootstrap secret deployments/shop/api_key.sops.txt --sign", secretAnswer{"hidden", "live-2"})
	tr.checkSecret(shopProduction, "api_key", "live-2")
}

// alterRole lets alice find a database's container, and change the password in it.
func (tr *trial) alterRole(deployment, password string) {
	container := tr.find(tr.alice.enter("jaco status "+deployment+"/db"), `docker exec -it (\w+)`)
	tr.alice.enter(
		fmt.Sprintf(
			`ssh root@node-1 "docker exec %s psql -U postgres -c \"alter role app password '%s'\""`,
			container,
			password,
		),
	)
}

func changeDatabasePassword(tr *trial) {
	tr.alterRole("shop@prod", secondPassword)
	tr.alice.enter(
		"jaco bootstrap secret "+secretFile("prod", "db_password")+" --sign",
		secretAnswer{"hidden", secondPassword},
	)
	tr.approve()
	tr.checkLogin(shopProduction, firstPassword)
}

// removeBob also replaces every value that bob could read. No preview is open, so the previews have no databases.
func removeBob(tr *trial) {
	oldStagingPassword := tr.mountedSecret(shopStaging, "db_password")
	tr.alterRole("shop@prod", "third-password")
	tr.alterRole("shop@staging", "staging-password")
	tr.alice.enter("jaco bootstrap signer remove bob --sign",
		secretAnswer{"prod/api_key", "live-3"},
		secretAnswer{"prod/db_password", "third-password"},
		secretAnswer{"staging/api_key", "test-2"},
		secretAnswer{"staging/db_password", "staging-password"},
		secretAnswer{"@previews/api_key", "preview-2"},
		secretAnswer{"@previews/db_password", "preview-password"})
	tr.carol.enter(signWaiting)

	tr.checkSecret(shopProduction, "api_key", "live-3")
	tr.checkSecret(shopStaging, "api_key", "test-2")
	tr.checkLogin(shopProduction, secondPassword)
	tr.checkLogin(shopStaging, oldStagingPassword)
	tr.checkReaders(secretFile("coral", "api_key"), "preview-2", tr.alice, tr.carol, tr.dave)
	for file := range strings.FieldsSeq(tr.onOrigin("ls-tree -r --name-only main | grep 'sops.txt$'")) {
		tr.checkReaders(file, "", tr.bob)
	}
	if out, err := tr.bob.runUncounted("jaco status"); err == nil {
		tr.t().Errorf("bob's token still works:\n%s", out)
	}
}
