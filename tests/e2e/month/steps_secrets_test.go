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
	review := m.bob.Run("yes | jaco audit review " + m.shop.qualifiedName() + " --sign")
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
