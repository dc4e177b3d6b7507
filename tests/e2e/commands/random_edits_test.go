package commands

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/signing"
	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// commonIgnores has lines of the usual ignore files for Python, Node.js and secrets.
const commonIgnores = "env/\n.env\n*.env\n*.txt\nnode_modules/\n.DS_Store\n"

// randomEdit is a command that edits the clone, with the existing services that may get another spec.
type randomEdit struct {
	command string
	scope   []string // such as shop--staging/web
}

// randomEditor runs random editing commands in alice's clone, and follows their printed steps on a busy branch.
type randomEditor struct {
	*fleet
	random     *rand.Rand
	pusher     *person  // pushes image tags between any two steps
	colleagues []string // the signers that the commands have added
}

// checkRandomEdits checks that no editing command changes a service outside of its scope. It uses a plain clone, then
// a clone with autocrlf, and then also common ignore rules. JACO_EDITS_SEED repeats a run.
func checkRandomEdits(f *fleet) {
	seed, rounds := rand.Uint64N(1e6), 6
	if testing.Short() {
		seed, rounds = 1, 2
	}
	if text := os.Getenv("JACO_EDITS_SEED"); text != "" {
		seed = rig.Must[uint64](f.t)(strconv.ParseUint(text, 10, 64))
	}
	f.t.Logf("JACO_EDITS_SEED=%d", seed)
	e := &randomEditor{fleet: f, random: rand.New(rand.NewPCG(seed, uint64(len(f.kind.name)))), pusher: f.newPerson(f.alice.key)}
	if f.node.Status().Sync.PendingOf(signing.TrustUnit) != nil {
		f.rejectStrangersPolicy()
	}
	f.approveWaiting()
	f.alice.Write(map[string]string{"ignore": commonIgnores})
	edits := []func(unit string) randomEdit{e.setSecret, e.pin, e.changeSigner, e.addEnvironment, e.restore, e.patch}
	for _, setup := range []string{
		"true",
		"git config core.autocrlf true && git rm -qr --cached . && git reset -q --hard",
		"git config core.excludesFile ~/ignore",
	} {
		f.alice.Run(setup)
		for _, i := range e.random.Perm(len(edits))[:rounds] {
			e.check(edits[i](f.shops()[e.random.IntN(len(f.shops()))]))
		}
	}
}

func (e *randomEditor) displayName(unit string) string { return e.deployment(unit).DisplayName() }

func (e *randomEditor) setSecret(unit string) randomEdit {
	folder := "deployments/shop"
	if len(e.shops()) > 1 {
		folder += "/env/" + e.deployment(unit).Environment
	}
	return randomEdit{"jaco bootstrap secret " + folder + "/token.sops.txt --generate", []string{unit + "/web"}}
}

// pin selects a service whose image is in the shared file, or a service whose tag is in each environment's file.
func (e *randomEditor) pin(unit string) randomEdit {
	service := []string{"/db", "/web"}[e.random.IntN(2)]
	return randomEdit{"jaco bootstrap images --newest --pin " + e.displayName(unit) + service, []string{unit + service}}
}

func (e *randomEditor) changeSigner(string) (edit randomEdit) {
	if len(e.colleagues) > 0 {
		edit.command = "jaco bootstrap signer remove " + e.colleagues[0]
		e.colleagues = nil
		return edit
	}
	key := e.NewKey(fmt.Sprint("dave", e.next()))
	e.alice.Write(map[string]string{"colleague.pub": key.Public})
	e.colleagues = append(e.colleagues, key.Name)
	edit.command = "jaco bootstrap signer add " + key.Name + " ~/colleague.pub"
	return edit
}

func (e *randomEditor) addEnvironment(string) randomEdit {
	name := fmt.Sprint("test", e.next())
	e.deployments = append(e.deployments, "shop--"+name)
	return randomEdit{command: "jaco bootstrap environment add shop " + name}
}

// restore restores production, because new environments have no backups.
func (e *randomEditor) restore(string) randomEdit {
	e.backUp(shop)
	volume := backupOf(e.node.Status(), shop).Volume
	return randomEdit{"jaco bootstrap restore volume " + e.displayName(shop) + "/" + volume, []string{shop + "/db"}}
}

// patch lets a service of the blog need a new privilege.
func (e *randomEditor) patch(string) randomEdit {
	name := fmt.Sprint("reader", e.next())
	e.edit(stage.Path(blog), `(?m)^services:(\r?\n)`, e.compose(fmt.Sprintf(
		`${0}  %s: {image: "IMAGE:1", deploy: {replicas: 0}, volumes: ["/srv/%[1]s:/files:ro"]}${1}`, name)))
	return randomEdit{command: "jaco status plan --patch 2>&1 >/dev/null"}
}

// check runs an edit with its steps, and compares the node's specs. A command may refuse only if it then changes nothing.
func (e *randomEditor) check(edit randomEdit) {
	before, wasRolledBack := e.specs(), e.deployment(shop).RolledBackOnRequest
	r := e.runUnignored(edit.command)
	e.t.Log(r)
	if r.code != 0 {
		isExpected := strings.Contains(r.stderr, "To pin the shared image") || wasRolledBack && strings.Contains(edit.command, "restore")
		if !isExpected || e.alice.Run("git status --porcelain deployments trust.yaml") != "" {
			e.t.Fatalf("the command has failed, or has left a change:\n%s", r)
		}
		return
	}
	e.followSteps(r, e.pushImageTag)
	e.alice.Run("git add -A && git commit -q -S --allow-empty -m Edit && git pull -q --rebase -S && git push -q")
	e.settle()
	e.approveWaiting()
	e.wantApproved(r)
	if warnsOfRollback := regexp.MustCompile(`rolled back|rollback`).MatchString(r.stdout); wasRolledBack && warnsOfRollback {
		edit.scope = append(edit.scope, shop+"/web")
	}
	after := e.specs()
	for service, spec := range before {
		if after[service] != spec && !slices.Contains(edit.scope, service) {
			e.t.Errorf("%s has another spec:\n%s", service, r)
		}
	}
}

// runUnignored runs a command. If git ignores one of its files, it applies the printed remedy and repeats the command.
func (e *randomEditor) runUnignored(command string) result {
	r := e.try(e.alice, command)
	if _, remedy, isIgnored := strings.Cut(r.stderr, "To add them, run: "); isIgnored {
		e.run(e.alice, strings.TrimSpace(remedy))
		return e.try(e.alice, command)
	}
	return r
}

// pushImageTag changes a file of image tags on the branch, as a bot would. No service gets another image.
func (e *randomEditor) pushImageTag() {
	const push = "git pull -q --ff-only && echo '# %d' >> deployments/blog/images.env && git add -A && git commit -q -S -m Build && git push -q"
	e.pusher.Run(fmt.Sprintf(push, e.next()))
}

// specs returns the spec hash of each service that has a replica.
func (e *randomEditor) specs() map[string]string {
	specs := map[string]string{}
	for _, d := range e.node.Status().Deployments {
		for _, s := range d.Services {
			for _, r := range s.Replicas {
				if r.Phase.Live() {
					specs[d.Name+"/"+s.Name] = r.SpecHash
				}
			}
		}
	}
	return specs
}
