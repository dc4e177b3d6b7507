package notify

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// repositoryDelay is how long fetches must keep failing before a notification is sent. The delay
// avoids notifications for a brief outage of the git host.
const repositoryDelay = 5 * time.Minute

// repositoryFact returns the notification that the cluster cannot fetch the fleet repository, or
// that it can again. It returns false before the first fetch has ended.
func repositoryFact(s *status.Status) (fact, bool) {
	f := fact{subject: "fetch", notice: notice{Kind: desired.NoticeRepository}}
	if s.Sync.State == cluster.SyncUnreachable || stalledByFetch(s) {
		f.value, f.delay = "failing", repositoryDelay
		f.notice.Text = "the cluster cannot fetch the fleet repository, so new commits are not deployed: " + s.Sync.Reason
		return f, true
	}
	f.value, f.healthy, f.recoveryOnly = "working", true, true
	f.notice.Text = "the cluster can fetch the fleet repository again"
	return f, s.Sync.State != ""
}

// stalledByFetch reports whether the sync is stalled although no commit was refused or awaits
// approval. For example, the branch may have been deleted.
func stalledByFetch(s *status.Status) bool {
	return s.Sync.State == cluster.SyncStalled && headRefusal(s) == nil &&
		!slices.ContainsFunc(s.Sync.Pending, func(p status.Pending) bool {
			return p.Deployment == signing.TrustUnit || p.Deployment == signing.ReanchorUnit
		})
}
