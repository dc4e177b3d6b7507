package dryrun

import (
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// countNeedlessHold counts a held commit whose files select the rows of each app. If the commit changes how the database
// mounts its data, the hold is a confirmation: the same files lose rows with another image, or without the user's copy.
func (e *explorer) countNeedlessHold(b *branch) {
	declared := e.compiler.compile(&b.layout)
	for i, a := range b.layout {
		isCopied := i == appDB && b.hasCopiedRows()
		if !a.absent && b.expected[i] != 0 && a.selects(declared) != b.lastUsed[i] && !isCopied {
			return
		}
	}
	db, was := b.layout[appDB], b.deployed[appDB]
	changesMount := db.target != was.target || db.readOnly != was.readOnly || db.hostPath != was.hostPath
	if changesMount && !db.absent {
		e.counts["confirmations"]++
		return
	}
	if e.counts["needless holds"]++; e.counts["needless holds"] <= 4 {
		e.t.Logf("needless hold after [%s]: %v", strings.Join(b.trace, "; "), b.holds())
	}
}

// mountAdvice matches the advice to mount storage at a path.
var mountAdvice = regexp.MustCompile("^to keep the data, mount .*(?::| at )(/[a-z]+)")

// followPromise applies a remedy if it promises without a condition to keep the data, and reports whether it did. Only such a
// remedy can be the default of a patch.
func (b *branch) followPromise(l *layout, deployment string, r verified.Remedy) bool {
	switch target := mountAdvice.FindStringSubmatch(r.Purpose); {
	case r.HidesWrites || r.Note != "":
		return false
	case status.IsEdit(r):
		l.follow(deployment, r)
	case strings.Contains(r.Purpose, "revert the whole change"):
		*l = b.unheld
	case target != nil:
		l[appDB].target = target[1]
	default:
		return false
	}
	return true
}

// checkPromises follows each remedy that promises to keep the data: alone, and together with the first promise of each
// other verdict.
func (e *explorer) checkPromises(b branch, holds map[string]*verified.DataHold) {
	answers, together := []layout{}, b.layout
	for name, hold := range holds {
		for _, v := range hold.Verdicts() {
			isFirst := true
			for _, r := range v.Remedies {
				alone := b.layout
				if !b.followPromise(&alone, name, r) {
					continue
				}
				answers = append(answers, alone)
				if isFirst && status.IsEdit(r) {
					together.follow(name, r)
					isFirst = false
				}
			}
		}
	}
	answers = append(answers, together)
	for i, next := range answers {
		if next != b.layout && !slices.Contains(answers[:i], next) && e.compiler.compile(&next) != nil {
			e.checkPromise(b, next)
		}
	}
}

func (e *explorer) checkPromise(b branch, next layout) {
	e.counts["promises"]++
	after, ok := e.push(b, "a promise", next)
	for i := 0; ok && i < appCount; i++ {
		wasRequested := b.asked[i] || b.mayLeave[i] || slices.Contains(b.crashedOn, after.lastUsed[i])
		lost := b.expected[i] &^ after.expected[i]
		foreign := after.expected[i] &^ after.written[programOf(i)]
		if after.runs[i] && (lost != 0 && !wasRequested || foreign != 0) {
			e.failf(&after, "broken promise", "app %d went from %s to %s: %v", i, b.lastUsed[i], after.lastUsed[i], b.holds())
		}
	}
}
