package sim

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// wiki is a second deployment, which keeps its data in a host path. Each machine has its own
// directory at that path.
type wiki struct {
	writes  map[*machine]int // the number of writes in each directory
	total   int              // the number of acknowledged writes
	last    *machine         // where the last write went
	running bool
}

// wikiFile returns the compose file of the wiki. Its image changes with some commits.
func wikiFile(c composeFile) string {
	deploy := ""
	if c.wikiNode != "" {
		deploy = `, deploy: {replicas: 0, placement: {constraints: ["node.hostname == ` + c.wikiNode + `"]}}`
	}
	return fmt.Sprintf("services:\n  wiki: {image: \"wiki:1%s\", stop_grace_period: 1s, volumes: [\"/srv/wiki:/data\"]%s}\n", c.node+c.wikiTag, deploy)
}

// serveWiki checks that the wiki runs only on the directory that has all writes, and writes to it.
func (d *dataRun) serveWiki() {
	w := d.wiki
	if w == nil {
		return
	}
	w.running = false
	for _, m := range d.machines {
		m.engine.mu.Lock()
		for _, c := range m.engine.containers {
			if c.Status != engine.StatusRunning || c.Labels[engine.LabelService] != "wiki" {
				continue
			}
			if w.writes[m] != w.total {
				d.fail("host path left behind: the wiki runs on %s, whose directory has %d of %d writes", m.name, w.writes[m], w.total)
			}
			w.writes[m]++
			w.total, w.last, w.running = w.total+1, m, true
		}
		m.engine.mu.Unlock()
	}
}

// loseWikiNode loses the node of the host path for longer than rescheduling takes.
func (d *dataRun) loseWikiNode() {
	d.returnNode()
	if !d.await(effectTimeout, func() bool { return d.wiki.running }) {
		return
	}
	d.lose(d.wiki.last)
	d.pass(time.Minute)
	d.count(eventHostPathNodeLost)
}

// awaitWiki checks that the wiki runs once the faults have ended. After the loss of all nodes it may
// wait instead, because a host path has no backup.
func (d *dataRun) awaitWiki() {
	if d.wiki == nil || d.await(effectTimeout, func() bool { return d.wiki.running }) {
		return
	}
	for _, deployment := range d.status().Deployments {
		if deployment.Name == "wiki" && (d.machinesMade == len(d.machines) || deployment.Reason == "") {
			d.fail("no service: the wiki is not running: %q", deployment.Reason)
		}
	}
}
