package approve_test

import (
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/tests/harness/clitest"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

const (
	prodSecret    = clitest.ProdFolder + "db.sops.txt"
	stagingReads  = "shop@staging can read " + prodSecret
	stagingSecret = clitest.StagingFolder + "db.sops.txt"
)

func recipientOf(m *clitest.Team, deployment string) string {
	return strings.TrimSpace(m.Run("", "status recipient "+deployment))
}

// addReader gives a file another reader, as sops does. The user must be able to decrypt the file.
func addReader(m *clitest.Team, path, key string) {
	file := m.ParseSecret(path)
	rewrite := secretfile.Rewrite{
		Identities: secretfile.FindIdentities(m.T.Context(), m.Dir),
		Path:       path,
		Data:       []byte(m.Sh("cat " + path)),
		File:       file,
		Recipients: append(readers.Listed(file), key),
	}
	data := rig.Must[[]byte](m.T)(rewrite.Rotate(m.T.Context()))
	check(m.T, m.Write(map[string]string{path: string(data)}))
}

func TestOtherEnvironmentGetsNoSecret(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	staging := recipientOf(m, "shop@staging")
	wantParts(t, m.Run("old", "bootstrap secret "+prodSecret+" --age "+staging), "--age names the key of shop@staging")
	for _, state := range []string{"new", "changed"} {
		m.SetSecret(state, prodSecret)
		addReader(m, prodSecret, staging)
		out := m.Type(signEdits)
		wantParts(t, out, stagingReads, "!Pushed")
		m.Sh("rm " + prodSecret)
		m.SetSecret(state, printedSecretCommand(t, out))
		wantParts(t, m.Type(signEdits), "Pushed", "!error")
	}
	wantParts(t, originHistory(m), "!"+staging)

	for _, command := range []string{"cp", "mv"} {
		m.Sh(command + " " + prodSecret + " " + stagingSecret)
		wantParts(t, m.Type(signEdits), "shop@prod can read "+stagingSecret, "!Pushed")
	}
}

func TestPreviewGetsNoSecret(t *testing.T) {
	m := clitest.NewImportedTeam(t)
	wantParts(t, m.Type("bootstrap environment add shop a b --preview --domain '{env}.example.net' --sign"), "!error")
	const file = "deployments/shop/env/a/key.sops.txt"
	wantParts(t, m.Run("value", "bootstrap secret "+file+" --age "+recipientOf(m, "shop@b")), "the key of shop@b")
	m.Sh("cp deployments/shop/env/b/users.sops.txt " + file)
	wantParts(t, m.Type(signEdits), "shop@b can read "+file, "!Pushed")
}

func TestSharedSecretIsNotForAnEnvironmentThatReplacesIt(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	const file = "deployments/shop/db.sops.txt"
	m.SetSecret("live", file+" --environment prod")
	m.SetSecret("test", stagingSecret)
	addReader(m, file, recipientOf(m, "shop@staging"))
	out := m.Type(signEdits)
	wantParts(t, out, "shop@staging can read "+file, "!Pushed")
	m.Sh("rm " + file)
	m.SetSecret("new", printedSecretCommand(t, out))
	wantParts(t, m.Type(signEdits), "Pushed", "!error")
}

func TestForeignReaderIsNotApproved(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	m.SetSecret("old", prodSecret)
	m.PushAll("alice")
	addReader(m, prodSecret, recipientOf(m, "shop@staging"))
	m.PushAll("erin")
	out := m.As("bob").Run("", "audit review --sign --yes")
	wantParts(t, out, "You cannot approve shop@prod, because "+stagingReads, "!Pushed")
	wantParts(t, m.Run("", "audit review"), "\n! shop@prod: "+stagingReads, "You cannot approve shop@prod")
	m.WantWaiting("shop")
}

func TestApprovedForeignReaderIsNotKept(t *testing.T) {
	m := clitest.NewStagingTeam(t)
	staging := recipientOf(m, "shop@staging")
	m.SetSecret("old", prodSecret)
	addReader(m, prodSecret, staging)
	m.PushAll("alice")

	addReader(m, prodSecret, recipientOf(m, "shop@prod"))
	wantParts(t, m.Type(signEdits), stagingReads, "!Pushed")
	for _, command := range []string{
		"bootstrap secret " + prodSecret,
		"bootstrap secret --rotate " + prodSecret,
		"bootstrap signer remove carol",
	} {
		m.Sh("git checkout -q .")
		wantParts(t, m.Run("new", command), "!error")
		wantParts(t, m.Sh("cat "+prodSecret), "!"+staging)
	}
}
