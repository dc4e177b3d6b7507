package commands

import (
	"strings"
	"sync"
	"testing"

	"github.com/jaco-sh/jaco/tests/harness/rig"
)

func TestMain(m *testing.M) { rig.Main(m, "commands") }

// row is one form of a command. It has either a check or an exemption.
type row struct {
	command string // the command's path without "jaco"; TestEveryCommandHasRow reads this field
	form    string // distinguishes the rows of one command
	check   func(*fleet)
	exempt  string // why the command needs no check
}

// The usual reasons for an exemption.
const (
	onlyHelp   = "it only prints the help of its subcommands"
	onlyLocal  = "it uses neither the repository nor the cluster's deployments"
	onlyStatus = "it prints a list from the node unchanged, and takes no deployment's name"
)

var table = []row{
	{command: "status", check: checkStatus},
	{command: "status logs", check: checkLogs},
	{command: "status usage", check: checkUsage},
	{command: "status events", check: checkEvents},
	{command: "audit", check: checkAudit},
	{command: "audit show", check: checkAuditShow},
	{command: "audit trace", check: checkAuditTrace},
	{command: "bootstrap token", check: checkToken},
	{command: "bootstrap export", check: checkExport},
	{command: "status plan", form: "config", check: checkConfig},
	{command: "status backups", check: checkBackups},
	{command: "bootstrap backup key", check: checkBackupKey},
	{command: "bootstrap restore files", check: checkRestoreFiles},
	{command: "bootstrap images", form: "polling", check: checkPolling},
	{command: "bootstrap images", form: "set", check: checkSet},
	{command: "bootstrap images", form: "promote", check: checkPromote},
	{command: "status plan", form: "online, offline and base", check: checkPlans},
	{command: "audit review", form: "waiting change", check: checkWaitingReview},
	{command: "audit review", form: "pull request", check: checkPullRequestReview},
	{command: "audit review", form: "rollback", check: checkRollbackReview},
	{command: "audit review", form: "restart", check: checkRestartReview},
	{command: "audit review", form: "exec", check: checkExecReview},
	{command: "bootstrap images", form: "pin", check: checkPin},
	{command: "status plan", form: "patch", check: checkPlanPatch},
	{command: "status plan", form: "offline patch", check: checkOfflinePatch},
	{command: "status", form: "patch", check: checkStatusPatch},
	{command: "status", form: "named patch", check: checkNamedPatch},
	{command: "status recipient", check: checkRecipient},
	{command: "bootstrap secret", check: checkSecret},
	{command: "bootstrap signer add", check: checkSignerAdd},
	{command: "bootstrap signer remove", check: checkSignerRemove},
	{command: "bootstrap restore volume", check: checkRestoreVolume},
	{command: "bootstrap restore volumes", check: checkRestoreVolumes},
	{command: "status plan", form: "data patch", check: checkDataPatch},
	{command: "bootstrap import", check: checkImport},
	{command: "audit verify", check: checkVerify},
	{command: "audit export", check: checkBundle},
	// These come last, because they change the fleet's layout.
	{command: "bootstrap environment add", check: checkEnvironmentAdd},
	{command: "bootstrap secret", form: "among random edits", check: checkRandomEdits},

	{command: "bootstrap init", exempt: "it creates each fleet of this suite"},
	{command: "bootstrap reanchor", exempt: "it only passes a commit to the node; see suite rotation"},
	{command: "bootstrap repo", exempt: "it only passes a URL and credentials to the node"},
	{command: "bootstrap recover", exempt: "jacod recovers the cluster; see suite recover"},
	{command: "bootstrap restore", exempt: "jacod restores the cluster; see suite recover"},
	{command: "bootstrap join", exempt: onlyLocal},
	{command: "bootstrap check", exempt: onlyLocal},
	{command: "bootstrap probe", exempt: onlyLocal},
	{command: "bootstrap context create", exempt: onlyLocal},
	{command: "bootstrap context ls", exempt: onlyLocal},
	{command: "bootstrap context rm", exempt: onlyLocal},
	{command: "bootstrap context use", exempt: onlyLocal},
	{command: "version", exempt: onlyLocal},
	{command: "status backup-requests", exempt: onlyStatus},
	{command: "status certs", exempt: onlyStatus},
	{command: "status jobs", exempt: onlyStatus},
	{command: "status keys", exempt: onlyStatus},
	{command: "status nodes", exempt: onlyStatus},
	{command: "status routes", exempt: onlyStatus},
	{command: "status sync", exempt: onlyStatus},
	{command: "status tokens", exempt: onlyStatus},
	{command: "status volumes", exempt: onlyStatus},
	{command: "bootstrap", exempt: onlyHelp},
	{command: "bootstrap backup", exempt: onlyHelp},
	{command: "bootstrap context", exempt: onlyHelp},
	{command: "bootstrap environment", exempt: onlyHelp},
	{command: "bootstrap signer", exempt: onlyHelp},
}

func (r row) name() string {
	return strings.Join(strings.Fields(r.command+" "+strings.ReplaceAll(r.form, ",", "")), "-")
}

// TestCommands runs all fleets at once, because they mostly wait. With t.Parallel, only one fleet per core would run.
func TestCommands(t *testing.T) {
	var fleets sync.WaitGroup
	for _, kind := range fleetKinds {
		fleets.Go(func() { t.Run(kind.name, func(t *testing.T) { runFleet(t, kind) }) })
	}
	fleets.Wait()
}

func runFleet(t *testing.T, kind fleetKind) {
	f := newFleet(t, kind)
	for _, r := range table {
		if r.exempt == "" {
			t.Run(r.name(), func(t *testing.T) { f.runCell(t, r) })
		}
	}
}

func (f *fleet) runCell(t *testing.T, r row) {
	f.In(t)
	f.t = t
	f.resetClone()
	if f.kind.arrange != nil {
		f.kind.arrange(f)
	}
	start := f.Head()
	defer func() {
		if t.Failed() {
			f.lastGood = start
		}
	}()
	r.check(f)
	if f.kind.hasStranger {
		checkStrangerGainedNothing(f)
	}
}

// resetClone discards alice's local changes. If a failed row has left a deployment invalid, it also
// reverts that row's changes, so that the other rows can still run.
func (f *fleet) resetClone() {
	f.alice.Run("git fetch -q && git checkout -q -f -B main origin/main && git clean -qdf")
	if f.lastGood != "" && len(f.refusedByNode()) > 0 {
		f.alice.Run("git restore --source " + f.lastGood + " --staged --worktree deployments")
		f.land()
	}
	f.lastGood = ""
}
