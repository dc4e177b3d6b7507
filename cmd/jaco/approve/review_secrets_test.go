package approve_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/clitest"
)

func TestReviewSummarizesSecrets(t *testing.T) {
	m := clitest.NewTeam(t, "rules: [{paths: [\"deployments/**\"], approvals: 2}]\n", "prod", "staging")
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	m.As("alice").Sh("git branch -qu origin/main")
	m.Serve()
	review := func(task string, parts ...string) {
		t.Helper()
		m.PushAll("alice")
		out := m.As("bob").Run("y\n", "audit review --sign")
		t.Logf("%s takes %d lines:\n%s", task, strings.Count(out, "\n"), out)
		wantParts(t, out, parts...)
		m.Sync()
		m.As("alice")
	}

	const file = "deployments/pay/env/prod/password.sops.txt"
	check(
		t,
		m.Write(
			map[string]string{
				"deployments/pay/compose.yaml":  "services: {db: {image: db:1}}\n",
				"deployments/pay/env/prod/.env": "\n",
			},
		),
	)
	review("a new deployment")
	check(t, m.Write(map[string]string{
		"deployments/pay/compose.yaml": "services: {db: {image: db:1, secrets: [password]}}\nsecrets: {password: {file: password.sops.txt}}\n",
	}))
	m.SetSecret("one", file)
	review(
		"a new secret",
		"File "+file+" (new file): values: added data; new readers: alice, bob, ",
		"pay@prod starts",
		"!(data key)",
	)

	check(t, m.Write(map[string]string{"deployments/pay/env/staging/.env": "\n"}))
	m.SetSecret("two", "deployments/pay/env/staging/password.sops.txt")
	review("staging", "values: added data; new readers: alice, bob, ", "!(data key)")
	m.Run("y\n", "audit review --sign") // a commit does not approve a new environment
	m.Sync()
	m.WantWaiting()

	before := m.ParseSecret(file).ValuesDigest()
	m.Sh("ssh-keygen -q -t ed25519 -N '' -f .git/frank")
	added := m.Run("", "bootstrap signer add frank .git/frank.pub")
	wantParts(t, added, "frank can now read")
	if !slices.Equal(before, m.ParseSecret(file).ValuesDigest()) {
		t.Error("a new signer changes the encrypted values or the MAC")
	}
	m.As("root").PushPolicy()
	m.As("alice")
	wantParts(t, m.Run("", "status plan --offline"), "!replaced", "!secrets.password")
	review("a new reader", ": new readers: frank\n", "pay@prod and pay@staging are approved", "!start",
		"!secrets.password", "!(data key)")

	m.SetSecret("", "--rotate "+file)
	review("a rotation", "values: encrypted again", "pay@prod is approved", "!start", "!secrets.password")

	m.SetSecret("three", file)
	review("a new value", "values: changed data", "pay@prod starts", "db restarts")

	wantParts(t, m.Run("", "bootstrap signer remove carol"), "!error")
	m.As("root").PushPolicy()
	review("a removed signer", "removed readers: carol\n", "!ssh-ed25519")
}
