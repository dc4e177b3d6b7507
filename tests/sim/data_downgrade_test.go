package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/signing"
)

// downgrade gives the database a new image, and pushes a tag that downgrades it. That must take effect only if the
// service has an HTTP route, as an application with SQLite has. The invariants check that it loses no write.
func (d *dataRun) downgrade() {
	converges := func(c composeFile, message string) bool {
		return d.submit(c, message) && d.await(effectTimeout,
			func() bool { return d.settled() && d.deployment(d.status()).Revision == d.git.head })
	}
	c := d.edit()
	c.routed = d.dice.IntN(4) > 0
	if !converges(c, "Prepare a release") {
		return
	}
	good := d.git.head
	c.db = "db:2"
	if !converges(c, "Release a new image") {
		return
	}
	d.say("git: downgrade to the previous release")
	name := signing.QualifiedName(c.folder, c.environment)
	options := signing.RollbackOptions{Downgrade: true, Services: []string{"db"}}
	d.git.tag(options.TagName(name, fmt.Sprint(len(d.commits))), good, "Roll back", time.Now())
	hasReturned := d.await(2*effectTimeout, func() bool {
		state := d.deployment(d.status())
		runsOldImage := func(s status.Service) bool { return s.Name == "db" && s.Revision == good }
		return d.settled() && slices.ContainsFunc(state.Services, runsOldImage)
	})
	switch {
	case hasReturned && c.routed:
		d.count(eventDowngrade)
	case hasReturned:
		d.fail("a tag has downgraded a service without a route")
	}
}
