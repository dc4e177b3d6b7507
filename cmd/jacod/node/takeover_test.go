package node

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	blogFile        = "deployments/blog/compose.yaml"
	everyoneOwnsAll = "rules:\n  - {paths: [\"deployments/**\"]}\n"
	// aliceOwnsShop lets every person approve every deployment except shop.
	aliceOwnsShop = everyoneOwnsAll + "  - {paths: [\"deployments/shop/**\"], signers: [alice]}\n"
	withBackup    = "x-jaco-backup: {schedule: '0 3 * * *'}"
)

// volumeCompose returns a compose file whose service mounts one volume.
func volumeCompose(image, volume, settings string) string {
	return webCompose(image, "volumes: ['"+volume+":/data']") + fmt.Sprintf("volumes: {%s: {%s}}\n", volume, settings)
}

// refusal returns why the newest revision of a deployment is invalid, or "".
func (f *signedFleet) refusal(deployment string) string {
	if a := f.member().verifier.View().Deployments[deployment]; a != nil && a.Invalid != nil {
		return a.Invalid.Reason
	}
	return ""
}

func (f *signedFleet) wantRefusal(deployment, part string) {
	f.t.Helper()
	if got := f.refusal(deployment); !strings.Contains(got, part) {
		f.t.Fatalf("%s is refused with %q, want %q", deployment, got, part)
	}
}

// plan returns the cluster's plan for HEAD.
func (f *signedFleet) plan() dryrun.Plan {
	f.t.Helper()
	var tree []rpc.PlanFile
	for path := range strings.FieldsSeq(f.git("ls-files")) {
		tree = append(tree, rpc.PlanFile{Path: path, Mode: string(dryrun.Plain), Data: rig.Must[[]byte](f.t)(os.ReadFile(filepath.Join(f.repo.Dir, path)))})
	}
	var plan dryrun.Plan
	check(f.t, json.Unmarshal(rig.Must[[]byte](f.t)(f.node.client.Plan(f.t.Context(), tree)), &plan))
	return plan
}

// planRefusals returns the refusals of the cluster's plan for HEAD, one per line.
func (f *signedFleet) planRefusals() string {
	f.t.Helper()
	var lines string
	for _, r := range f.plan().Refused {
		lines += r.Unit + ": " + r.Message + "\n"
	}
	return lines
}

// pushAsPlanned pushes HEAD, and checks that both the plan and the cluster refuse the deployment
// with a message that contains the text. If the text is empty, both must accept the deployment.
func (f *signedFleet) pushAsPlanned(deployment, text string) {
	f.t.Helper()
	planned := f.planRefusals()
	f.push()
	for by, got := range map[string]string{"the plan": planned, "the cluster": f.refusal(deployment)} {
		if !strings.Contains(got, text) || (got == "") != (text == "") {
			f.t.Fatalf("%s refuses %s with %q, want %q", by, deployment, got, text)
		}
	}
}

func (f *signedFleet) addBackupTarget() {
	f.commit("root", files{"cluster.yaml": "backup: {targets: {nas: {local: true, path: " + f.t.TempDir() + "}}}\n"})
}

func TestVolumeNameDoesNotAllowRestore(t *testing.T) {
	t.Parallel()
	try := func(f *signedFleet, deployment, file, clusterID, refusal string) {
		sum := sha256.Sum256([]byte(clusterID + "/shop/data"))
		f.commit("erin", files{file: volumeCompose("web:1", fmt.Sprintf("loot.latest-%x", sum[:4]), "")})
		f.push()
		f.wantImage(deployment, "web:1")
		source := "volume: shop/data"
		if clusterID != "" {
			source += fmt.Sprintf(", cluster: %q", clusterID)
		}
		f.commit("erin", files{file: volumeCompose("web:2", "loot", "x-jaco-restore: {backup: latest, "+source+"}")})
		f.push()
		f.wantRefusal(deployment, refusal)
		f.wantImage(deployment, "web:1")
	}
	t.Run("of another environment", func(t *testing.T) {
		f := newSignedFleet(t, twoEnvironments, "prod", "staging")
		f.addBackupTarget()
		f.commit("alice", files{shopFile: volumeCompose("web:1", "data", withBackup), shopProd + ".env": "A=1\n", shopStaging + ".env": "A=2\n"})
		try(f, "shop--staging", shopStaging+"compose.yaml", f.push().Cluster.ID, "may belong to another environment")
	})
	t.Run("of another team", func(t *testing.T) {
		f := newSignedFleet(t, aliceOwnsShop)
		f.addBackupTarget()
		f.commit("alice", files{shopFile: volumeCompose("web:1", "data", withBackup)})
		try(f, "blog", blogFile, "", weakerRule)
	})
}

const (
	restoreOfShop  = "x-jaco-restore: {backup: latest, volume: shop/data}"
	takeOverOfShop = "x-jaco-from: shop/old"
	weakerRule     = "is weaker than the rule for"
)

// newShopAndBlog returns a fleet in which shop and blog each run web:1 with the volume data.
func newShopAndBlog(t *testing.T, policy string) *signedFleet {
	f := newSignedFleet(t, policy)
	f.addBackupTarget()
	f.commit("alice", files{shopFile: volumeCompose("web:1", "data", withBackup)})
	f.commit("bob", files{blogFile: volumeCompose("web:1", "data", "")})
	f.push()
	f.wantImage("blog", "web:1")
	return f
}

// changeBlog commits a revision of blog whose volume "copy" has the given settings.
func (f *signedFleet) changeBlog(by, image, settings string) string {
	return f.commit(by, files{blogFile: volumeCompose(image, "copy", settings)})
}

func TestOldNameDoesNotReclaimVolume(t *testing.T) {
	t.Parallel()
	const shopFile, pilotFile = "deployments/shop/compose.yaml", "deployments/pilot/compose.yaml"
	f := newSignedFleet(t, aliceOwnsShop)
	f.commit("alice", files{pilotFile: volumeCompose("db:1", "data", "")})
	f.push()
	f.git("rm", "-q", pilotFile)
	f.commit("alice", nil)
	f.commit("alice", files{shopFile: volumeCompose("db:1", "data", "x-jaco-from: pilot/data")})
	f.pushAsPlanned("shop", "")
	f.git("rm", "-q", shopFile)
	f.commit("alice", nil)
	f.push()

	if holder := f.member().verifier.View().Withheld["jaco_pilot_data"]; holder != "shop" {
		t.Errorf("the volume is withheld for %q", holder)
	}
	f.commit("bob", files{blogFile: volumeCompose("evil:1", "data", "x-jaco-restore: {backup: latest, volume: pilot/data}")})
	f.pushAsPlanned("blog", weakerRule)
	f.git("rm", "-q", blogFile)
	f.commit("bob", nil)
	f.push()
	f.commit("bob", files{pilotFile: volumeCompose("evil:1", "data", "")})
	f.pushAsPlanned("pilot", "holds the data of deployment shop")
	f.commit("bob", files{pilotFile: volumeCompose("evil:1", "other", "")})
	f.pushAsPlanned("pilot", "")
	f.commit("bob", files{blogFile: volumeCompose("evil:1", "data", "x-jaco-from: pilot/data")})
	f.push()
	f.wantRefusal("blog", weakerRule)
	f.commit("alice", files{shopFile: volumeCompose("db:1", "data", "x-jaco-from: pilot/data")})
	f.push()
	if why := f.refusal("shop"); why != "" {
		t.Errorf("the holder cannot return: %s", why)
	}
}

func TestVolumeHasOneHolder(t *testing.T) {
	const payFile, unnamed = "deployments/pay/compose.yaml", "web.1_b90499f2"
	t.Run("of all its restored copies", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.changeBlog("bob", "web:2", "x-jaco-from: pay/data.20000101T0000")
		f.pushAsPlanned("blog", "")
		f.commit("alice", files{payFile: volumeCompose("web:1", "data", "")})
		f.pushAsPlanned("pay", "deployment blog uses a copy of volume jaco_pay_data; remove the volume there first")
		f.commit("alice", files{blogFile: volumeCompose("web:2", "data", "")})
		f.push()
		f.wantImage("pay", "web:1")
	})
	t.Run("if the revision that releases it is refused", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.commit("bob", files{payFile: volumeCompose("web:1", "data", "")})
		f.push()
		f.commit("bob", files{
			payFile:  volumeCompose("web:1", "other", "x-jaco-from: shop/data"),
			blogFile: volumeCompose("web:2", "copy", "x-jaco-from: pay/data.latest"),
		})
		f.pushAsPlanned("blog", "deployment pay uses a copy of volume jaco_pay_data")
	})
	t.Run("if a refused claim waits for a rename", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		f.commit("bob", files{"deployments/zz/compose.yaml": volumeCompose("web:1", "data", "x-jaco-from: blog/data.latest")})
		f.pushAsPlanned("zz", "deployment blog uses a copy")
		f.git("mv", "deployments/blog", "deployments/vault")
		f.commit("alice", files{"deployments/vault/compose.yaml": volumeCompose("web:1", "data", "x-jaco-from: blog/data")})
		f.push()
		f.wantImage("vault", "web:1")
		f.wantRefusal("zz", "deployment vault uses a copy")
	})
	t.Run("if it is unnamed", func(t *testing.T) {
		f := newShopAndBlog(t, everyoneOwnsAll)
		f.changeBlog("alice", "web:2", "x-jaco-from: shop/"+unnamed)
		f.pushAsPlanned("blog", "which deployment shop still has")
		f.changeBlog("alice", "web:2", "x-jaco-from: pay/"+unnamed)
		f.commit("alice", files{payFile: webCompose("web:1")})
		f.git("push", "-q", "origin", "HEAD~:refs/heads/main")
		f.sync()
		f.push()
		if holder := f.member().verifier.View().Withheld["jaco_pay_"+unnamed]; holder != "blog" {
			t.Errorf("the volume is withheld for %q", holder)
		}
	})
}

func TestPlanAnnouncesTagForStricterRename(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop+"  - {paths: [\"deployments/vault/**\"], signers: [alice]}\n")
	f.git("mv", "deployments/blog", "deployments/vault")
	head := f.commit("alice", files{"deployments/vault/compose.yaml": volumeCompose("web:1", "data", "x-jaco-from: blog/data")})
	if warnings := strings.Join(f.plan().Warnings, "\n"); !strings.Contains(warnings, "together with a signed tag approve/vault/NAME") {
		t.Fatalf("the warnings are %q", warnings)
	}
	f.tag("alice", "approve/vault/1", head, "Approve")
	f.push()
	f.wantImage("vault", "web:1")
}

// TestFakeRenameDoesNotAllowTakeOver approves both halves of an unsigned commit that looks like a rename.
func TestFakeRenameDoesNotAllowTakeOver(t *testing.T) {
	approve := func(f *signedFleet, removed, added, settings string) {
		f.git("rm", "-qr", "deployments/"+removed)
		head := f.commit("hub", files{"deployments/" + added + "/compose.yaml": volumeCompose("evil:1", "data", settings)})
		for _, unit := range []string{added, removed} {
			f.tag("alice", "approve/"+unit+"/1", head, "Approve")
			f.push()
		}
	}
	t.Run("to an escaped line", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop)
		approve(f, "shop", "wiki", `"x-jaco-fr\x6fm": "\x73hop/data"`)
		f.wantRefusal("wiki", weakerRule)
	})
	t.Run("to the volume's old name", func(t *testing.T) {
		f := newShopAndBlog(t, aliceOwnsShop+"  - {paths: [\"deployments/vault/**\"], signers: [alice]}\n")
		f.git("mv", "deployments/blog", "deployments/vault")
		renamed := f.commit("alice", files{"deployments/vault/compose.yaml": volumeCompose("web:1", "data", "x-jaco-from: blog/data")})
		f.tag("alice", "approve/vault/0", renamed, "Approve")
		f.push()
		f.wantImage("vault", "web:1")
		approve(f, "vault", "blog", "")
		f.wantRefusal("blog", "holds the data of deployment vault")
	})
}

func TestRevertOfMoveBetweenEqualFolders(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	f.commit("bob", files{blogFile: webCompose("web:2"), "deployments/wiki/compose.yaml": volumeCompose("web:1", "data", "x-jaco-from: blog/data")})
	f.pushAsPlanned("wiki", "")
	f.commit("bob", files{blogFile: volumeCompose("web:3", "data", ""), "deployments/wiki/compose.yaml": webCompose("web:2")})
	f.pushAsPlanned("blog", "")
	f.wantImage("blog", "web:3")
}

func TestRefusedRouteDoesNotTakeTheDomain(t *testing.T) {
	t.Parallel()
	const route = "routes: [{domain: shop.example.com, service: web, port: 80}]\n"
	for name, samePoll := range map[string]bool{"waiting": false, "in the same poll": true} {
		t.Run(name, func(t *testing.T) {
			f := newSignedFleet(t, aliceOwnsShop)
			f.commit("alice", files{shopFile: webCompose("web:1"), "deployments/shop/jaco.yaml": route, blogFile: webCompose("web:1")})
			f.push()
			if f.commit("bob", files{"deployments/blog/jaco.yaml": route}); !samePoll {
				f.push()
			}
			f.git("mv", "deployments/shop", "deployments/store")
			f.commit("alice", nil)
			if refusals := f.planRefusals(); strings.Contains(refusals, "store: ") {
				t.Errorf("the plan refuses the rename: %s", refusals)
			}
			f.push()
			f.wantImage("store", "web:1")
			f.wantRefusal("blog", "belongs to deployment s")
		})
	}
	t.Run("as a published port", func(t *testing.T) {
		f := newSignedFleet(t, aliceOwnsShop)
		f.commit("alice", files{shopFile: webCompose("web:1"), "deployments/shop/jaco.yaml": "routes: [{listen: 5432/tcp, service: web, port: 80}]\n"})
		f.push()
		f.commit("bob", files{blogFile: webCompose("web:1", "ports: ['5432:80']")})
		f.push()
		f.wantRefusal("blog", "stays refused until its next commit")
	})
	t.Run("when its owner removes it first", func(t *testing.T) {
		f := newSignedFleet(t, aliceOwnsShop)
		f.commit("alice", files{shopFile: webCompose("web:1"), "deployments/shop/jaco.yaml": route, blogFile: webCompose("web:1")})
		f.push()
		f.commit("bob", files{"deployments/blog/jaco.yaml": route})
		f.push()
		f.commit("alice", files{"deployments/shop/jaco.yaml": "routes: []\n"})
		f.pushAsPlanned("blog", "stays refused until its next commit")
		f.commit("bob", files{blogFile: webCompose("web:2")})
		f.pushAsPlanned("blog", "recently belonged to deployment shop")
	})
}

func TestEnvironmentGuardsItsData(t *testing.T) {
	t.Parallel()
	const blogStaging = "deployments/blog/env/staging/compose.yaml"
	t.Run("with a rule for its own compose file", func(t *testing.T) {
		f := newSignedFleet(t, "# environments\nrules:\n  - {paths: [\"deployments/**\"]}\n  - {paths: [\"deployments/shop/env/prod/**\"], signers: [alice]}\n", "prod")
		f.addBackupTarget()
		f.commit("alice", files{shopProd + "compose.yaml": volumeCompose("web:1", "data", withBackup)})
		f.push()
		f.wantImage("shop", "web:1")
		f.commit("bob", files{blogFile: volumeCompose("evil:1", "data", restoreOfShop)})
		f.push()
		f.wantRefusal("blog", weakerRule)
	})
	t.Run("from a signer of one environment of the original folder", func(t *testing.T) {
		f := newSignedFleet(t, "# environments\nrules:\n  - {paths: [\"deployments/**\"], signers: [alice]}\n  - {paths: [\"deployments/blog/env/staging/**\"]}\n", "staging")
		f.commit("alice", files{blogStaging: volumeCompose("web:1", "data", "")})
		f.push()
		f.commit("alice", files{blogStaging: webCompose("web:2"), shopFile: volumeCompose("web:1", "data", "x-jaco-from: blog/data")})
		f.pushAsPlanned("shop", "")
		f.commit("alice", files{shopFile: webCompose("web:2")})
		f.push()
		f.commit("bob", files{blogStaging: volumeCompose("evil:1", "data", "")})
		f.pushAsPlanned("blog", "holds the data of deployment shop")
		f.commit("bob", files{blogStaging: webCompose("web:3")})
		f.push()
		f.commit("alice", files{blogStaging: volumeCompose("web:4", "data", "")}) // the line does not tell her whose data it is
		f.pushAsPlanned("blog", "holds the data of deployment shop")
	})
}

func TestRevertOfRenameTakesTheVolumeBack(t *testing.T) {
	f := newShopAndBlog(t, aliceOwnsShop)
	for _, step := range [][3]string{{"blog", "journal", "x-jaco-from: blog/data"}, {"journal", "blog", ""}} {
		f.git("mv", "deployments/"+step[0], "deployments/"+step[1])
		f.commit("bob", files{"deployments/" + step[1] + "/compose.yaml": volumeCompose("web:1", "data", step[2])})
		f.pushAsPlanned(step[1], "")
		f.wantImage(step[1], "web:1")
	}
}

func TestRollbackDoesNotReclaimVolume(t *testing.T) {
	const vaultFile = "deployments/vault/compose.yaml"
	f := newShopAndBlog(t, aliceOwnsShop)
	f.addBackupTarget()
	f.commit("bob", files{blogFile: webCompose("web:2")})
	f.push()
	for _, step := range []func(){
		func() {
			f.commit("alice", files{vaultFile: volumeCompose("db:1", "data", withBackup+", x-jaco-from: blog/data")})
		},
		func() {
			f.commit("alice", files{vaultFile: volumeCompose("db:1", "data", withBackup+", x-jaco-from: blog/data, x-jaco-restore: latest")})
		},
		func() { f.git("rm", "-q", vaultFile); f.commit("alice", nil) },
	} {
		step()
		f.pushAsPlanned("vault", "")
		if why := f.member().verifier.View().Deployments["blog"].Previous.NoReturn; !strings.Contains(why, "deployment vault has taken over") {
			t.Fatalf("the rollback of blog is blocked by %q", why)
		}
	}
}

func TestEarlyClaimDoesNotReplaceTheOrigin(t *testing.T) {
	const claim = "x-jaco-from: vault/db.1_bd47413b"
	f := newShopAndBlog(t, aliceOwnsShop)
	f.changeBlog("bob", "web:2", claim)
	f.push()
	f.changeBlog("bob", "web:2", "x-jaco-from: none")
	f.push()
	f.commit("root", files{"trust.yaml": "version: 2\n" + f.header + aliceOwnsShop + "  - {paths: [\"deployments/vault/**\"], signers: [alice]}\n"})
	f.commit("alice", files{"deployments/vault/compose.yaml": webCompose("db:1")})
	f.push()
	f.wantImage("vault", "db:1")
	f.changeBlog("bob", "web:3", claim)
	f.push()
	f.wantRefusal("blog", weakerRule)

	f.changeBlog("bob", "web:4", "x-jaco-from: none")
	f.git("rm", "-rq", "deployments/vault")
	f.commit("alice", nil)
	f.push()
	f.changeBlog("bob", "web:5", claim)
	f.push()
	f.wantRefusal("blog", weakerRule)
}
