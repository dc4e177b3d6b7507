package proof

import (
	"errors"
	"iter"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/spool"
	"github.com/jaco-sh/jaco/signing"
)

// bundledRequest is an accepted request together with its audit entry.
type bundledRequest struct {
	Request cluster.TagRequest
	Entry   uint64
	Time    time.Time
}

// requestQueue reads the requests of a bundle in order.
type requestQueue struct {
	pull func() (bundledRequest, error, bool)
	stop func()
	head *bundledRequest // read, but not returned yet
}

func newRequestQueue(list *spool.List[bundledRequest]) *requestQueue {
	q := &requestQueue{}
	q.pull, q.stop = iter.Pull2(list.All())
	return q
}

// nextBefore returns the next request if it precedes the given audit entry, or else nil.
func (q *requestQueue) nextBefore(entry uint64) (*bundledRequest, error) {
	if q.head == nil {
		next, err, more := q.pull()
		if err != nil || !more {
			return nil, err
		}
		q.head = &next
	}
	next := q.head
	if next.Entry >= entry {
		return nil, nil
	}
	q.head = nil
	return next, nil
}

// verifyRequests verifies the requests before an audit entry, under the policy of the last valid
// claim. An invalid request is a warning, like a claim that the nodes refused: each node verifies a
// request before it acts on it.
func (v *bundleVerifier) verifyRequests(queue *requestQueue, before uint64) error {
	var check *claimcheck.RequestCheck
	for {
		r, err := queue.nextBefore(before)
		if err != nil || r == nil {
			return err
		}
		q := &r.Request
		result := BundleRequest{Entry: r.Entry, Time: r.Time, Tag: q.Tag, Deployment: q.Deployment, Signer: q.Signer, Command: q.Command}
		var problem error
		if check == nil {
			check, problem = v.requestCheck()
		}
		if problem == nil {
			check.Time, result.PolicyVersion = r.Time, check.Trust.Version
			_, result.Need, problem = check.VerifyRecord(q)
		}
		if err := v.objects.Err(); err != nil {
			return err
		}
		if result.Verified = problem == nil; !result.Verified {
			result.Problem = problem.Error()
			v.warn("audit entry %d records the tag %q as accepted, but it is not valid: %q", r.Entry, q.Tag, result.Problem)
		}
		v.report.Requests = append(v.report.Requests, result)
	}
}

// requestCheck returns the check for the requests that follow the last valid claim.
func (v *bundleVerifier) requestCheck() (*claimcheck.RequestCheck, error) {
	if len(v.tracks) == 0 {
		return nil, errors.New("no commit was accepted before the request")
	}
	at := v.tracks[0].at
	trust, err := at.Trust(v.objects)
	if err != nil {
		return nil, err
	}
	revision := func(name string, commit signing.Hash) signing.Unit {
		unit := at.Units[name]
		if !commit.IsZero() && commit != unit.Revision {
			folder, _ := at.Locate(name)
			unit.Tree, _ = signing.ContentAt(v.objects, commit, folder, unit.Environment) // an unknown revision has zero content
		}
		return unit
	}
	return &claimcheck.RequestCheck{Objects: v.objects, Position: at, Trust: trust, Revision: revision, Slack: cluster.ClockTolerance}, nil
}
