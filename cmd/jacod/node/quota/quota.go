// Package quota limits how many raft log entries, and how many bytes, each node may cause. The leader
// charges an entry before it appends the entry, so that one faulty node cannot fill every disk.
package quota

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// quota limits how many log entries of one kind a node may cause. Entries that the state machine
// rejects count too, because they stay in the audit log.
type quota struct {
	maxSize int // bytes of one entry
	// Entries and bytes each have a token bucket. The burst is the bucket's size, and the rate is
	// its refill per second.
	entryBurst, byteBurst int
	entryRate, byteRate   rate.Limit
}

const (
	kib = 1 << 10
	mib = 1 << 20
)

// quotaOf returns the quota for a kind of command. docs/reference/limits.md lists the values.
func quotaOf(kind cluster.CommandKind) quota {
	switch kind {
	case cluster.KindReportReplicas:
		return quota{maxSize: 4 * mib, entryBurst: 20_000, byteBurst: 32 * mib, entryRate: 20, byteRate: 32 * kib}
	case cluster.KindReportVolumes, cluster.KindReportFencing:
		return quota{maxSize: 8 * mib, entryBurst: 20_000, byteBurst: 32 * mib, entryRate: 5, byteRate: 8 * kib}
	case cluster.KindReportBackup, cluster.KindReportBackupResult, cluster.KindReportBackupList, cluster.KindReportBackupChoice, cluster.KindReportCopy:
		return quota{maxSize: 256 * kib, entryBurst: 5000, byteBurst: 32 * mib, entryRate: 5, byteRate: 16 * kib}
	case cluster.KindRecordEvents:
		return quota{maxSize: 2 * mib, entryBurst: 5000, byteBurst: 8 * mib, entryRate: 2, byteRate: 2 * kib}
	case cluster.KindWriteCertificates, cluster.KindLockCertificates:
		return quota{maxSize: mib, entryBurst: 500, byteBurst: 16 * mib, entryRate: 100, byteRate: mib}
	case cluster.KindPutObjects:
		return quota{maxSize: cluster.MaxObjectBytes + mib, entryBurst: 5000, byteBurst: 256 * mib, entryRate: 5, byteRate: 64 * kib}
	case cluster.KindPutToken:
		return quota{maxSize: cluster.MaxInlineCheckpointBytes + mib, entryBurst: 1000, byteBurst: 64 * mib, entryRate: 0.1, byteRate: 8 * kib}
	default:
		return quota{maxSize: 256 * kib, entryBurst: 2000, byteBurst: 8 * mib, entryRate: 1, byteRate: kib}
	}
}

// quotaWarningDuration is how long status names a node after it last exceeded a quota.
const quotaWarningDuration = 10 * time.Minute

// Tracker tracks how much of each quota every node has used. The counts outlive the leader's term,
// so an election does not reset them. The zero value is ready to use.
type Tracker struct {
	mu       sync.Mutex // guards the fields below
	budgets  map[quotaKey]*budget
	exceeded map[string]exceededQuota // by node
}

type quotaKey struct {
	node string
	kind cluster.CommandKind
}

type budget struct{ entries, bytes *rate.Limiter }

type exceededQuota struct {
	kind cluster.CommandKind
	at   time.Time
}

// Charge deducts one entry of the given size from the node's quota. If the node must wait for the
// quota to refill, the error wraps rpc.ErrQuota. If the entry is too large to ever fit, the error
// wraps cluster.ErrInvalid.
func (q *Tracker) Charge(node string, kind cluster.CommandKind, size int, now time.Time) error {
	limit := quotaOf(kind)
	if size > limit.maxSize {
		return q.Exceed(node, kind, now, fmt.Errorf("%w: node %s sent a %s entry of %d bytes; the limit is %d", cluster.ErrInvalid, node, kind, size, limit.maxSize))
	}
	if !q.take(quotaKey{node, kind}, limit, size, now) {
		return q.Exceed(node, kind, now, fmt.Errorf("%w: node %s sends too many %s entries; try again later", rpc.ErrQuota, node, kind))
	}
	return nil
}

// take deducts one entry and its size from a node's budget, and reports whether both fit. If either
// does not fit, nothing is deducted.
func (q *Tracker) take(key quotaKey, limit quota, size int, now time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.budgets[key]
	if b == nil {
		b = &budget{entries: rate.NewLimiter(limit.entryRate, limit.entryBurst), bytes: rate.NewLimiter(limit.byteRate, limit.byteBurst)}
		if q.budgets == nil {
			q.budgets = map[quotaKey]*budget{}
		}
		q.budgets[key] = b
	}
	return b.entries.TokensAt(now) >= 1 && b.bytes.AllowN(now, size) && b.entries.AllowN(now, 1)
}

// Exceed records for status that a node exceeded a limit, and returns err.
func (q *Tracker) Exceed(node string, kind cluster.CommandKind, now time.Time, err error) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.exceeded == nil {
		q.exceeded = map[string]exceededQuota{}
	}
	q.exceeded[node] = exceededQuota{kind, now}
	return err
}

// RecentlyExceeded returns, by node, the kind of entry that was last refused within
// quotaWarningDuration.
func (q *Tracker) RecentlyExceeded(now time.Time) map[string]cluster.CommandKind {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.exceeded, func(_ string, e exceededQuota) bool { return now.Sub(e.at) > quotaWarningDuration })
	kinds := make(map[string]cluster.CommandKind, len(q.exceeded))
	for node, e := range q.exceeded {
		kinds[node] = e.kind
	}
	return kinds
}
