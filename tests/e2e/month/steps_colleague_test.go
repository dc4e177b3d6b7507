package month

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

// addAndRemoveColleague adds carol, who approves a change and gets two tokens. alice then removes her, and follows the
// printed list.
func addAndRemoveColleague(m *month) {
	key := m.NewKey("carol")
	carol := m.NewShell(m.t, m.Any(), key, m.Clone(key))
	decrypt := "git pull -q --ff-only && sops decrypt " + m.shop.ownFile("secrets.sops.env") + " >/dev/null"
	before := m.shop.checkServed()

	m.alice.Write(map[string]string{"carol.pub": key.Public})
	added := m.alice.Run("jaco bootstrap signer add carol ~/carol.pub")
	signed := m.signAsPrinted(added)
	m.wantText(m.approveEverything(m.bob), "new readers: carol")
	m.runPrinted(m.alice, added, "jaco bootstrap token ")
	m.alice.Run("jaco bootstrap token --read --name carol-laptop --owner alice")
	carol.Run(decrypt)
	if m.shop.checkServed() != before {
		m.t.Errorf("a new reader has restarted the shop:\n%s", signed)
	}
	m.Check(m.Repo.Write(map[string]string{m.blog.file("notes/carol.md"): "carol has joined.\n"}))
	m.push("Welcome carol")
	m.approveEverything(carol)
	m.wantText(m.alice.Run("jaco audit -o wide"), `carol approved "Welcome carol" for blog`)

	removed := m.alice.Run("jaco bootstrap signer remove carol")
	m.t.Logf("$ jaco bootstrap signer remove carol\n%s", removed)
	m.wantText(removed, "PolicyOutdated until then:\n     - blog@prod\n", "# carol, owner: carol", "# carol-laptop, owner: alice", ": DB_PASSWORD")
	own, _, _ := strings.Cut(removed, "These stay valid too")
	m.runPrinted(m.alice, own, "jaco bootstrap token --revoke ")
	m.signAsPrinted(removed)
	m.wantText(m.approveEverything(m.bob), "removed readers: carol")
	m.shop.waitUntilServed()
	m.Eventually(waitTimeout, "no approval and no token of carol to be in use", func(st *status.Status) (bool, string) {
		for _, token := range st.Tokens {
			if strings.HasPrefix(token.Name, "carol") && token.RevokedAt == nil {
				return false, "token " + token.Name + " is not revoked"
			}
		}
		return len(st.Sync.Outdated)+len(st.Sync.Pending) == 0, stage.Summary(st)
	})
	if out, code := carol.Try(decrypt); code == 0 {
		m.t.Errorf("carol can still decrypt the shop's secrets:\n%s", out)
	}

	// The list also has the secrets. The plan stops alice from changing only the database's variable.
	file := regexp.MustCompile(`(deployments/` + m.database.name + `/\S+): DB_PASSWORD`).FindStringSubmatch(removed)
	if file == nil {
		m.t.Fatalf("the list lacks the database's password:\n%s", removed)
	}
	plan := m.alice.Run("echo changed | jaco bootstrap secret " + file[1] + " DB_PASSWORD && jaco status plan && git restore deployments")
	m.wantText(strings.Join(strings.Fields(plan), " "), "does not change the password of an existing database")
}

// runPrinted runs the indented commands in a command's output that start with a prefix.
func (m *month) runPrinted(shell *stage.Shell, output, prefix string) {
	m.t.Helper()
	commands := regexp.MustCompile(`(?m)^ {5}`+prefix+`.*`).FindAllString(strings.ReplaceAll(output, "\\\n", ""), -1)
	if len(commands) == 0 {
		m.t.Fatalf("no command starts with %q in:\n%s", prefix, output)
	}
	for _, command := range commands {
		shell.Run(command)
	}
}

// signAsPrinted lets alice sign and push her edits with the command in an output, and returns the review.
func (m *month) signAsPrinted(output string) string {
	m.t.Helper()
	command := stage.SignCommand(m.t, output)
	review := m.alice.Run(command + " --yes")
	m.t.Logf("$ %s\n%s", command, review)
	return review
}

// approveEverything approves all that waits, waits for the rollouts, and returns the review.
func (m *month) approveEverything(shell *stage.Shell) string {
	m.t.Helper()
	out := shell.Run("jaco audit review --sign --yes")
	m.alice.Run("jaco status --wait")
	return out
}

func (m *month) wantText(text string, parts ...string) {
	m.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			m.t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

// renewExpiringSigner lets the bot expire in two weeks. alice then follows the warning.
func renewExpiringSigner(m *month) {
	const remedy = "Change valid_until in trust.yaml"
	setExpiry := func(days int) {
		m.alice.Run("git pull -q --ff-only")
		policy := m.openYAML("trust.yaml")
		policy.set("signers.bot.valid_until", time.Now().AddDate(0, 0, days).Format(time.DateOnly))
		policy.save()
		m.pushTrust("Set the expiry of the bot")
	}
	setExpiry(14)
	m.waitUntilPrinted("jaco status", `signer bot expires at \S+\s+`+remedy)
	setExpiry(365)
	if out := m.alice.Run("jaco status"); strings.Contains(out, remedy) {
		m.t.Errorf("status still warns:\n%s", out)
	}
}

// loseRecoveryKey removes a key of bob's that is also a recovery key. alice then follows the warning.
func loseRecoveryKey(m *month) {
	const remedy = "jaco status cluster --patch"
	setSigningKeys := func(keys string) {
		m.alice.Run("git pull -q --ff-only")
		m.openYAML("trust.yaml").set("signers.bob.keys", keys)
		m.pushTrust("Change the keys of bob")
	}
	setRecoveryKey := func(key string) {
		m.openYAML("cluster.yaml").set("backup.recovery_keys", fmt.Sprintf("[%q]", strings.TrimSpace(key)))
		m.pushAllApproved("Change the recovery key")
		m.alice.Run("jaco status --wait")
	}
	laptop := m.NewKey("laptop").Public
	setSigningKeys(fmt.Sprintf("[keys/bob.pub, %q]", strings.TrimSpace(laptop)))
	setRecoveryKey(laptop)
	setSigningKeys("[keys/bob.pub]")
	m.alice.Run(m.waitUntilPrinted("jaco status",
		`backup\.recovery_keys\[0\] is a removed, replaced (?s:.*?)(`+remedy+`.*)`)[1])
	m.pushAllApproved("Replace the recovery key")
	m.alice.Run("jaco status --wait")
	if out := m.alice.Run("jaco status"); strings.Contains(out, remedy) {
		m.t.Errorf("status still warns:\n%s", out)
	}
}
