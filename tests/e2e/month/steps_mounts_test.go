package month

import (
	"maps"

	"github.com/jaco-sh/jaco/cluster/status"
)

// moveMount gives the blog a search service, and then moves that service's volume to another path. The hold stops nothing,
// and --patch does not guess the answer.
func moveMount(m *month) {
	compose := m.openYAML(m.blog.file("compose.yaml"))
	compose.set("services.search", `{image: "${REGISTRY}/app:${WEB_TAG}", networks: [proxy], volumes: ["index:/old"]}`)
	compose.set("volumes", "{index: {x-jaco-prune: true}}")
	m.blog.pushApproved("Add a search")
	m.blog.waitForRollout()

	running := m.Started("blog")
	compose.set("services.search.volumes", `["index:/new"]`)
	m.mustPrint("jaco status plan", `would\s+be\s+held`)
	m.blog.pushApproved("Move the index")
	m.blog.waitForStatus("to be held", func(d *status.Deployment) bool { return d.Outcome.State == status.OutcomeHeld })
	m.mustPrint("jaco status blog", `at\s+/new\s+instead\s+of\s+/old(?s:.*)revert the whole change(?s:.*)x-jaco-leave-data`)
	if now := m.Started("blog"); !maps.Equal(now, running) {
		m.t.Errorf("containers changed during the hold: %v became %v", running, now)
	}
	m.mustPrint("jaco status blog --patch 2>&1 || true", "choose a remedy")
	m.alice.Run("jaco status blog --patch --choose 1 | git apply")
	m.blog.pushApproved("Confirm the new path")
	m.blog.waitForRollout()

	m.alice.Run("git restore --source HEAD~3 -- " + m.blog.file(""))
	m.blog.pushApproved("Remove the search")
	m.blog.waitForRollout()
}
