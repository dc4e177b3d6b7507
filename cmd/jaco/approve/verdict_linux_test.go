package approve_test

import (
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const webOnly = "services:\n  web: {image: \"web:1\"}\n"

// routeTo returns a jaco.yaml with one public route to the service web.
func routeTo(address string) string {
	return "routes: [{" + address + ", service: web, port: 80}]\n"
}

// verdictOf returns the lines from the outcomes of a review up to its first question.
func verdictOf(review string) string {
	_, verdict, _ := strings.Cut(review, "With your ")
	verdict, _, _ = strings.Cut(verdict, "[y/N]")
	return verdict
}

func TestReviewRefusesADomainOfAnotherDeployment(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	check(t, m.Write(map[string]string{"deployments/shop/jaco.yaml": routeTo("domain: shop.example.com")}))
	out := m.Type(signEdits)
	wantParts(t, out, "shop.example.com", "Pushed")
	wantParts(t, verdictOf(out), "shop waits: bob or carol must approve it", "!! ", "!needs more")
	wantParts(t, m.As("bob").Type("audit review --sign"), "shop starts with 2 approvals", "!\n! ")

	check(t, m.Write(map[string]string{
		"deployments/docs/compose.yaml": webOnly,
		"deployments/docs/jaco.yaml":    routeTo("domain: shop.example.com, path: /help"),
	}))
	const privilege = "domain:shop.example.com"
	wantParts(t, m.As("alice").Type(signEdits), "would refuse the change", privilege, "![y/N]", "!Pushed", "!waits")

	m.Sh("git switch -qc pr && git add -A && git commit -qm Docs && git switch -q main")
	wantParts(t, m.As("bob").Type(clitest.SignHead), "You cannot approve docs", privilege, "![y/N]", "!starts")
	m.Sh("git merge -q pr")
	m.Push()
	wantParts(t, m.Type("audit review --sign"), "You cannot approve docs", privilege, "![y/N]", "!starts")
}

func TestRefusalIsTheOnlyOutput(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	check(t, m.As("root").Write(map[string]string{
		"cluster.yaml":                  "sync: {interval: 1s}\n",
		"deployments/docs/compose.yaml": webOnly,
	}))
	out := m.Type(signEdits)
	wantParts(t, out, "nothing was pushed", "sync.interval", "!takes effect", "!web:1")
	if lines := strings.Count(strings.TrimSpace(out), "\n") + 1; lines > 5 {
		t.Errorf("the refusal has %d lines:\n%s", lines, out)
	}
}

func TestVerdictListsRestartsLast(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	const db = "  db: {image: \"db:1\", volumes: [\"data:/data\"]}\n"
	const rest = "  worker: {image: \"worker:1\"}\nvolumes: {data: {}}\n"
	m.Commit(t, m.Keys["alice"], map[string]string{clitest.ShopFile: clitest.TeamShop + db + rest})
	m.Push()
	m.Sh(editA + " && sed -i 's/db:1/db:1.1/; /worker/d' " + clitest.ShopFile)
	verdict := verdictOf(m.Type(signEdits))
	wantParts(t, verdict, "shop starts with 1 approval (alice)", "In shop, worker stops.",
		"In shop, db restarts, and its clients wait.", "In shop, web restarts, and keeps serving.",
		"Sign and push this change?", "!A: a1")
}

func TestApprovalSentencesNameWhoMustAct(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	m.Sh(editA)
	const sentence = "shop waits: bob or carol must approve it"
	short := verdictOf(m.Type("audit review ."))
	wide := verdictOf(m.Type("audit review . -o wide"))
	wantParts(t, short, sentence, "!1 of 2")
	wantParts(t, wide, sentence, "1 of 2")
	m.Sh("git checkout -q .")

	// A squash merge replaces the signature of a policy's author.
	m.Sh("git switch -qc pr")
	m.As("root").Edit("trust.yaml", "s/^version: 1/version: 2/")
	m.Squash()
	out := m.As("bob").Run("", "audit review trust")
	wantParts(t, verdictOf(out), "trust waits: root must approve it", "!0 of 1")
}

func TestApprovalOfAPullRequestCountsForANewEnvironment(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	m.Sh("sed -i 's|\\[\"deployments/\\*\\*\"\\]|&, approvals: 2|' trust.yaml")
	m.Type(signEdits)
	m.As("bob").Type("audit review --sign")
	m.As("root").Run("", "bootstrap environment add shop staging")
	m.PushPolicy()
	m.Sh("git switch -qc pr")
	wantParts(t, m.Type(signEdits), "to the branch pr", "!error")

	out := m.As("bob").Type(clitest.SignHead)
	wantParts(t, out, "shop@prod and shop@staging start with 2 approvals", "Pushed the tag",
		"!no longer backed up", "!existing database", "!restarts", "!error")
	m.Squash()
	m.WantWaiting()
	m.MustBeApproved("shop--staging", true)
}

func TestRemovalOfAColleagueTakesOneQuestionEach(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m := clitest.NewTeam(t, "rules: [{paths: ['deployments/**'], approvals: 2}]\n")
	m.Serve()
	m.As("root").Sh("git branch -qu origin/main")
	t.Setenv("SOPS_AGE_SSH_PRIVATE_KEY_FILE", m.Keys["root"].Private)
	const file = "deployments/shop/pw.sops.txt"
	m.SetSecret("same", file)
	const database = "services:\n  db: {image: \"db:1\", secrets: [pw]}\nsecrets: {pw: {file: pw.sops.txt}}\n"
	check(t, m.Write(map[string]string{
		clitest.ShopFile:                database,
		"deployments/docs/compose.yaml": webOnly,
	}))
	m.PushAll("root")
	m.As("carol").Run("", "audit review --sign --yes")
	m.WantWaiting()
	oldKey := m.DataKeyOf("carol", file)

	out := m.As("root").Type("bootstrap signer remove carol --sign")
	clitest.WantOnce(t, out, "[y/N]")
	wantParts(t, out, "is in force", "!restart", "!\nerror")
	m.WantOtherDataKey(file, oldKey)

	out = m.As("bob").Type("audit review --sign")
	clitest.WantOnce(t, out, "[y/N]")
	wantParts(t, verdictOf(out), "docs", "shop", "!restart")
	m.WantWaiting()
	if len(m.Node.Outdated) > 0 {
		t.Errorf("after one review of each person, %+v need an approval", m.Node.Outdated)
	}
}

func TestRemovalRenewsTheApprovalsOfTheColleague(t *testing.T) {
	m := newEditingTeam(t, "rules: [{paths: ['deployments/**']}]\n")
	m.Commit(t, m.Keys["carol"], map[string]string{"deployments/docs/compose.yaml": webOnly})
	m.Push()
	out := m.As("root").Type("bootstrap signer remove carol --sign")
	clitest.WantOnce(t, out, "[y/N]")
	wantParts(t, verdictOf(out), "docs is approved again")
	wantParts(t, out, "!a signer runs", "!\nerror")
	if len(m.Node.Outdated) > 0 {
		t.Errorf("%+v need an approval", m.Node.Outdated)
	}
}

func TestYesSkipsTheChangeOfARevokedKey(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(2))
	m.As("carol").Edit(clitest.ShopFile, "s/a0/stolen/")
	m.Commit(t, m.Keys["alice"], map[string]string{"deployments/docs/compose.yaml": webOnly})
	m.Push()
	fingerprint := strings.Fields(m.Sh("ssh-keygen -lf " + m.PublicKeyFile("carol")))[1]
	m.As("root").Sh(`echo 'revoked: [{key: "` + fingerprint + `", compromised: true}]' >> trust.yaml`)
	wantParts(t, m.Type(signEdits), "is in force")

	out := m.As("bob").Run("", "audit review --sign --yes")
	wantParts(t, out, "The change of shop is skipped, because a revoked key", "docs starts", "!stolen")
	m.WantWaiting("shop")
	tags := m.Sh("git -C " + m.Origin + " tag")
	wantParts(t, m.As("alice").Run("", "audit review --sign --yes"), "is skipped", "error: nothing was signed")
	if after := m.Sh("git -C " + m.Origin + " tag"); after != tags {
		t.Errorf("the tags are now:\n%s", after)
	}
}

func TestReviewOfClusterSettingsHasNoCiphertext(t *testing.T) {
	m := newEditingTeam(t, clitest.TeamRules(1))
	recipient := rig.Must[*age.X25519Recipient](t)(age.ParseX25519Recipient(clitest.UnitKey(t, "cluster").Recipient()))
	hidden := []string{"!AGE ENCRYPTED", "!error"}
	setPassword := func(password string) {
		var text strings.Builder
		armored := armor.NewWriter(&text)
		plain, err := age.Encrypt(armored, recipient)
		check(t, err)
		rig.Must[int](t)(plain.Write([]byte(password)))
		check(t, plain.Close())
		check(t, armored.Close())
		settings := "registries:\n  registry.example.com:\n    username: deploy\n    password: |\n"
		for line := range strings.Lines(text.String()) {
			settings += "      " + line
			if len(line) > 64 {
				hidden = append(hidden, "!"+line[40:64])
			}
		}
		check(t, m.Write(map[string]string{"cluster.yaml": settings}))
	}
	m.As("root")
	for _, password := range []string{"first", "second"} {
		setPassword(password)
		for _, line := range []string{"audit review . -o wide", signEdits} {
			wantParts(t, m.Type(line), append(hidden, "password", "(encrypted)")...)
		}
	}
	m.Sh("sed -i s/registry.example.com/other.example.com/ cluster.yaml")
	wantParts(t, m.Type("audit review . -o wide"), append(hidden, "other.example.com")...)
	m.Sh("rm cluster.yaml")
	wantParts(t, m.Type("audit review ."), append(hidden, "registry.example.com")...)
}

func TestPatchIsSigned(t *testing.T) {
	m := newEditingTeam(t, "rules: [{paths: ['deployments/**']}]\n")
	m.As("root").Sh("printf '    cap_add: [NET_ADMIN]\\n    colour: red\\n' >> " + clitest.ShopFile)
	patch, _ := m.Streams("status plan --patch")
	wantParts(t, patch, "cap:NET_ADMIN")

	m.Sh("sed -i /colour/d " + clitest.ShopFile)
	out := m.Type("status plan --patch --sign")
	clitest.WantOnce(t, out, "[y/N]")
	wantParts(t, out, "cap:NET_ADMIN", "is in force", "shop  Synced  Healthy", "!error")
	m.WantClean()
	m.MustBeApproved("shop", true)
}
