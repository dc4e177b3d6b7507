package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	prodFolder    = "deployments/shop/env/prod/"
	stagingFolder = "deployments/shop/env/staging/"
)

// newStagingTeam returns a team in which every person may approve staging, and only alice and bob production. alice is the
// user, and a root signer. The team also has the keys of dave and of guest, who are no signers.
func newStagingTeam(t *testing.T) *team {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := newTeam(t, "rules:\n  - {paths: [\"deployments/**\"]}\n"+
		"  - {paths: [\"deployments/**\"], environments: [prod], signers: [alice, bob, carol]}\n", "prod", "staging")
	for _, name := range []string{"dave", "guest"} {
		m.keys[name] = rig.Must[*rig.Key](t)(m.git.NewSSHKey(t.Context(), name, "ed25519"))
	}
	m.as("alice").sh("git branch -qu origin/main")
	m.serve()
	return m
}

// withSOPS puts the program sops on the PATH, with alice's key.
func (m *team) withSOPS() *team {
	m.t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(rig.Tool(m.t, "sops")))
	m.t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.keys["alice"].Private)
	return m
}

// setSecret runs the command with a value, and fails the test on an error.
func (m *team) setSecret(value, arguments string) string {
	m.t.Helper()
	out := m.run(value, "bootstrap secret "+arguments)
	if strings.Contains(out, "error: ") {
		m.t.Fatalf("bootstrap secret %s: %s", arguments, out)
	}
	return out
}

func (m *team) pushAll(signer string) {
	m.t.Helper()
	m.as(signer).sh("git add -A && git commit -q --allow-empty -m Change")
	m.push()
	m.as("alice")
}

func (m *team) parseSecret(file string) *sops.File {
	m.t.Helper()
	return rig.Must[*sops.File](m.t)(sops.Parse(file, rig.Must[[]byte](m.t)(os.ReadFile(filepath.Join(m.Dir, file)))))
}

// sopsDecrypt returns what the program sops prints with a person's key, or "no".
func (m *team) sopsDecrypt(name, file string) string {
	return m.sh("SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.keys[name].Private + " sops decrypt " + file + " 2>/dev/null || printf no")
}

// listGuest adds an entry for guest to an env file. That needs no key, and gives no access.
func (m *team) listGuest(file string) {
	m.sh(`n=$(grep -c map_recipient ` + file + `); sed -n "s/^sops_age__list_0__map_enc/sops_age__list_${n}__map_enc/p" ` + file + ` >.git/entry && ` +
		`echo "sops_age__list_${n}__map_recipient=` + sshRecipient(m.keys["guest"].Public) + `" >>.git/entry && cat .git/entry >>` + file)
}

func TestSecretValuesArriveUnchanged(t *testing.T) {
	m := newStagingTeam(t)
	const pem = "-----BEGIN KEY-----\nAAAA\n-----END KEY-----\n"
	refused := map[string]bool{}
	for _, value := range []string{"0123", "$x", "a #b", `it's "quoted"`, `'a'`, `a\nb`, " a ", "true", pem, "\x00\xff\xfe"} {
		m.sh("git clean -qfd")
		line := strings.TrimSuffix(value, "\n") + "\n"
		m.setSecret(value, prodFolder+"x.sops.txt")
		if got := rig.Must[[]byte](t)(openAs(t, "shop", m.parseSecret(prodFolder+"x.sops.txt")).Bytes()); string(got) != value {
			t.Errorf("the file has %q, want %q", got, value)
		}
		for _, name := range []string{"x.sops.env", "x.sops.yaml", "x.sops.json"} {
			if out := m.run(line, "bootstrap secret "+prodFolder+name+" A"); strings.Contains(out, "error: ") {
				wantParts(t, out, "x.sops.txt")
				refused[name+" "+value] = true
				continue
			}
			m.setSecret("other", prodFolder+name+" B")
			if got := rig.Must[map[string]string](t)(openAs(t, "shop", m.parseSecret(prodFolder+name)).Variables()); got["A"] != value || len(got) != 2 {
				t.Errorf("%s has %q, want %q", name, got, value)
			}
			if got := m.run("", "bootstrap secret --show "+prodFolder+name+" A"); got != line {
				t.Errorf("%s shows %q, want %q", name, got, value)
			}
		}
	}
	if len(refused) != 5 { // binary data in each format, and two values in the env file
		t.Errorf("refused: %v", refused)
	}
}

func TestSecretWorksWithSOPS(t *testing.T) {
	m := newStagingTeam(t).withSOPS()
	recipients := unitKey(t, "shop").Recipient() + "," + sshRecipient(m.keys["alice"].Public)
	for name, plain := range map[string]string{"a.sops.env": "OLD=1\n", "a.sops.yaml": "OLD: '1'\n", "a.sops.json": `{"OLD": "1"}`} {
		file := prodFolder + name
		check(t, m.Write(map[string]string{file: plain}))
		m.sh("sops encrypt -i --age '" + recipients + "' " + file)
		m.pushAll("alice")
		wantParts(t, m.setSecret("0123", file+" NEW"), "Readers: shop@prod, alice\n")
		m.sh("export SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.keys["alice"].Private + "; sops set " + file + ` '["THIRD"]' '"3"' && EDITOR='sed -i s/3/4/' sops edit ` + file)
		m.setSecret("", "--remove "+file+" OLD")
		wantParts(t, m.sopsDecrypt("alice", file), "NEW", "0124", "THIRD", "!OLD")
	}
	m.setSecret("\x00\xff", prodFolder+"b.sops.txt")
	if got := m.sopsDecrypt("bob", prodFolder+"b.sops.txt"); got != "\x00\xff" {
		t.Errorf("sops decrypts %q", got)
	}
	for plain, lost := range map[string]string{"a: {b: c}\n": "nested", "# note\na: b\n": "comments"} {
		check(t, m.Write(map[string]string{prodFolder + "c.sops.yaml": plain}))
		m.sh("sops encrypt -i --age '" + recipients + "' " + prodFolder + "c.sops.yaml")
		wantParts(t, m.run("x", "bootstrap secret "+prodFolder+"c.sops.yaml A"), lost, "sops edit")
	}
}

func TestSecretReaders(t *testing.T) {
	m := newStagingTeam(t).withSOPS()
	const file = prodFolder + "app.sops.env"
	guest := sshRecipient(m.keys["guest"].Public)
	recovery := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()

	// erin changes files that she may not approve.
	check(t, m.Write(map[string]string{".sops.yaml": "creation_rules: [{age: " + guest + "}]\n", "keys/guest.pub": guest}))
	m.sh(`sed -i 's/^version: 1/version: 2/; s/\[alice, bob, carol/[erin, alice/' trust.yaml`)
	m.pushAll("erin")
	wantParts(t, m.setSecret("1", file+" A --age "+recovery), "Readers: shop@prod, alice, bob, carol, the key "+recovery, "environment: [app.sops.env]")
	m.sh("git checkout -q HEAD~1 -- trust.yaml && git rm -qr keys && git commit -qm Undo")
	wantParts(t, m.setSecret("1", stagingFolder+"app.sops.env A"), "Readers: shop@staging, alice, bob, carol, erin, root\n")
	wantParts(t, m.setSecret("1", prodFolder+"few.sops.txt --readers bob"), "Readers: shop@prod, bob\n")
	wantParts(t, m.run("", "status plan --offline"), "Readers of "+prodFolder+"few.sops.txt: bob, the key age1")
	m.pushAll("alice")
	own := strings.TrimSpace(m.run("", "status recipient shop@prod"))
	wantParts(t, m.run("", "audit review shop@prod --head HEAD --base HEAD~1"), "can read the new file "+file,
		"neither a signer's nor the deployment's", "`jaco status recipient DEPLOYMENT`", "the key "+own)
	wantParts(t, m.setSecret("2", prodFolder+"few.sops.txt"), "Readers: shop@prod, bob\n")

	for _, signer := range []string{"erin", "bob"} { // bob's signature approves the entry, which still does not decrypt
		m.listGuest(file)
		m.pushAll(signer)
		wantParts(t, m.setSecret("2", file+" B"), "Readers: shop@prod, alice, bob, carol, the key "+recovery, "No longer listed: the key SHA256")
		wantParts(t, m.sopsDecrypt("guest", file)+m.sopsDecrypt("erin", file)+m.sopsDecrypt("carol", file), "nonoA=1\nB=2")
		m.sh("git restore . && git revert --no-edit HEAD")
	}

	m.as("root").edit("trust.yaml", `s/^version: .*/version: 2/; /^  carol:/d; s/, carol//`).push()
	m.as("alice")
	wantParts(t, m.setSecret("3", file+" B"), "Readers: shop@prod, alice, bob, the key "+recovery)
	wantParts(t, m.sopsDecrypt("carol", file), "no")
}

func TestSecretRefusals(t *testing.T) {
	m := newStagingTeam(t)
	m.setSecret("s3cr3t", prodFolder+"app.sops.env A")
	m.sh("cp " + prodFolder + "app.sops.env " + stagingFolder + " && ln -s env/prod deployments/shop/link && echo A=1 >" + prodFolder + "plain.sops.env")
	m.sh("git add -A")
	before := m.sh("git status --porcelain")
	for arguments, want := range map[string]string{
		stagingFolder + "app.sops.env B":                       "shop@staging cannot decrypt",
		"deployments/shop/x.sops.txt":                          "name each environment that may read it with --environment",
		"deployments/shop/x.sops.txt --environment qa":         "--context",
		"deployments/shop/env/qa/x.sops.txt":                   "is in no environment",
		"deployments/shop/link/x.sops.txt":                     "symbolic link",
		"docs/x.sops.txt":                                      "not in the folder of a deployment",
		prodFolder + "x.txt":                                   "not named like an encrypted file",
		prodFolder + "x.sops.txt s3cr3t":                       "holds a single value",
		prodFolder + "app.sops.env A=s3cr3t":                   "must be the name of a variable",
		prodFolder + "app.sops.env":                            "add the NAME",
		prodFolder + "app.sops.env --remove B":                 "has no variable B",
		prodFolder + "plain.sops.env B":                        "is not encrypted",
		prodFolder + "x.sops.txt --readers erin":               "erin is no signer who may approve",
		prodFolder + "x.sops.txt --age AGE-SECRET-KEY-1s3cr3t": "must be a public age key",
	} {
		wantParts(t, m.run("x", "bootstrap secret "+arguments), "error: ", want, "!s3cr3t")
	}
	wantParts(t, m.run("\n", "bootstrap secret "+prodFolder+"app.sops.env A"), "the value is empty")
	wantParts(t, m.run(strings.Repeat("x", sops.MaxBytes), "bootstrap secret "+prodFolder+"app.sops.env A"), "more than the limit")
	wantParts(t, m.as("erin").run("x", "bootstrap secret "+prodFolder+"app.sops.env B"), "none of your private keys")
	if after := m.sh("git status --porcelain"); after != before {
		t.Errorf("the clone has changed:\n%s", after)
	}
	wantParts(t, m.setSecret("x", "deployments/shop/x.sops.txt --environment prod,staging"), "Readers: shop@prod, shop@staging, alice, bob, carol\n")
}

// TestUnapprovedContentRemovesNoReader also checks the advice for a folder that gains an unapproved environment.
func TestUnapprovedContentRemovesNoReader(t *testing.T) {
	m := newStagingTeam(t)
	const file = "deployments/pay/db.sops.txt"
	check(t, m.Write(map[string]string{"deployments/pay/compose.yaml": teamShop}))
	m.setSecret("1", file)
	m.pushAll("alice")
	m.setSecret("junk", file+" --readers alice")
	check(t, m.Write(map[string]string{"deployments/pay/env/staging/.env": "A=1\n"}))
	m.pushAll("erin")
	wantParts(t, m.run("2", "bootstrap secret "+file), "shared by environments prod, staging", "add: --environment prod")
	wantParts(t, m.setSecret("2", file+" --environment prod"), "Readers: pay@prod, alice, bob, carol\n")
}

func TestSecretRotation(t *testing.T) {
	m := newStagingTeam(t)
	m.breakSOPS()
	const file = "deployments/shop/app.sops.env"
	m.setSecret("1", file+" A --environment prod,staging")
	m.pushAll("alice")
	m.node.rotates.Store(true)
	m.listGuest(file)
	m.pushAll("erin") // which approves the change for staging
	wantParts(t, m.run("", "bootstrap secret --rotate "+file), "its content is not approved")
	m.wantClean()

	m.sh("git revert --no-edit HEAD")
	m.push()
	wantParts(t, m.setSecret("", "--rotate "+file), "Readers: shop@prod, shop@staging, alice, bob, carol\n")
	wantParts(t, m.setSecret("", "--rotate "+file), "has no recipient that a rotation replaces")
	openAs(t, "next shop", m.parseSecret(file))
	openAs(t, "next shop--staging", m.parseSecret(file))
	if _, err := decryptWithKey(unitKey(t, "shop"), m.parseSecret(file)); err == nil {
		t.Error("the earlier key still decrypts the file")
	}
}

func TestSecretForClusterFile(t *testing.T) {
	m := newStagingTeam(t)
	for argument, unit := range map[string]string{"cluster": identity.ClusterUnit, "backup": identity.BackupUnit} {
		if value, err := unitKey(t, unit).Open(m.setSecret("s3cr3t\n", argument)); err != nil || string(value) != "s3cr3t" {
			t.Errorf("%s: the value is %q, and the error is %v", argument, value, err)
		}
		if value, err := unitKey(t, unit).Open(m.setSecret("a\nb\n", argument)); err != nil || string(value) != "a\nb\n" {
			t.Errorf("%s: the value of two lines is %q, and the error is %v", argument, value, err)
		}
	}
}
