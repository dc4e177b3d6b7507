package month

import (
	"slices"
	"strings"
)

// changeAPIKey adds an API key to the imported file that has the database's password, and then changes that key.
func changeAPIKey(m *month) {
	_, database := m.RunningContainer(m.shop.name, "db")
	secret := "jaco bootstrap secret " + m.shop.ownFile("secrets.sops.env") + " API_KEY"
	m.alice.Run("echo first | " + secret)
	m.edit(m.shop.file("compose.yaml"), `(\s+)MESSAGE: `, "${1}API_KEY: $${API_KEY:-none}$0")
	m.shop.pushApproved("Add an API key")
	m.shop.waitForRollout()

	before := m.shop.checkServed()
	m.wantText(m.alice.Run("echo second | "+secret)+"\n", "these services restart: "+m.shop.qualifiedName()+"/web\n")
	m.push("Change the API key")
	review := m.bob.Run("jaco audit review " + m.shop.qualifiedName() + " --sign --yes")
	if !strings.Contains(review, "API_KEY") || slices.Contains(strings.Fields(review), "POSTGRES_PASSWORD:") {
		m.t.Errorf("the review must name only the API key:\n%s", review)
	}
	m.shop.waitForRollout()
	m.shop.waitForRestart(before)

	m.edit(m.shop.file("compose.yaml"), `\s+API_KEY: .*`, "")
	m.alice.Run(secret + " --remove")
	m.shop.pushApproved("Remove the API key")
	m.shop.waitForRollout()
	if _, now := m.RunningContainer(m.shop.name, "db"); now != database {
		m.t.Errorf("the database's container %s was replaced by %s", database, now)
	}
}

// rotatePassword changes the password of a database that is backed up before each update. The rollout must not wait for
// a dump, which would log in with the old password.
func rotatePassword(m *month) {
	earlier := m.alice.Run("jaco status backup-requests")
	before := m.shop.checkServed()
	m.SQL(m.shop.name, "ALTER ROLE postgres PASSWORD 'rotated'")
	m.alice.Run("echo rotated | jaco bootstrap secret " + m.shop.ownFile("secrets.sops.env") + " DB_PASSWORD")
	m.shop.pushApproved("Rotate the database password")
	m.shop.waitForRollout()
	m.shop.waitForRestart(before)
	if requests := m.alice.Run("jaco status backup-requests"); requests != earlier {
		m.t.Errorf("the new password has waited for a backup:\n%s", requests)
	}
	undoRollbackOfPassword(m)
}

// undoRollbackOfPassword rolls a new database password back, and then deploys it again. It follows the advice of status each time.
func undoRollbackOfPassword(m *month) {
	show := "jaco status " + m.shop.qualifiedName()
	rollback := m.mustPrint(show, `first set the previous password in the database.* run: (.*)`)[1]
	m.SQL(m.shop.name, "ALTER ROLE postgres PASSWORD 's3cr3t-of-the-shop'")
	before := m.shop.checkServed()
	m.bob.Run(rollback + " --yes")
	m.shop.waitForRestart(before)

	m.mustPrint(show, "If the rollback was a mistake, .* a new environment variable")
	before = m.shop.checkServed()
	m.edit(m.shop.file("compose.yaml"), `(\s+)MESSAGE: `, "${1}UNDO: rollback$0")
	m.SQL(m.shop.name, "ALTER ROLE postgres PASSWORD 'rotated'")
	m.shop.pushApproved("Undo the rollback")
	m.shop.waitForRollout()
	m.shop.waitForRestart(before)
}
