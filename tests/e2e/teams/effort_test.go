package teams

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program database ./tests/e2e/data/database

// TestEffortOfATeam counts the command lines of four people who require two approvals. Every line that a person types
// counts once, including waits, checks, clones and the handling of keys. File edits, pipeline runs, chat messages and
// the forge's buttons do not count.
func TestEffortOfATeam(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	newTrial(t).measure(effort{commands: 57, questions: 30, reviewLines: 1000}, []task{
		{"create-and-connect", createAndConnect},
		{"first-deployment", deployFirst},
		{"three-colleagues", addThreeColleagues},
		{"require-reviews", requireReviews},
		{"backups", setUpBackups},
		{"staging", addStaging},
		{"three-previews", addThreePreviews},
		{"bots", addTwoBots},
		{"release", releaseBuild},
		{"roll-back-and-fix", rollBackAndReleaseFix},
		{"pull-request", changeByPullRequest},
		{"new-secret", addKeyToEnvironments},
		{"change-api-key", changeProductionKey},
		{"database-password", changeDatabasePassword},
		{"remove-colleague", removeBob},
	})
}

// TestEffortAlone is like TestEffortOfATeam for one person, who has only production.
func TestEffortAlone(t *testing.T) {
	stage.Full(t)
	t.Parallel()
	newTrial(t).measure(effort{commands: 16, questions: 9, reviewLines: 250}, []task{
		{"create-and-connect", createAndConnect},
		{"first-deployment", deployFirst},
		{"backups", setUpBackups},
		{"bot", addOneBot},
		{"roll-back-and-fix", rollBackAndResume},
		{"edit", changeDirectly},
		{"new-secret", addKey},
		{"change-api-key", changeKey},
	})
}

// task is a row of the table. It ends with a check of its result.
type task struct {
	name string
	run  func(*trial)
}

// effort is the cost of one or more tasks.
type effort struct {
	commands    int
	questions   int // that end with [y/N]
	values      int // hidden prompts
	reviewLines int // the whole output of the commands that ask a question
	waitLines   int // the part of reviewLines that reports progress, which depends on the machine's speed
	lines       int // the output of all commands
}

func (e *effort) add(other effort) {
	e.commands += other.commands
	e.questions += other.questions
	e.values += other.values
	e.reviewLines += other.reviewLines
	e.waitLines += other.waitLines
	e.lines += other.lines
}

func (e *effort) row(name string) string {
	return fmt.Sprintf("%s\t%d\t%d\t%d\t%d\t%d\n", name, e.commands, e.questions, e.values, e.reviewLines, e.lines)
}

// trial is the state that the tasks share.
type trial struct {
	*stage.Cluster
	host *rig.GitHTTP // serves a bare repository, which the node polls

	alice, bob, carol, dave *computer // only alice exists at first
	runner                  *computer
	builds                  int // the number of pipeline runs

	// sites has the release that each domain must serve.
	sites map[string]release
	// spent is the effort of the current task.
	spent effort
}

// newTrial starts a registry, a git host with an empty repository, and a node without a cluster.
func newTrial(t *testing.T) *trial {
	docker := rig.Tool(t, "docker")
	rig.Tool(t, "jq")
	images := []rig.Image{stage.BusyBoxImage(t), databaseImage(t)}
	c := stage.NewCluster(t, stage.ClusterConfig{Nodes: 1, NoInit: true, Registry: true, Images: images})
	tr := &trial{Cluster: c, sites: map[string]release{}}
	c.Check(c.Git.InitBare(t.Context(), tr.origin()))
	tr.host = rig.StartGitHTTP(t, &c.Rig.LAN.Space, filepath.Dir(tr.origin()))
	tr.writeFiles(tr.nodeHome(), 0o700, map[string]string{
		"jaco": fmt.Sprintf(
			"#!/bin/sh\nexec %q --socket %q \"$@\"\n",
			rig.Must[string](t)(rig.Bin("jaco")),
			c.Member(0).Socket,
		),
		"docker":    fmt.Sprintf("#!/bin/sh\nexec %q --host %q \"$@\"\n", docker, c.Member(0).Node.Engine.Host()),
		"git-token": tr.host.User + ":" + tr.host.Password,
	})
	tr.alice = tr.newComputer(c.Alice)
	return tr
}

// t returns the current task's test.
func (tr *trial) t() *testing.T { return tr.T.(*testing.T) }

// origin returns the directory of the bare repository.
func (tr *trial) origin() string { return filepath.Join(tr.Rig.Dir, "repositories/fleet.git") }

// nodeHome returns root's home on the node, which also has the node's programs.
func (tr *trial) nodeHome() string { return filepath.Join(tr.Rig.Dir, "home-root") }

// count adds a finished command to the current task.
func (tr *trial) count(d *dialog) {
	cost := effort{commands: 1, questions: d.questions, values: d.values, lines: bytes.Count(d.screen, []byte("\n"))}
	if d.questions > 0 {
		cost.reviewLines = cost.lines
		cost.waitLines = bytes.Count(d.screen, []byte("\nWaiting for "))
	}
	tr.spent.add(cost)
}

// measure runs the tasks as subtests, and logs their effort. It stops at the first failure.
func (tr *trial) measure(limit effort, tasks []task) {
	var total effort
	rows := "TASK\tCOMMAND LINES\tQUESTIONS\tSECRET PROMPTS\tLINES OF REVIEWS\tALL OUTPUT\n"
	for _, task := range tasks {
		tr.spent = effort{}
		passed := tr.t().Run(task.name, func(t *testing.T) {
			tr.In(t)
			task.run(tr)
			tr.checkFinished()
		})
		if !passed {
			return
		}
		total.add(tr.spent)
		rows += tr.spent.row(task.name)
	}
	var table strings.Builder
	columns := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprint(columns, rows, total.row("total"))
	tr.Check(columns.Flush())
	tr.t().Logf("effort:\n%s", &table)
	if total.commands > limit.commands {
		tr.t().Errorf("the tasks took %d command lines, want at most %d", total.commands, limit.commands)
	}
	if total.questions > limit.questions {
		tr.t().Errorf("the tasks asked %d questions, want at most %d", total.questions, limit.questions)
	}
	if lines := total.reviewLines - total.waitLines; lines > limit.reviewLines {
		tr.t().Errorf("the reviews had %d lines without their progress, want at most %d", lines, limit.reviewLines)
	}
}
