package teams

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// The two commands that a team uses most.
const (
	signEdits   = "jaco audit review . --sign"
	signWaiting = "jaco audit review --sign"
)

const (
	blogDomain    = "blog.example.com"
	firstPassword = "first-password"
	databaseRef   = "jaco-stage/postgres:1"
)

// The internal names of the shop's deployments. Production keeps the name that it had before the other environments.
const (
	shopProduction = "shop"
	shopStaging    = "shop--staging"
)

// createRole makes a new database require the secret's password for the role app, as the official image does.
const createRole = `DO $$ BEGIN EXECUTE format('CREATE ROLE app LOGIN PASSWORD %L', pg_read_file('/run/secrets/db_password')); END $$;
COPY (VALUES ('host all postgres 127.0.0.1/32 trust'), ('host all app all md5')) TO '/data/pgdata.new/pg_hba.conf';
`

func databaseImage(t *testing.T) rig.Image {
	image := rig.Must[rig.Image](t)(stage.Postgres(t.Context(), databaseRef))
	image.Env["PGHOST"] = "127.0.0.1"
	image.Files["/docker-entrypoint-initdb.d/role.sql"] = createRole
	return image
}

// shopCompose takes the images of the services web and db.
const shopCompose = `services:
  web:
    image: "%s:${WEB_TAG:-1}"
    x-jaco-update: {tag: set}
    environment:
      MESSAGE: hello
    secrets: [db_password] # of web
    deploy: {update_config: {monitor: 1s}}
  db:
    image: %s
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: ["data:/data"]
    x-jaco-healthcheck: {port: 5432, interval: 1s, start_period: 5m}
    deploy: {update_config: {monitor: 1s}}
volumes:
  data: {}
secrets:
  db_password: {file: db_password.sops.txt}
`

// blogCompose takes the image.
const blogCompose = `services:
  web:
    image: %s:1
    environment:
      MESSAGE: blog
    deploy: {update_config: {monitor: 1s}}
`

// webRoute takes the domain.
const webRoute = "routes:\n  - {domain: %s, service: web, port: 8080, tls: off}\n"

// backupSettings takes the target's directory and a recovery key.
const backupSettings = `backup:
  targets:
    nas: {local: true, path: %s}
  cluster: {schedule: "0 0 29 2 *"}
  recovery_keys: [%q]
`

const volumeBackup = `  data:
    x-jaco-backup:
      schedule: "0 0 29 2 *"
      dump: {command: [pg_dump, -Fc, -U, postgres, postgres]}
      verify:
        restore: [pg_restore, --clean, --if-exists, -U, postgres, -d, postgres]`

func (tr *trial) fleetURL() string { return tr.host.URL("fleet.git") }

func (tr *trial) createContext(tokenFile string) string {
	return "jaco bootstrap context create prod --server " + tr.Member(0).Server() + " --token-file " + tokenFile
}

// sendFile copies a file to another computer's home, as a chat message would.
func (c *computer) sendFile(name string, to *computer, newName string) {
	c.trial.T.Helper()
	data := rig.Must[[]byte](c.trial.T)(os.ReadFile(filepath.Join(c.home, name)))
	c.trial.writeFiles(to.home, 0o600, map[string]string{newName: string(data)})
}

// approve lets bob give the second approval, if there is a team.
func (tr *trial) approve() {
	tr.T.Helper()
	if tr.bob != nil {
		tr.bob.enter(signWaiting)
	}
}

func createAndConnect(tr *trial) {
	tr.alice.enter(
		"ssh -A root@node-1 jaco bootstrap init --repo " + tr.fleetURL() + " --token-file " + tr.nodeHome() + "/git-token",
	)
	tr.alice.enter("git clone -b main " + tr.fleetURL())
	tr.alice.enter("ssh root@node-1 jaco bootstrap token --read --name laptop --ttl 8760h | " + tr.createContext("-"))
	// A person need not wait for the example, which the next task removes.
	wantText(tr.T, tr.alice.mustRunUncounted("jaco status --wait"), "hello")
}

func deployFirst(tr *trial) {
	image := tr.Registry.Name(stage.Image)
	tr.Check(os.RemoveAll(filepath.Join(tr.alice.cloneDir(), "deployments/hello")))
	tr.alice.write(map[string]string{
		stage.Path("shop"):           fmt.Sprintf(shopCompose, image, databaseRef),
		"deployments/shop/jaco.yaml": fmt.Sprintf(webRoute, productionDomain),
		stage.Path("blog"):           fmt.Sprintf(blogCompose, image),
		"deployments/blog/jaco.yaml": fmt.Sprintf(webRoute, blogDomain),
	})
	tr.alice.enter(signEdits, secretAnswer{"shop/db_password", firstPassword})
	tr.sites[productionDomain] = release{message: "hello", version: "1"}
	tr.sites[blogDomain] = release{message: "blog", version: "1"}
	tr.checkSecret(shopProduction, "db_password", firstPassword)
	tr.checkLogin(shopProduction, "a-wrong-password")
}

func addThreeColleagues(tr *trial) {
	checkUntouched := tr.watchContainers(shopProduction, "blog")
	tr.bob = tr.addPerson("bob")
	tr.carol = tr.addPerson("carol")
	tr.dave = tr.addPerson("dave")
	checkUntouched()
}

// addPerson lets alice add a colleague, who has an SSH key and confirms its fingerprint.
func (tr *trial) addPerson(name string) *computer {
	const secret = "deployments/shop/db_password.sops.txt"
	p := tr.newComputer(tr.NewKey(name))
	tr.checkReaders(secret, "", p)
	p.sendFile(".ssh/id_ed25519.pub", tr.alice, name+".pub")
	fingerprint := strings.Fields(p.enter("ssh-keygen -lf ~/.ssh/id_ed25519.pub"))[1]
	wantText(tr.T, tr.alice.enter(fmt.Sprintf("jaco bootstrap signer add %s ~/%[1]s.pub --sign", name)), fingerprint)
	tr.alice.enter(
		fmt.Sprintf("ssh root@node-1 jaco bootstrap token --read --name %s --owner %[1]s --ttl 8760h > ~/%[1]s.token", name),
	)
	tr.alice.sendFile(name+".token", p, "token")
	p.enter("git clone -b main " + tr.fleetURL())
	p.enter(tr.createContext("~/token"))
	tr.checkReaders(secret, firstPassword, p)
	wantText(tr.T, p.mustRunUncounted("jaco status"), "shop")
	return p
}

func requireReviews(tr *trial) {
	checkUntouched := tr.watchContainers(shopProduction, "blog")
	tr.alice.edit("trust.yaml", `approvals: 1}`, "approvals: 2}")
	tr.alice.enter(signEdits)
	if st := tr.Member(0).Status(); len(st.Sync.Outdated) != 2 {
		tr.t().Fatalf("want both deployments to need a second approval:\n%s", tr.Member(0).Jaco("status"))
	}
	wantText(tr.T, tr.bob.enter(signWaiting), "approved again")
	checkUntouched()
}

func setUpBackups(tr *trial) {
	target := filepath.Join(tr.Rig.Dir, "nas")
	tr.alice.write(map[string]string{"cluster.yaml": fmt.Sprintf(backupSettings, target, tr.Alice.Public)})
	tr.alice.edit(stage.Path("shop"), `  data: \{\}`, volumeBackup)
	tr.alice.enter(signEdits)
	tr.approve()
	tr.alice.enter("jaco audit review shop --backup --sign")
	backups := tr.Member(0).Status().Backups
	isSaved := func(b status.Backup) bool { return b.Deployment == shopProduction && b.SavedAt != nil && b.Size > 0 }
	if !slices.ContainsFunc(backups, isSaved) {
		tr.t().Errorf("the database has no backup: %+v", backups)
	}
	// The verification runs in its own container, which must not disturb the next task's check for restarts.
	tr.Eventually(waitTimeout, "a verified backup, and only the three replicas", func(st *status.Status) (bool, string) {
		isVerified := func(b status.Backup) bool { return isSaved(b) && b.ProvedAt != nil }
		return slices.ContainsFunc(st.Backups, isVerified) && len(tr.Containers()) == 3, fmt.Sprintf("%+v", st.Backups)
	})
}

func addStaging(tr *trial) {
	checkUntouched := tr.watchContainers(shopProduction, "blog")
	tr.alice.enter(
		"jaco bootstrap environment add shop staging --domain "+stagingDomain+" --sign",
		secretAnswer{"staging/db_password", ""},
	)
	tr.approve()
	tr.sites[stagingDomain] = tr.sites[productionDomain]
	tr.checkLogin(shopStaging, firstPassword)
	checkUntouched()
}

func addThreePreviews(tr *trial) {
	checkUntouched := tr.watchContainers(shopProduction, shopStaging, "blog")
	tr.alice.enter(
		"jaco bootstrap environment add shop amber blue coral --preview --domain 'shop-{env}.example.net' --sign",
		secretAnswer{"@previews/db_password", ""},
	)
	tr.approve()
	wantText(tr.T, tr.Member(0).Jaco("status"), "3 preview environments are free")
	checkUntouched()
}

// addBot lets alice create a bot's key, and add it to the trust policy.
func (tr *trial) addBot(name, deployments string) {
	tr.alice.enter("ssh-keygen -q -t ed25519 -N '' -f ~/" + name)
	tr.alice.enter(fmt.Sprintf("jaco bootstrap signer add %s ~/%[1]s.pub --bot %s --sign", name, deployments))
}

// connectRunner lets alice issue the pipeline's token, and paste it into the forge's form with the bots' keys.
func (tr *trial) connectRunner(bots ...string) {
	tr.alice.enter(
		"ssh root@node-1 jaco bootstrap token --read --name ci --owner " + bots[0] + " --no-logs --ttl 8760h > ~/ci.token",
	)
	tr.runner = tr.newComputer(tr.NewKey("runner"))
	for _, file := range append(bots, "ci.token") {
		tr.alice.sendFile(file, tr.runner, file)
	}
}

// runPipeline runs a job's script with a bot's key. The script has the variables of examples/ci, and $TAG is a
// version of the shop.
func (tr *trial) runPipeline(bot, version, script string) string {
	tr.T.Helper()
	tr.builds++
	_, digest, _ := strings.Cut(tr.Digests[version], "@")
	variables := []string{
		"FLEET=" + tr.fleetURL(),
		"TAG=" + version + "@" + digest,
		fmt.Sprint("ORDER=", tr.builds),
		"JACO_SERVER=" + tr.Member(0).Server(),
		`JACO_TOKEN="$(cat ~/ci.token)"`,
		`JACO_SIGNING_KEY="$(cat ~/` + bot + `)"`,
		"JACO_GIT_TOKEN=" + tr.host.User + ":" + tr.host.Password,
	}
	return tr.runner.mustRunUncounted("export " + strings.Join(variables, " ") + "\n" + script)
}

// deployBuild runs the pipeline that sets a deployment's image, and waits for it.
func (tr *trial) deployBuild(deployment, version string) {
	tr.T.Helper()
	tr.runPipeline("release-bot", version, fmt.Sprintf(`
		rev=$(jaco bootstrap images --repo "$FLEET" --set "%s/WEB_TAG=$TAG" --order "$ORDER" --print-revision)
		jaco status %[1]s --wait --revision "$rev"`, deployment))
}

// expectVersion records the version that a domain must serve.
func (tr *trial) expectVersion(domain, version string) {
	tr.sites[domain] = release{message: tr.sites[domain].message, version: version}
}

func addTwoBots(tr *trial) {
	tr.addBot("preview-bot", "shop@amber,shop@blue,shop@coral")
	tr.addBot("release-bot", "shop@staging")
	tr.connectRunner("preview-bot", "release-bot")

	url := tr.runPipeline("preview-bot", "2", `
		result=$(jaco bootstrap images --repo "$FLEET" --preview 7 --set "shop/WEB_TAG=$TAG" --order "$ORDER" -o json 2>/dev/null)
		field() { echo "$result" | jq -j ".$1"; }
		jaco status "$(field deployment)" --wait --revision "$(field revision)" > ~/log 2>&1 || { cat ~/log; exit 1; }
		field url`)
	preview := strings.TrimPrefix(url, "http://")
	tr.sites[preview] = release{message: "hello", version: "2"}
	tr.checkSites()
	delete(tr.sites, preview)
	tr.runPipeline("preview-bot", "2", `jaco bootstrap images --repo "$FLEET" --preview 7 --close shop --order "$ORDER"`)

	tr.deployBuild("shop@staging", "2")
	tr.expectVersion(stagingDomain, "2")
}

func addOneBot(tr *trial) {
	tr.addBot("release-bot", "shop")
	tr.connectRunner("release-bot")
	tr.deployBuild("shop", "2")
	tr.expectVersion(productionDomain, "2")
}
