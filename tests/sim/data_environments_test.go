package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// environments are the names that the environment under test has in turn.
var environments = []string{"staging", "qa", "demo"}

// TestRebuiltClusterRestoresItsEnvironment starts a new cluster on a target that has the backups of its predecessor, and
// newer backups of another environment under the same name.
func TestRebuiltClusterRestoresItsEnvironment(t *testing.T) {
	playData(t, &eventCounts{counts: map[event]int{}}, 1, func(d *dataRun) {
		d.declareEnvironments()
		c := composeFile{folder: folders[0], environment: environments[0], web: "web:0", keep: 3}
		own := d.writes.add(write{at: simStart})
		d.archive.set(func() {
			for i, environment := range environments[:2] {
				holds := []int{own, d.writes.add(write{at: simStart, foreign: true})}[i]
				b := d.archive.addLocked(fmt.Sprintf("%016d", i), cluster.DataName{Deployment: c.name(), Volume: "data"}, simStart.Add(time.Duration(i-2)*time.Hour), holds)
				b.Environment, b.Verification = environment, cluster.VerifiedReadBack
			}
		})
		d.submit(c, "Deploy")
		if d.pass(time.Minute); d.serving {
			d.fail("the service has started without its data")
		}
		if !slices.ContainsFunc(d.status().Backups, func(b status.Backup) bool { return b.Lost != nil && b.Lost.Restore != "" }) {
			d.fail("status offers `jaco bootstrap restore volumes` no line: %+v", d.status().Backups)
		}
		if d.obey(); len(d.writes.missing(own, d.live.holds)) > 0 || d.git.allow != "" {
			d.fail("the service runs on %s without its data, or needed the privileges %q", d.live.place, d.git.allow)
		}
		if !d.await(3*backupTimeout, func() bool { return d.newestVerified >= 0 }) {
			d.fail("the restored volume is not backed up")
			return
		}
		d.archive.set(func() {
			if got := d.archive.saved[d.newestVerified].Environment; got != c.environment {
				d.fail("the new backup has the environment %q", got)
			}
		})
	})
}

// declareEnvironments makes the cluster run production and the other environments.
func (d *dataRun) declareEnvironments() {
	list := "[prod, " + strings.Join(environments, ", ") + "]"
	d.git.environments = fmt.Sprintf("environments: %s\nclusters:\n  main: {id: %q, environments: %[1]s}\n", list, d.status().Cluster.ID)
	d.pushTrust("Declare environments")
}

// giveUpValue returns the value of the Give-Up trailer for a copy.
func (d *dataRun) giveUpValue(at place) string {
	if environment := d.file().environment; environment != "" {
		return at.String() + "@" + environment
	}
	return at.String()
}

// tagCommand matches the command that approves a change.
var tagCommand = regexp.MustCompile(`git tag -s -m "([^"]*)" (approve/\S+) (\w+)`)

// approve pushes the approval tags that status prints, one at a time.
func (d *dataRun) approve() {
	for d.failed() == "" {
		pending := d.status().Sync.Pending
		if len(pending) == 0 {
			return
		}
		p := pending[d.dice.IntN(len(pending))]
		command := tagCommand.FindStringSubmatch(p.Command)
		if command == nil {
			d.fail("status prints no approval tag for %+v", p)
			return
		}
		d.say("git: tag %s", command[2])
		d.git.tag(command[2], d.git.head, command[1], time.Now())
		d.fetch()
		if !d.await(2*time.Minute, func() bool {
			sync := d.status().Sync
			return sync.Accepted != "" && !strings.Contains(fmt.Sprint(sync.Pending), command[0])
		}) {
			d.fail("the tag has no effect: %+v", d.status().Sync.Pending)
		}
	}
}

// allowEntry matches the entry of trust.yaml that a refusal suggests.
var allowEntry = regexp.MustCompile(`- \{deployment: .*\}`)

// grantPrivileges adds the entries that the plan's refusals suggest, and reports whether there were any.
func (d *dataRun) grantPrivileges(plan planOutput) bool {
	before := d.git.allow
	for _, refusal := range plan.Refused {
		if entry := allowEntry.FindString(refusal.Message); entry != "" && !strings.Contains(d.git.allow, entry) {
			d.git.allow += "  " + entry + "\n"
		}
	}
	if d.git.allow != before {
		d.pushTrust("Allow " + strings.TrimPrefix(d.git.allow, before))
	}
	return d.git.allow != before
}

// renameEnvironment renames the environment's folder, and then follows status. Half of the time the
// volume has x-jaco-prune.
func (d *dataRun) renameEnvironment() {
	d.returnNode()
	c := d.edit()
	if c.prune = d.dice.IntN(2) == 0; c.prune && !d.submit(c, "Prune the volume") {
		return
	}
	d.awaitCommit()
	pruned := c.prune
	c.environment = environments[(slices.Index(environments, c.environment)+1+d.dice.IntN(len(environments)-1))%len(environments)]
	c.prune = false
	if !d.submit(c, "Rename the environment") {
		return
	}
	d.count(eventEnvironmentRenamed)
	if pruned {
		d.count(eventPrunedEnvironmentRenamed)
	}
	d.pause()
	d.obey()
}

// isProduction reports whether a container belongs to production, while another environment is under
// test.
func (d *dataRun) isProduction(c *container) bool {
	return d.git.environments != "" && c.Labels[engine.LabelDeployment] == folders[0]
}

// checkProduction checks that production mounts only its own volume.
func (d *dataRun) checkProduction() {
	for _, m := range d.machines {
		m.engine.mu.Lock()
		for _, c := range m.engine.containers {
			if d.isProduction(c) && c.Mounts[0].Volume != "jaco_"+folders[0]+"_data" {
				d.fail("advice for another environment changed production: it mounts %s", c.Mounts[0].Volume)
			}
		}
		m.engine.mu.Unlock()
	}
}
