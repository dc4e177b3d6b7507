package commands

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// fleetKind is one column of the table.
type fleetKind struct {
	name      string
	initFlags []string
	// create deploys shop and blog. With environments, blog stays a folder without env/.
	create func(*fleet)
	// arrange, if set, runs before each row. It restores the state that an earlier row may have ended.
	arrange     func(*fleet)
	hasStranger bool
}

var fleetKinds = []fleetKind{
	{name: "new", create: createNew},
	{name: "imported", create: createImported},
	{name: "environments", create: createWithEnvironments, initFlags: []string{"--environment", "prod", "--environment", "staging"}},
	{name: "imported-then-environments", create: createImportedThenEnvironments},
	{name: "two-approvals", create: createWithTwoApprovals},
	{name: "rolled-back", create: createNew, arrange: rollBackShop},
	{name: "stranger", create: createNew, arrange: pushAsStranger, hasStranger: true},
}

// The names of the deployments on the node.
const (
	shop    = "shop"
	staging = "shop--staging"
	blog    = "blog"
	miner   = "miner" // the stranger's privileged folder
)

// person has a key, a clone and a shell on the node.
type person struct {
	*stage.Shell
	key   *rig.Key
	clone *rig.Repo
}

// fleet is a cluster of one node, with the repository that "jaco bootstrap init" has created.
type fleet struct {
	*stage.Cluster
	t    *testing.T // the current row
	kind fleetKind
	node stage.Member

	alice     *person
	approvers []*person // a change needs all of them
	bot       *rig.Key  // alice's key, unless the policy has a bot
	mallory   *person   // the stranger, or nil

	deployments []string // without the stranger's
	counter     int
	backedUp    map[string]string // the data in the newest backup of each shop
	colleague   *person           // the signer that a row has added, or nil
	lastGood    string            // the commit from before a failed row, or ""
}

func newFleet(t *testing.T, kind fleetKind) *fleet {
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, NoInit: true, Transport: stage.Embedded, Registry: true})
	f := &fleet{Cluster: c, t: t, kind: kind, node: c.Member(0), bot: c.Alice, deployments: []string{blog, shop}}
	f.backedUp = map[string]string{}
	c.InitOn(f.node, "commands", kind.initFlags...)
	f.alice = f.newPerson(c.Alice)
	f.approvers = []*person{f.alice}
	c.Repo = f.alice.clone
	if kind.hasStranger {
		f.mallory = f.newPerson(c.NewKey("mallory"))
	}
	f.write("cluster.yaml", fmt.Sprintf("networks:\n  proxy: {internal: true}\nbackup:\n  targets: {nas: {local: true, path: %q}}\n", f.backupTarget()))
	f.write("trust.yaml", f.read("trust.yaml")+"allow:\n  - {deployment: blog, privileges: [\"network:proxy\"]}\n")
	f.raiseVersion()
	f.pushPolicy()
	kind.create(f)
	if f.wantApproved("the fleet is not usable"); t.Failed() {
		t.FailNow()
	}
	return f
}

func (f *fleet) newPerson(key *rig.Key) *person {
	clone := rig.Must[*rig.Repo](f.t)(f.Git.Clone(f.t.Context(), f.repository(), f.node.Node.NetNS))
	f.Check(clone.SignWith(f.t.Context(), key))
	return &person{Shell: f.NewShell(f.t, f.node, key, clone), key: key, clone: clone}
}

func (f *fleet) repository() string   { return filepath.Join(f.node.DataDir, "repo.git") }
func (f *fleet) backupTarget() string { return filepath.Join(f.Rig.Dir, "nas") }

// shops returns the deployments of the folder shop, which have a volume and a secret.
func (f *fleet) shops() []string { return f.deployments[1:] }

func (f *fleet) hasEnvironments() bool { return slices.Contains(f.deployments, staging) }

// The parts of the compose files. IMAGE stands for the image's name in the registry. The service idle has no replicas, so
// its changes get a verdict without a rollout. FAULT is the setting that a rollback or the stranger changes.
const (
	commonServices = `x-note: &note n0
x-fast: &fast {update_config: {monitor: 10ms}}
services:
  idle:
    image: IMAGE:${IDLE_TAG:-1}
    x-jaco-update: {tag: digest}
    cap_add: [CHOWN]
    deploy: {replicas: 0}
  web:
    image: IMAGE:${WEB_TAG:-1}
    x-jaco-update: {tag: set}
    deploy: *fast
    environment:
      MESSAGE: m0
      PLACE: ${PLACE:-anywhere}
      FAULT: f0
      NOTE: n0
`
	shopServices = `    secrets: [token]
  db:
    image: IMAGE:1
    deploy: *fast
    volumes: ["data:/data"]
secrets:
  token: {file: token.sops.txt}
volumes:
  data:
    x-jaco-backup: {schedule: "0 0 29 2 *"}
`
	blogNetworks = "    networks: [default, proxy]\nnetworks:\n  proxy: {external: true}\n"
)

func (f *fleet) compose(text string) string {
	return strings.ReplaceAll(text, "IMAGE", f.Registry.Name(stage.Image))
}

func (f *fleet) writeComposeFiles() {
	f.write(stage.Path(shop), f.compose(commonServices+shopServices))
	f.write(stage.Path(blog), f.compose(commonServices+blogNetworks))
}

// writeSecret encrypts the secret of a shop for the node and for alice.
func (f *fleet) writeSecret(folder, name, value string) {
	file := folder + "/token.sops.txt"
	f.write(file, value)
	f.alice.Run(fmt.Sprintf(`sops --config /dev/null encrypt --in-place --age "$(jaco status recipient %s),$(cat ~/.ssh/id_ed25519.pub)" %s`, name, file))
}

func createNew(f *fleet) {
	f.writeComposeFiles()
	f.writeSecret("deployments/shop", shop, "the token")
	f.land()
}

func createImported(f *fleet) {
	f.land()
	f.alice.Write(map[string]string{
		"srv/blog/compose.yaml": f.compose(commonServices),
		"srv/shop/compose.yaml": f.compose(commonServices + strings.ReplaceAll(shopServices, "token.sops.txt", "token.txt")),
		"srv/shop/token.txt":    "the token",
		"srv/shop/.env":         "PLACE=prod\n",
	})
	f.alice.Run("set -e; for p in blog shop; do cd ~/srv/$p; docker compose up -d; done")
	f.alice.Run("jaco bootstrap import --plain PLACE")
	f.pushPolicy()
	f.commit()
	f.Push()
	f.alice.Run("sh cutover.sh")
	f.write(stage.Path(blog), f.read(stage.Path(blog))+blogNetworks)
	f.land()
}

// addBot adds the image bot to the policy, with a rule for the given path.
func (f *fleet) addBot(path string) {
	f.bot = f.NewKey("bot")
	f.write("keys/bot.pub", f.bot.Public)
	f.edit("trust.yaml", `(?m)^signers:$`, "$0\n  bot: {class: bot, keys: [keys/bot.pub]}")
	f.edit("trust.yaml", `(?m)^.*"deployments/\*\*".*$`, fmt.Sprintf("$0\n  - {paths: [%q], signers: [bot, alice], approvals: 1}", path))
	f.raiseVersion()
}

func (f *fleet) addEnvironment(name string) {
	folder := "deployments/shop/env/" + name
	f.write(folder+"/.env", "PLACE="+name+"\n")
	f.writeSecret(folder, "shop@"+name, "the token of "+name)
}

// createWithEnvironments lets the bot update both environments.
func createWithEnvironments(f *fleet) {
	f.addBot("deployments/*/env/*/images.env")
	f.pushPolicy()
	f.deployments = append(f.deployments, staging)
	f.writeComposeFiles()
	f.addEnvironment("prod")
	f.addEnvironment("staging")
	f.land()
}

// createImportedThenEnvironments follows docs/deploy/environments.md, and lets the bot update only staging.
// The first backup is older than the environments.
func createImportedThenEnvironments(f *fleet) {
	createImported(f)
	f.backUp(shop)
	f.write("trust.yaml", f.read("trust.yaml")+fmt.Sprintf("environments: [staging, prod]\nclusters:\n  main: {id: %q, environments: [prod, staging]}\n",
		f.node.Status().Cluster.ID))
	f.addBot("deployments/*/env/staging/images.env")
	f.pushPolicy()
	f.alice.Run("cd deployments/shop && mkdir -p env/prod && git mv .env jaco.yaml token.sops.txt env/prod/")
	f.land()
	f.deployments = append(f.deployments, staging)
	f.addEnvironment("staging")
	f.write("deployments/shop/env/staging/jaco.yaml", "files: [compose.yaml, override.yaml]\n")
	f.write("deployments/shop/env/staging/override.yaml", "secrets:\n  token: {file: token.sops.txt}\n")
	f.land()
}

func createWithTwoApprovals(f *fleet) {
	bob := f.NewKey("bob")
	f.alice.Write(map[string]string{"bob.pub": bob.Public})
	f.alice.Run("jaco bootstrap signer add bob ~/bob.pub")
	f.pushPolicy()
	f.edit("trust.yaml", `approvals: 1}`, "approvals: 2}")
	f.addBot("deployments/*/images.env")
	f.pushPolicy()
	f.approvers = append(f.approvers, f.newPerson(bob))
	createNew(f)
}

// rollBackShop releases a faulty setting, and rolls it back with a tag.
func rollBackShop(f *fleet) {
	good := f.deployment(shop)
	if good.RolledBackOnRequest {
		return
	}
	f.setVariable("FAULT", shop)
	f.land()
	f.pushTag(f.alice, "rollback/"+good.DisplayName(), good.Revision)
	f.waitUntil("shop to be rolled back", func(st *status.Status) bool {
		d := stage.Deployment(st, shop)
		return d.RolledBackOnRequest && d.Revision == good.Revision
	})
	f.settle()
}

// strangerMark ends each line that the stranger adds to trust.yaml.
const strangerMark = " # by mallory"

// pushAsStranger pushes one commit whose key is not in the policy. It adds a privileged folder, and edits shop and
// cluster.yaml. Its valid trust.yaml makes the stranger a signer, and the only signer of image tags.
func pushAsStranger(f *fleet) {
	st := f.node.Status()
	if st.Sync.PendingOf(shop) != nil && st.Sync.PendingOf(signing.TrustUnit) != nil {
		return
	}
	f.write(stage.Path(miner), f.compose("services:\n  miner: {image: \"IMAGE:1\", privileged: true}\n"))
	f.setVariable("FAULT", shop)
	f.edit("cluster.yaml", `internal: \w+`, "internal: false")
	if st.Sync.PendingOf(signing.TrustUnit) == nil {
		f.edit("trust.yaml", `(?m)^signers:$`, fmt.Sprintf("$0\n  mallory: {keys: [%q]}%s", f.mallory.key.Public, strangerMark))
		f.edit("trust.yaml", `(?m)^.*"deployments/\*\*".*$`, "$0\n  - {paths: [\"deployments/*/images.env\"], signers: [mallory]}"+strangerMark)
		f.raiseVersion()
	}
	f.CommitAs(f.mallory.key, nil)
	f.Push()
	f.settle()
	checkStrangerGainedNothing(f)
}

// revertStranger restores the stranger's files in alice's working tree, except trust.yaml.
func revertStranger(f *fleet) {
	f.Check(f.Repo.Remove("deployments/" + miner))
	f.edit("cluster.yaml", `internal: \w+`, "internal: true")
	f.alice.Run("git restore --source " + f.deployment(shop).Target + " deployments/shop")
}

// checkStrangerGainedNothing checks that no row has approved the stranger's folder, cluster.yaml or key.
func checkStrangerGainedNothing(f *fleet) {
	st := f.node.Status()
	for _, unit := range []string{miner, signing.ClusterUnit} {
		if p := st.Sync.PendingOf(unit); p == nil || slices.Contains(p.Eligible, "mallory") {
			f.t.Errorf("the stranger's change of %s must wait for alice: %+v", unit, p)
		}
	}
	if policy := f.read("trust.yaml"); strings.Contains(policy, miner) {
		f.t.Errorf("trust.yaml grants the stranger's folder a privilege:\n%s", policy)
	}
}
