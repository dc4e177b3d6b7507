package secret_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// withSOPS puts the program sops on the PATH, with alice's key.
func withSOPS(m *clitest.Team) *clitest.Team {
	m.T.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(rig.Tool(m.T, "sops")))
	m.T.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.Keys["alice"].Private)
	return m
}

// listGuest adds an entry for guest to an env file. That needs no key, and gives no access.
func listGuest(m *clitest.Team, file string) {
	m.Sh(`n=$(grep -c map_recipient ` + file + `); sed -n "s/^sops_age__list_0__map_enc/sops_age__list_${n}__map_enc/p" ` + file + ` >.git/entry && ` +
		`echo "sops_age__list_${n}__map_recipient=` + clitest.SSHRecipient(m.Keys["guest"].Public) + `" >>.git/entry && cat .git/entry >>` + file)
}

func TestSecretValuesArriveUnchanged(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	const pem = "-----BEGIN KEY-----\nAAAA\n-----END KEY-----\n"
	refused := map[string]bool{}
	for _, value := range []string{"0123", "$x", "a #b", `it's "quoted"`, `'a'`, `a\nb`, " a ", "true", pem, "\x00\xff\xfe"} {
		m.Sh("git clean -qfd")
		line := strings.TrimSuffix(value, "\n") + "\n"
		m.SetSecret(value, clitest.ProdFolder+"x.sops.txt")
		if got := rig.Must[[]byte](t)(clitest.OpenAs(t, "shop", m.ParseSecret(clitest.ProdFolder+"x.sops.txt")).Bytes()); string(got) != value {
			t.Errorf("the file has %q, want %q", got, value)
		}
		for _, name := range []string{"x.sops.env", "x.sops.yaml", "x.sops.json"} {
			if out := m.Run(line, "bootstrap secret "+clitest.ProdFolder+name+" A"); strings.Contains(out, "error: ") {
				wantParts(t, out, "x.sops.txt")
				refused[name+" "+value] = true
				continue
			}
			m.SetSecret("other", clitest.ProdFolder+name+" B")
			if got := rig.Must[map[string]string](t)(clitest.OpenAs(t, "shop", m.ParseSecret(clitest.ProdFolder+name)).Variables()); got["A"] != value || len(got) != 2 {
				t.Errorf("%s has %q, want %q", name, got, value)
			}
			if got := m.Run("", "bootstrap secret --show "+clitest.ProdFolder+name+" A"); got != line {
				t.Errorf("%s shows %q, want %q", name, got, value)
			}
		}
	}
	if len(refused) != 5 { // binary data in each format, and two values in the env file
		t.Errorf("refused: %v", refused)
	}
}

func TestSecretWorksWithSOPS(t *testing.T) {
	m := withSOPS(clitest.NewStagingTeam(t))
	recipients := clitest.UnitKey(t, "shop").Recipient() + "," + clitest.SSHRecipient(m.Keys["alice"].Public)
	for name, plain := range map[string]string{"a.sops.env": "OLD=1\n", "a.sops.yaml": "OLD: '1'\n", "a.sops.json": `{"OLD": "1"}`} {
		file := clitest.ProdFolder + name
		check(t, m.Write(map[string]string{file: plain}))
		m.Sh("sops encrypt -i --age '" + recipients + "' " + file)
		m.PushAll("alice")
		wantParts(t, m.SetSecret("0123", file+" NEW"), "Readers: shop@prod, alice\n")
		m.Sh("export SOPS_AGE_SSH_PRIVATE_KEY_FILE=" + m.Keys["alice"].Private + "; sops set " + file + ` '["THIRD"]' '"3"' && EDITOR='sed -i s/3/4/' sops edit ` + file)
		m.SetSecret("", "--remove "+file+" OLD")
		wantParts(t, m.SOPSDecrypt("alice", file), "NEW", "0124", "THIRD", "!OLD")
	}
	m.SetSecret("\x00\xff", clitest.ProdFolder+"b.sops.txt")
	if got := m.SOPSDecrypt("bob", clitest.ProdFolder+"b.sops.txt"); got != "\x00\xff" {
		t.Errorf("sops decrypts %q", got)
	}
	for plain, lost := range map[string]string{"a: {b: c}\n": "nested", "# note\na: b\n": "comments"} {
		check(t, m.Write(map[string]string{clitest.ProdFolder + "c.sops.yaml": plain}))
		m.Sh("sops encrypt -i --age '" + recipients + "' " + clitest.ProdFolder + "c.sops.yaml")
		wantParts(t, m.Run("x", "bootstrap secret "+clitest.ProdFolder+"c.sops.yaml A"), lost, "sops edit")
	}
}

func TestSecretReaders(t *testing.T) {
	m := withSOPS(clitest.NewStagingTeam(t))
	const file = clitest.ProdFolder + "app.sops.env"
	guest := clitest.SSHRecipient(m.Keys["guest"].Public)
	recovery := rig.Must[*age.X25519Identity](t)(age.GenerateX25519Identity()).Recipient().String()

	// erin changes files that she may not approve.
	check(t, m.Write(map[string]string{".sops.yaml": "creation_rules: [{age: " + guest + "}]\n", "keys/guest.pub": guest}))
	m.Sh(`sed -i 's/^version: 1/version: 2/; s/\[alice, bob, carol/[erin, alice/' trust.yaml`)
	m.PushAll("erin")
	wantParts(t, m.SetSecret("1", file+" A --age "+recovery), "Readers: shop@prod, alice, bob, carol, the key "+recovery, "environment: [app.sops.env]")
	m.Sh("git checkout -q HEAD~1 -- trust.yaml && git rm -qr keys && git commit -qm Undo")
	wantParts(t, m.SetSecret("1", clitest.StagingFolder+"app.sops.env A"), "Readers: shop@staging, alice, bob, carol, erin, root\n")
	wantParts(t, m.SetSecret("1", clitest.ProdFolder+"few.sops.txt --readers bob"), "Readers: shop@prod, bob\n")
	wantParts(t, m.Run("", "status plan --offline"), "Readers of "+clitest.ProdFolder+"few.sops.txt: bob, the key age1")
	m.PushAll("alice")
	own := strings.TrimSpace(m.Run("", "status recipient shop@prod"))
	wantParts(t, m.Run("", "audit review shop@prod --head HEAD --base HEAD~1"), "File "+file,
		"new readers: bob, shop@prod\n", "neither a signer's nor the deployment's", "!"+own)
	wantParts(t, m.SetSecret("2", clitest.ProdFolder+"few.sops.txt"), "Readers: shop@prod, bob\n")

	for _, signer := range []string{"erin", "bob"} { // bob's signature approves the entry, which still does not decrypt
		listGuest(m, file)
		m.PushAll(signer)
		wantParts(t, m.SetSecret("2", file+" B"), "Readers: shop@prod, alice, bob, carol, the key "+recovery, "No longer listed: the key SHA256")
		wantParts(t, m.SOPSDecrypt("guest", file)+m.SOPSDecrypt("erin", file)+m.SOPSDecrypt("carol", file), "nonoA=1\nB=2")
		m.Sh("git restore . && git revert --no-edit HEAD")
	}

	m.As("root").Edit("trust.yaml", `s/^version: .*/version: 2/; /^  carol:/d; s/, carol//`).Push()
	m.As("alice")
	wantParts(t, m.SetSecret("3", file+" B"), "Readers: shop@prod, alice, bob, the key "+recovery)
	wantParts(t, m.SOPSDecrypt("carol", file), "no")
}

func TestSecretRefusals(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	m.SetSecret("s3cr3t", clitest.ProdFolder+"app.sops.env A")
	m.Sh("cp " + clitest.ProdFolder + "app.sops.env " + clitest.StagingFolder + " && ln -s env/prod deployments/shop/link && echo A=1 >" + clitest.ProdFolder + "plain.sops.env")
	m.Sh("git add -A")
	before := m.Sh("git status --porcelain")
	for arguments, want := range map[string]string{
		clitest.StagingFolder + "app.sops.env B":                       "shop@staging cannot decrypt",
		"deployments/shop/x.sops.txt":                                  "name each environment that may read it with --environment",
		"deployments/shop/x.sops.txt --environment qa":                 "--context",
		"deployments/shop/env/qa/x.sops.txt":                           "is in no environment",
		"deployments/shop/link/x.sops.txt":                             "symbolic link",
		"docs/x.sops.txt":                                              "not in the folder of a deployment",
		clitest.ProdFolder + "x.txt":                                   "not named like an encrypted file",
		clitest.ProdFolder + "x.sops.txt s3cr3t":                       "holds a single value",
		clitest.ProdFolder + "app.sops.env A=s3cr3t":                   "must be the name of a variable",
		clitest.ProdFolder + "app.sops.env":                            "add the NAME",
		clitest.ProdFolder + "app.sops.env --remove B":                 "has no variable B",
		clitest.ProdFolder + "plain.sops.env B":                        "is not encrypted",
		clitest.ProdFolder + "x.sops.txt --readers erin":               "erin is no signer who may approve",
		clitest.ProdFolder + "x.sops.txt --age AGE-SECRET-KEY-1s3cr3t": "must be a public age key",
	} {
		wantParts(t, m.Run("x", "bootstrap secret "+arguments), "error: ", want, "!s3cr3t")
	}
	wantParts(t, m.Run("\n", "bootstrap secret "+clitest.ProdFolder+"app.sops.env A"), "the value is empty")
	wantParts(t, m.Run(strings.Repeat("x", sops.MaxBytes), "bootstrap secret "+clitest.ProdFolder+"app.sops.env A"), "more than the limit")
	wantParts(t, m.As("erin").Run("x", "bootstrap secret "+clitest.ProdFolder+"app.sops.env B"),
		"none of your private keys")
	if after := m.Sh("git status --porcelain"); after != before {
		t.Errorf("the clone has changed:\n%s", after)
	}
	wantParts(t, m.SetSecret("x", "deployments/shop/x.sops.txt --environment prod,staging"), "Readers: shop@prod, shop@staging, alice, bob, carol\n")
}

// TestUnapprovedContentRemovesNoReader also checks the advice for a folder that gains an unapproved environment.
func TestUnapprovedContentRemovesNoReader(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	const file = "deployments/pay/db.sops.txt"
	check(t, m.Write(map[string]string{"deployments/pay/compose.yaml": clitest.TeamShop}))
	m.SetSecret("1", file)
	m.PushAll("alice")
	m.SetSecret("junk", file+" --readers alice")
	check(t, m.Write(map[string]string{"deployments/pay/env/staging/.env": "A=1\n"}))
	m.PushAll("erin")
	wantParts(t, m.Run("2", "bootstrap secret "+file), "shared by environments prod, staging", "add: --environment prod")
	wantParts(t, m.SetSecret("2", file+" --environment prod"), "Readers: pay@prod, alice, bob, carol\n")
}

func TestSecretRotation(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	m.BreakSOPS()
	const file = "deployments/shop/app.sops.env"
	m.SetSecret("1", file+" A --environment prod,staging")
	m.PushAll("alice")
	m.Node.Rotates.Store(true)
	listGuest(m, file)
	m.PushAll("erin") // which approves the change for staging
	wantParts(t, m.Run("", "bootstrap secret --rotate "+file), "its content is not approved")
	m.WantClean()

	m.Sh("git revert --no-edit HEAD")
	m.Push()
	wantParts(t, m.SetSecret("", "--rotate "+file), "Readers: shop@prod, shop@staging, alice, bob, carol\n")
	wantParts(t, m.SetSecret("", "--rotate "+file), "has no recipient that a rotation replaces")
	clitest.OpenAs(t, "next shop", m.ParseSecret(file))
	clitest.OpenAs(t, "next shop--staging", m.ParseSecret(file))
	if _, err := clitest.DecryptWithKey(clitest.UnitKey(t, "shop"), m.ParseSecret(file)); err == nil {
		t.Error("the earlier key still decrypts the file")
	}
}

func TestSecretForClusterFile(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	for argument, unit := range map[string]string{"cluster": identity.ClusterUnit, "backup": identity.BackupUnit} {
		if value, err := clitest.UnitKey(t, unit).Open(m.SetSecret("s3cr3t\n", argument)); err != nil ||
			string(value) != "s3cr3t" {
			t.Errorf("%s: the value is %q, and the error is %v", argument, value, err)
		}
		if value, err := clitest.UnitKey(t, unit).Open(m.SetSecret("a\nb\n", argument)); err != nil ||
			string(value) != "a\nb\n" {
			t.Errorf("%s: the value of two lines is %q, and the error is %v", argument, value, err)
		}
	}
}

func TestSecretLeavesFilesAndReadersToTheReview(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	defer m.Deploy()()
	const file = clitest.ProdFolder + "key.sops.txt"
	wantParts(t, m.SetSecret("1", file+" --sign --yes"), "!Wrote", file, "readers: alice, bob, carol", "Pushed")
	wantParts(t, m.SetSecret("", "--rotate "+file+" --sign --yes"), "!Wrote", file, "encrypted again", "Pushed")
}
