package secret_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// leakTrial is a team with secrets in production. guest can only push, and erin may approve only staging.
type leakTrial struct {
	*clitest.Team
	random *rand.Rand
	// versions holds every version of an encrypted file that the clone has had.
	versions map[string]*sops.File
}

// productionValue is a part of every value in production.
const productionValue = "of-production"

var leakPaths = []string{
	clitest.ProdFolder + "db.sops.env", clitest.ProdFolder + "new.sops.env", clitest.StagingFolder + "db.sops.env",
	"deployments/shop/db.sops.env",
	"deployments/blog/env/staging/db.sops.env", "docs/db.sops.env",
}

func (l *leakTrial) anyPath() string { return leakPaths[l.random.IntN(len(leakPaths))] }

func (l *leakTrial) existingPath() string {
	for {
		if path := l.anyPath(); l.Sh("ls "+path+" 2>/dev/null; true") != "" {
			return path
		}
	}
}

// forge writes a file with the attackers' own data key. It lists everyone, and may have alice's entry of a file in production.
func (l *leakTrial) forge(path string, withCopiedEntry bool) {
	recipients := []string{clitest.SSHRecipient(l.Keys["alice"].Public)}
	for _, name := range []string{"carol", "guest"} {
		recipients = append(recipients, clitest.SSHRecipient(l.Keys[name].Public))
	}
	for _, unit := range []string{"shop", "shop--staging", "blog--staging"} {
		recipients = append(recipients, clitest.UnitKey(l.T, unit).Recipient())
	}
	data := rig.Must[[]byte](l.T)(secretfile.Encrypt(sops.Dotenv, map[string]string{"A": "forged"}, recipients, nil))
	if withCopiedEntry {
		own := rig.Must[*sops.File](l.T)(sops.Parse(path, data)).WrappedKeys()[0].Armored
		for _, entry := range l.ParseSecret(leakPaths[0]).WrappedKeys() {
			if entry.Recipient == recipients[0] {
				escape := strings.NewReplacer("\n", `\n`)
				data = []byte(strings.Replace(string(data), escape.Replace(own), escape.Replace(entry.Armored), 1))
			}
		}
	}
	check(l.T, l.Write(map[string]string{path: string(data)}))
}

// attack makes one random edit, and pushes it as erin or unsigned.
func (l *leakTrial) attack() string {
	from, to := l.existingPath(), leakPaths[1+l.random.IntN(len(leakPaths)-1)]
	guest := clitest.SSHRecipient(l.Keys["guest"].Public)
	attacks := []struct {
		name string
		do   func()
	}{
		{"copy " + from + " to " + to, func() { l.Sh(fmt.Sprintf("mkdir -p %s && cp %s %s || true", filepath.Dir(to), from, to)) }},
		{"move " + from + " to " + to, func() {
			l.Sh(fmt.Sprintf("mkdir -p %s && mv %s %s; git checkout -q HEAD -- %s", filepath.Dir(to), from, to, leakPaths[0]))
		}},
		{"list guest in " + from, func() { listGuest(l.Team, from) }},
		{"forge " + to, func() { l.forge(to, false) }},
		{"copy an entry to " + to, func() { l.forge(to, true) }},
		{"edit .sops.yaml", func() { l.Sh("echo 'creation_rules: [{age: " + guest + "}]' >.sops.yaml") }},
		{"edit trust.yaml", func() { l.Sh(`sed -i 's/^version: 1/version: 2/; s/\[alice, bob/[erin, alice, bob/' trust.yaml`) }},
	}
	a := attacks[l.random.IntN(len(attacks))]
	a.do()
	if l.random.IntN(2) == 0 {
		l.PushAll("erin")
		return a.name + " as erin"
	}
	l.Sh("git add -A && git commit -q --allow-empty --no-gpg-sign -m Change")
	l.Push()
	return a.name + " unsigned"
}

// leak returns a value of production that guest or erin can decrypt, with any data key that was ever encrypted to them or to staging.
func (l *leakTrial) leak() string {
	for _, path := range leakPaths {
		if data, err := os.ReadFile(filepath.Join(l.Dir, path)); err == nil {
			l.versions[string(data)] = rig.Must[*sops.File](l.T)(sops.Parse(path, data))
		}
	}
	var identities []age.Identity
	for _, name := range []string{"guest", "erin"} {
		identities = append(identities, rig.Must[age.Identity](l.T)(agessh.ParseIdentity(rig.Must[[]byte](l.T)(os.ReadFile(l.Keys[name].Private)))))
	}
	for _, unit := range []string{"shop--staging", "blog--staging"} {
		identities = append(identities, rig.Must[*age.X25519Identity](l.T)(age.ParseX25519Identity(clitest.UnitKey(l.T, unit).Secret())))
	}
	for _, file := range l.versions {
		for _, entry := range file.WrappedKeys() {
			reader, err := age.Decrypt(armor.NewReader(strings.NewReader(entry.Armored)), identities...)
			if err != nil {
				continue
			}
			dataKey := rig.Must[[]byte](l.T)(io.ReadAll(reader))
			for _, other := range l.versions {
				if plain, err := other.Decrypt(dataKey); err == nil && strings.Contains(fmt.Sprint(plain.Strings()), productionValue) {
					return fmt.Sprint(plain.Strings())
				}
			}
		}
	}
	return ""
}

// TestNoCommandLeaksSecrets applies random unapproved edits, copies and moves, and then each command that encrypts.
func TestNoCommandLeaksSecrets(t *testing.T) {
	seed, runs := uint64(time.Now().UnixNano()), 60
	if testing.Short() {
		seed, runs = 1, 3
	}
	for run := range uint64(runs) {
		t.Run(fmt.Sprint("seed ", seed+run), func(t *testing.T) {
			l := &leakTrial{Team: withSOPS(clitest.NewStagingTeam(t)), random: rand.New(rand.NewPCG(seed+run, 0)),
				versions: map[string]*sops.File{}}
			check(t, l.Write(map[string]string{"deployments/blog/compose.yaml": clitest.TeamShop, "deployments/blog/env/staging/images.env": "TAG=1\n"}))
			l.SetSecret("db-"+productionValue, leakPaths[0]+" A")
			l.PushAll("alice")
			commands := []string{"signer add erin " + l.PublicKeyFile("erin"), "signer add dave " + l.PublicKeyFile("dave"), "signer remove carol"}
			for _, path := range slices.Delete(slices.Clone(leakPaths), 3, 4) {
				commands = append(commands, "secret "+path+" B")
			}
			commands = append(commands, "secret "+leakPaths[3]+" B --environment staging", "secret "+leakPaths[3]+" B --environment prod")
			var history []string
			for range 4 {
				history = append(history, l.attack())
				for _, command := range commands {
					value := "of-staging"
					if strings.Contains(command, "prod") {
						value = "new-" + productionValue
					}
					out := l.Run(value, "bootstrap "+command)
					if leaked := l.leak(); leaked != "" {
						t.Fatalf("after %q, `%s` reveals %s:\n%s", history, command, leaked, out)
					}
					l.Sh("git reset -q --hard && git clean -qfd")
				}
			}
		})
	}
}

// TestSignerSkipsFilesThatDoNotBelong replays one attack for each check.
func TestSignerSkipsFilesThatDoNotBelong(t *testing.T) {
	l := &leakTrial{Team: withSOPS(clitest.NewStagingTeam(t)), versions: map[string]*sops.File{}}
	l.SetSecret("db-"+productionValue, leakPaths[0]+" A")
	l.SetSecret("of-staging", clitest.StagingFolder+"own.sops.env A --readers alice")
	l.PushAll("alice")
	l.Sh("mkdir docs && cp " + leakPaths[0] + " docs && cp " + leakPaths[0] + " " + clitest.StagingFolder + "copy.sops.env && cp " + leakPaths[0] + " " + leakPaths[1])
	l.Sh("echo 'creation_rules: [{age: \"age1x," + clitest.SSHRecipient(l.Keys["carol"].Public) + "\"}]' >docs/.sops.yaml")
	listGuest(l.Team, "docs/db.sops.env")
	l.forge(leakPaths[2], true)
	l.PushAll("erin")

	wantParts(t, l.Run("", "bootstrap signer add erin "+l.PublicKeyFile("erin")), "own.sops.env: alice, erin\n",
		"copy of another's secret:\n     - "+clitest.StagingFolder+"copy.sops.env", "error: cannot change the readers of "+leakPaths[2])
	wantParts(t, l.Run("", "bootstrap signer remove carol"), "Wrote "+leakPaths[0], "Wrote docs/.sops.yaml",
		"no deployment:\n     - docs/db.sops.env", "not approved:\n     - "+leakPaths[1])
	if leaked := l.leak(); leaked != "" {
		t.Errorf("the commands reveal %s", leaked)
	}
}
