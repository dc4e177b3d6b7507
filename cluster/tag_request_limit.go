package cluster

import (
	"cmp"
	"fmt"
	"slices"
)

// maxRunRequests limits the accepted requests in the state, and maxRefusedRuns limits the refused
// requests. The limits apply to each signer.
const (
	maxRunRequests = 1000
	maxRefusedRuns = 100
)

// makeRoomForRequest drops old records for the new request q, and reports whether to store q.
//
// A tag whose record was dropped must not take effect when it is offered again. A record is therefore
// dropped only if its tag has expired, or if the same signer has reached the limit with newer tags. In
// the second case, the signer's tags that are not newer than the remaining records are refused. One
// signer's tags never displace another signer's valid tags.
func (t *applier) makeRoomForRequest(q *TagRequest) (store bool, err error) {
	if err := t.dropFutureRequests(q); err != nil {
		return false, err
	}
	if !t.rules().limitsRequestsPerSigner {
		return true, t.evictOldRequests(q)
	}
	all := tagRequests().list(t.tables, allRecords())
	// A restarted node verifies these tags again.
	all = slices.DeleteFunc(all, func(o TagRequest) bool { return o.IsInterventionInForce() })
	slices.SortFunc(all, compareSignedAt)
	taken, refused := requestGroup{limit: maxRunRequests}, requestGroup{limit: maxRefusedRuns}
	groupOf := func(r *TagRequest) *requestGroup {
		if r.Refused == "" {
			return &taken
		}
		return &refused
	}
	for i := range all {
		groupOf(&all[i]).add(&all[i], q.Signer)
	}
	for _, g := range []*requestGroup{&taken, &refused} {
		if floor := t.floorOf(g); q.Refused == "" && floor != nil && !q.SignedAt.After(floor.SignedAt) {
			q.Refused = fmt.Sprintf("JACO remembers only the newest tags of %s, and cannot tell whether this tag was already handled: push a new tag", q.Signer)
		}
	}
	g := groupOf(q)
	if floor := t.floorOf(g); floor != nil && q.SignedAt.Before(floor.SignedAt) {
		return false, nil // storing q would lower the floor
	}
	if len(g.own) >= g.limit {
		return true, t.dropRequest(g.own[0])
	}
	for _, old := range g.all[:max(0, len(g.all)+1-g.limit)] {
		if t.proposed.Sub(old.SignedAt) <= 2*RunRequestAge {
			break
		}
		if err := t.dropRequest(old); err != nil {
			return false, err
		}
	}
	return true, nil
}

// dropFutureRequests drops the accepted requests that are dated so far after q that an honest node
// cannot have accepted both. Otherwise a dishonest leader could use up the limit permanently.
func (t *applier) dropFutureRequests(q *TagRequest) error {
	for _, known := range tagRequests().list(t.tables, allRecords()) {
		if q.Refused == "" && known.Refused == "" && known.SignedAt.Sub(q.SignedAt) > 2*RunRequestAge {
			if err := t.dropRequest(&known); err != nil {
				return err
			}
		}
	}
	return nil
}

// requestGroup holds either the accepted or the refused requests, oldest tag first.
type requestGroup struct {
	limit int
	all   []*TagRequest
	own   []*TagRequest // those by the signer of the new request
}

func (g *requestGroup) add(r *TagRequest, signer string) {
	if g.all = append(g.all, r); r.Signer == signer {
		g.own = append(g.own, r)
	}
}

// floorOf returns the signer's oldest record if older records may have been dropped, or nil. It
// ignores a record that is dated in the future, which would block the signer until that date.
func (t *applier) floorOf(g *requestGroup) *TagRequest {
	if len(g.own) < g.limit || g.own[0].SignedAt.After(t.proposed.Add(2*ClockTolerance)) {
		return nil
	}
	return g.own[0]
}

func compareSignedAt(a, b TagRequest) int {
	return cmp.Or(a.SignedAt.Compare(b.SignedAt), cmp.Compare(a.CreateIndex, b.CreateIndex))
}

// evictOldRequests is makeRoomForRequest for old logs. If the limit for
// accepted or for refused requests is reached, it drops the oldest request of that kind.
//
// A dropped request must not be served again if its tag is pushed again. Accepted requests are
// therefore ordered by the timestamps in their tags, and node clocks are not used. At the limit, q
// is refused unless it is newer than the oldest accepted request.
func (t *applier) evictOldRequests(q *TagRequest) error {
	var taken, refused []TagRequest
	for _, known := range tagRequests().list(t.tables, allRecords()) {
		if known.Refused != "" {
			refused = append(refused, known)
		} else {
			taken = append(taken, known)
		}
	}
	if q.Refused == "" && len(taken) >= maxRunRequests {
		oldest := slices.MinFunc(taken, compareSignedAt)
		if q.SignedAt.After(oldest.SignedAt) {
			return t.dropRequest(&oldest)
		}
		q.Refused = fmt.Sprintf(legacyRunTooOld, maxRunRequests)
	}
	if q.Refused != "" && len(refused) >= maxRefusedRuns {
		oldest := slices.MinFunc(refused, func(a, b TagRequest) int { return cmp.Compare(a.CreateIndex, b.CreateIndex) })
		return t.dropRequest(&oldest)
	}
	return nil
}
