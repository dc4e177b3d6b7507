package month

import (
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/tests/harness/rig"
	"github.com/jaco-sh/jaco/tests/harness/stage"
)

//rig:program app ./tests/e2e/month/app
//rig:program database ./tests/e2e/data/database

func TestMain(m *testing.M) { rig.Main(m, "month") }

// waitTimeout limits each wait, with a wide margin for a busy machine.
const waitTimeout = 5 * time.Minute

var steps = []step{
	{"import", importHost, nil},
	{"team", addTeam, after{"import"}},
	{"staging", addStaging, after{"team"}},
	{"previews", playedByTeams(previewPullRequest), after{"staging"}},
	{"colleague", addAndRemoveColleague, after{"staging"}},
	{"api-key", changeAPIKey, after{"staging"}},
	{"expiring-signer", renewExpiringSigner, after{"team"}},
	{"second-node", addNode, after{"import"}},
	{"third-node", addNode, after{"second-node"}},
	{"move-blog", moveBlog, after{"staging", "second-node"}},
	{"stop-first", updateStopFirst, after{"staging", "second-node"}},
	{"pull-request", mergeAfterOthers, after{"staging"}},
	{"forgotten-push", forgetToPush, after{"staging"}},
	{"bad-releases", pushBadReleases, after{"staging"}},
	{"floor", failAfterUnrelatedFloor, after{"staging"}},
	{"rollback-setting", rollBackSetting, after{"bad-releases"}},
	{"rollback-image", playedByTeams(rollBackImage), after{"staging"}},
	{"revert-image", revertImageWithData, after{"staging"}},
	{"rollback-hold", holdRollback, after{"staging"}},
	{"rollback-to", rollBackThreeReleases, after{"staging"}},
	{"rollback-old-change", mergeOldChangeDuringRollback, after{"staging"}},
	{"failing-orders", failOrders, after{"staging"}},
	{"canary", catchWithCanary, after{"staging"}},
	{"no-certificate", addDomainWithoutDNS, after{"staging"}},
	{"stalled-node", addDomainWhileNodeStalls, after{"third-node", "staging"}},
	{"host-name", keepHostName, after{"import"}},
	{"rename-host", renameHost, after{"import"}},
	{"no-leader", crashWithoutLeader, after{"third-node"}},
	{"hung-blog", hangWithoutData, after{"import"}},
	{"hung-shop", hangWithData, after{"staging"}},
	{"database-outage", stopDatabase, after{"staging"}},
	{"back-up", backUpFolder, after{"staging"}},
	{"lost-key", loseRecoveryKey, after{"back-up"}},
	{"convert", convertFolder, after{"back-up", "third-node"}},
	{"restore", restoreDatabase, after{"convert"}},
	{"deleted-rows", deleteRows, after{"convert"}},
	{"undo-restore", undoRestoreOfImportedVolume, after{"back-up"}},
	{"move-imported", moveImportedVolume, after{"undo-restore", "second-node"}},
	{"migration", failMigration, after{"convert"}},
	{"password", rotatePassword, after{"convert"}},
	{"split", splitStack, after{"migration", "api-key", "password", "database-outage"}},
	{"moved-mount", moveMount, after{"staging"}},
	{"replace-server", replaceServer, after{"convert"}},
	{leaveStep, leave, after{"staging"}},
}

// playedByTeams wraps a step that suite teams also plays, so that -short skips it. No step may depend on such a step.
func playedByTeams(run func(*month)) func(*month) {
	return func(m *month) {
		stage.Full(m.t)
		run(m)
	}
}

// month is the state that the steps share.
type month struct {
	*stage.Cluster
	root *testing.T // the whole month
	t    *testing.T // the current step

	newcomer *newcomer
	// breaksCutover is unset if the import is only a prerequisite of the wanted steps, which saves two minutes.
	breaksCutover bool

	alice, bob, ci *stage.Shell // bob and ci are set by the step "team"
	shop, blog     *site
	staging        *site       // set by the step "staging"
	database       *deployment // the shop, until the step "split"
	customer       *customer
	builds         int    // the number of the last build
	nextNodeName   string // if set, the next new machine gets this name
}

// sites returns the sites that exist so far.
func (m *month) sites() []*site {
	if m.staging == nil {
		return []*site{m.shop, m.blog}
	}
	return []*site{m.shop, m.blog, m.staging}
}

func TestMonth(t *testing.T) {
	seed := readSeed(t)
	wanted := strings.Fields(strings.ReplaceAll(os.Getenv("JACO_MONTH_STEPS"), ",", " "))
	order := rig.Must[[]step](t)(orderSteps(steps, wanted, seed))
	t.Logf("JACO_MONTH_SEED=%d gives the order %v", seed, order)
	m := startComposeHost(t)
	m.breaksCutover = len(wanted) == 0 || slices.Contains(wanted, "import")
	for _, s := range order {
		passed := t.Run(s.name, func(t *testing.T) {
			m.In(t)
			m.t = t
			if s.name == leaveStep {
				verifyAudit(m)
				s.run(m)
				return
			}
			s.run(m)
			checkHealthyIsServed(m)
			checkOrders(m)
		})
		if !passed {
			t.Fatalf("step %s failed; repeat the order with JACO_MONTH_SEED=%d", s.name, seed)
		}
	}
	if indexOf(order, leaveStep) < 0 {
		verifyAudit(m)
	}
}

func verifyAudit(m *month) { m.alice.Run("jaco audit verify --anchor " + m.Anchor) }

func readSeed(t *testing.T) uint64 {
	if text := os.Getenv("JACO_MONTH_SEED"); text != "" {
		return rig.Must[uint64](t)(strconv.ParseUint(text, 10, 64))
	}
	if testing.Short() {
		return 1
	}
	return rand.Uint64N(1_000_000)
}

// rounds returns the number of repetitions for the short or the full form.
func rounds(short, full int) int {
	if testing.Short() {
		return short
	}
	return full
}
