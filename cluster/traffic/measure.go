package traffic

import (
	"math"
	"slices"
)

// share is the part of a group of requests that counts as failed.
type share struct{ failed, total int64 }

func (s share) rate() float64 { return float64(s.failed) / float64(max(s.total, 1)) }

const (
	// minZScore is the least z-score of a significant difference. It is 3, with a margin for rounding.
	minZScore = 2.999
	// minFailuresZScore replaces it for byFailures. Good releases have far more unanswered requests than errors, so
	// chance reaches the lower score too often.
	minFailuresZScore = 3.5
)

// minWorseRounds is the number of rounds in which a version must be worse, so that a single burst does not count.
const minWorseRounds = 3

// measure is one way to compare the requests of a new version with those of an old version.
type measure int

const (
	// byErrors compares only the errors, so that long polls and scanners cannot hide them.
	byErrors measure = iota
	// byFailures adds the unanswered requests. The old version's 404s count too, because a release may add a URL for long polls.
	// The new version's 404s do not, or any client could roll back a release that removes a URL.
	byFailures
	// byService finds a new version that serves no request at all, even if the old version gets mostly 404s too.
	byService

	measureCount
)

// shares returns the failed requests of both versions.
func (m measure) shares(fresh, old Counts) (freshShare, oldShare share) {
	switch m {
	case byErrors:
		return share{fresh.Errors, fresh.Requests}, share{old.Errors, old.Requests}
	case byFailures:
		return share{fresh.Failures(), fresh.Requests}, share{old.unserved(), old.Requests}
	default:
		return share{fresh.unserved(), fresh.Requests}, share{old.unserved(), old.Requests}
	}
}

// isWorse reports whether the new version's share exceeds twice the old share plus two percentage points. For byService, it
// reports whether only the old version has served a request.
func (m measure) isWorse(fresh, old Counts) bool {
	if m == byService {
		return fresh.Requests > 0 && fresh.unserved() == fresh.Requests && old.unserved() < old.Requests
	}
	freshShare, oldShare := m.shares(fresh, old)
	return freshShare.rate() > 2*oldShare.rate()+0.02
}

// isClearlyWorse is like isWorse, but also requires that a two-proportion z-test finds the difference significant.
func (m measure) isClearlyWorse(fresh, old Counts) bool {
	if fresh.Requests == 0 || old.Requests == 0 || !m.isWorse(fresh, old) {
		return false
	}
	a, b := m.shares(fresh, old)
	both := share{a.failed + b.failed, a.total + b.total}.rate()
	variance := both * (1 - both) * (1/float64(a.total) + 1/float64(b.total))
	least := minZScore
	if m == byFailures {
		least = minFailuresZScore
	}
	return a.rate()-b.rate() >= least*math.Sqrt(variance)
}

// isClearlyWorse reports whether any measure finds a version clearly worse.
func isClearlyWorse(fresh, old Counts) bool {
	return slices.ContainsFunc([]measure{byErrors, byFailures, byService}, func(m measure) bool { return m.isClearlyWorse(fresh, old) })
}
