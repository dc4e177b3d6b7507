package approvals

import (
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jaco-sh/jaco/signing"
)

const defaultHistories = 300

// TestHistories runs random histories and checks the properties in the package comment.
func TestHistories(t *testing.T) {
	first, count := setting(t, "JACO_HISTORY", 1), setting(t, "JACO_HISTORIES", defaultHistories)
	debug.SetGCPercent(800) // garbage collection would otherwise take a fifth of the time
	const maxFailures = 5
	var started, failed atomic.Int64
	var exercised tally
	// Other short ranges may lack a rare workflow.
	hasAllWorkflows := first == 1 && count >= defaultHistories || count >= 10*defaultHistories
	t.Cleanup(func() { exercised.check(t, hasAllWorkflows) }) // after the parallel subtests
	for range min(runtime.GOMAXPROCS(0), count) {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			for i := int(started.Add(1)) - 1; i < count && failed.Load() < maxFailures; i = int(started.Add(1)) - 1 {
				h := runHistory(first+i, rulesOf(first+i))
				exercised.add(h.exercised)
				if len(h.node.violations) > 0 {
					failed.Add(1)
					t.Errorf("history %d: %s\n%s", first+i, h.node.violations[0].kind, strings.Join(h.log, "\n"))
				} else if count == 1 {
					t.Log("\n" + strings.Join(h.log, "\n"))
				}
			}
		})
	}
}

// tally counts the histories that have exercised each workflow.
type tally struct {
	mutex  sync.Mutex
	counts [workflowCount]int
}

func (c *tally) add(exercised []workflow) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	for w := range workflowCount {
		if slices.Contains(exercised, w) {
			c.counts[w]++
		}
	}
}

// check logs the counts. If wantAll is set, it fails for a workflow that no history has exercised.
func (c *tally) check(t *testing.T, wantAll bool) {
	for w := range workflowCount {
		t.Logf("%s: %d", w, c.counts[w])
		if c.counts[w] == 0 && wantAll && !t.Failed() {
			t.Errorf("no history has exercised this workflow: %s", w)
		}
	}
}

func setting(t *testing.T, name string, fallback int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// TestOracleFindsFaultsOfOlderRules shows that the histories and the oracle can detect the known
// faults of the rules that approve files instead of changes.
func TestOracleFindsFaultsOfOlderRules(t *testing.T) {
	for name, fault := range map[string]struct {
		first   int // the search starts at a history that is known to have the fault
		matches func(*history, violation) bool
	}{
		"a forge redeploys a squashed pull request":          {241, isReplayedTag},
		"a pull request's tag approves an earlier proposal":  {67, isHiddenProposal},
		"a forge deploys a part of a signed commit":          {1182, isPartialMerge},
		"a production edit promotes a staging signer's edit": {345, isSilentPromotion},
	} {
		t.Run(name, func(t *testing.T) {
			for number := fault.first; number < fault.first+5000; number++ {
				h := runHistory(number, signing.RulesFleetSize)
				if slices.ContainsFunc(h.node.violations, func(v violation) bool { return fault.matches(h, v) }) {
					t.Logf("history %d:\n%s", number, strings.Join(h.log, "\n"))
					return
				}
			}
			t.Error("no history has the fault")
		})
	}
}

// culprit returns the first mainline commit that has the released content, and its predecessor.
func culprit(h *history, v violation) (before, c *commit) {
	span := h.node.span(v.release.from, v.release.to)
	at := slices.IndexFunc(span, func(c *commit) bool { return c.sameAs(v.release.to, v.release.unit) })
	return span[at-1], span[at]
}

// isTagged reports whether a commit has an approval tag for the violation's unit.
func isTagged(h *history, v violation, c *commit) bool {
	return slices.ContainsFunc(h.tags, func(t *tag) bool { return t.target == c && t.names(v.release.unit) })
}

// authorOf returns the signer of the commit that first made an edit.
func authorOf(h *history, e edit) string {
	for _, c := range h.commits {
		if slices.Contains(c.shown, e) {
			return c.signer
		}
	}
	return unsigned
}

func isReplayedTag(h *history, v violation) bool {
	if v.kind != reusedApproval || !v.edit.added {
		return false
	}
	before, c := culprit(h, v)
	eligible := h.policy.ruleFor(v.release.unit, v.edit.line).signers
	return c.signer == forge && len(c.parents) == 2 && c.lands != nil && before.carries(c.lands) && isTagged(h, v, c.lands) &&
		!slices.Contains(eligible, authorOf(h, v.edit))
}

func isHiddenProposal(h *history, v violation) bool {
	if v.kind != unseenEdit || authorOf(h, v.edit) != forge {
		return false
	}
	before, c := culprit(h, v)
	return c.signer == forge && c.lands != nil && isTagged(h, v, c.lands) && v.edit.holdsIn(before.files)
}

func isPartialMerge(h *history, v violation) bool {
	if v.kind != partialChange {
		return false
	}
	_, c := culprit(h, v)
	return c.signer == forge && len(c.parents) == 2 && len(c.shown) > 0
}

func isSilentPromotion(h *history, v violation) bool {
	shared := v.release.unit.overlay && v.release.unit.environment == "prod" && !strings.Contains(v.edit.path, "/env/")
	if v.kind != unseenEdit || !shared || authorOf(h, v.edit) != stagingSigner {
		return false
	}
	before, c := culprit(h, v)
	return slices.Contains(maintainers, c.signer) && len(c.parents) == 1 && c.lands == nil && v.edit.holdsIn(before.files) &&
		slices.ContainsFunc(c.shown, func(e edit) bool { return e.path == v.edit.path })
}
