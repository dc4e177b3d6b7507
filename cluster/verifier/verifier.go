package verifier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/history"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// State gives the Verifier read access to the cluster state, which holds the claims.
type State interface {
	Read() *cluster.Snapshot
	Changed() <-chan struct{}
}

// Config configures a Verifier. All fields except Disk and Misbehaviour are required.
type Config struct {
	// Directory holds the trust store and the journal.
	Directory string
	// Disk writes the files in Directory. The zero value uses fsync.
	Disk  atomicfile.Disk
	State State
	// Objects provides the git objects that were replicated through the log as evidence.
	Objects signing.Source
	// Branch is the name of the deployed git branch, which appears in advice. If trust.yaml sets
	// require_target, Deploy-Target trailers must name this branch. The value must not come from
	// the raft log, which the leader controls.
	Branch string
	Now    func() time.Time
	// Uptime reads a monotonic clock. Its origin is arbitrary, but fixed for the life of the
	// process.
	Uptime func() time.Duration
	Logger *slog.Logger
	// Misbehaviour, if set, is called with an event for each new journal entry, such as a refused
	// claim. It must not block.
	Misbehaviour func(cluster.Event)
}

// These errors explain why a node does not follow the cluster state. The result of Verifier.Problem
// wraps one of them.
var (
	// ErrForeignHistory means that a joining node received a cluster state that does not match the
	// checkpoint in its join token. The error is permanent.
	ErrForeignHistory = errors.New("the cluster's history does not match the join token, so a node may be compromised " +
		"(investigate, then remove this node's data directory and join again with a new token)")
	// ErrReplaced means that the cluster state is not a continuation of the raft log that this node
	// verified earlier.
	ErrReplaced = errors.New("the cluster's log differs from the log that this node verified earlier")
	// ErrWaiting means that the cluster state has not yet caught up with this node's trust store.
	ErrWaiting = errors.New("waiting for the cluster's log")
)

// retryDelay is the delay before verification is retried after a temporary error.
const retryDelay = time.Second

// Verifier checks each claim by the leader that a commit is approved, and publishes the desired
// state that this node has accepted (the view). Create it with Open, then call Run.
type Verifier struct {
	config           Config
	store            *Store
	wake             chan struct{} // wakes Run for a reason other than a state change
	reanchorRequests chan reanchorRequest
	journal          *Journal
	journalMu        sync.Mutex // serializes access to journal

	changed wait.Signal // broadcast when view is replaced

	// accepted is the content of the last claim that this process accepted, or nil. It was read from
	// Config.Objects, never from the repository.
	accepted atomic.Pointer[cluster.Content]
	stored   cluster.ContentCheck
	// fault is the disk error that stops verification, or nil.
	fault atomic.Pointer[error]

	// Only Run's goroutine uses these fields.
	reported    map[string]bool       // problems with the whole log that were already reported
	ancestorsOf signing.Hash          // the commit for which the map ancestors was computed
	ancestors   map[signing.Hash]bool // all ancestors of the commit in ancestorsOf, back to the anchor
	unsaved     bool                  // the record in memory has changes that are not on disk
	recompiled  bool                  // recompileAfterUpgrade has finished
	// untimely lists the claims since the last accepted claim that were refused because of their
	// timestamp.
	untimely []untimely
	retired  retiredClaims // read by an earlier step, and still needed
	// collected is the newest evidence segment for which collectObjects has run. unarchived holds the
	// objects that it found neither in the state nor in a segment.
	collected     cluster.Segment
	unarchived    map[signing.Hash]bool
	interventions interventionVerifier

	mu          sync.Mutex // guards the fields below
	record      *Record
	view        *verified.View
	compiled    map[contentKey]*compiled
	problem     error
	lagging     bool // the cluster state seems to be catching up; a contact with the leader may disprove that
	contacts    contactLog
	acceptedAt  *time.Duration // Uptime when this process last accepted a claim
	lastRefused *JournalEntry  // the newest refusal in the journal

	revisions history.Index    // for display only; has its own lock
	tags      signing.TagCache // the tags of the repository; has its own lock
}

// PinAnchor creates the trust store of a cluster's first node. The trust policy of the anchor
// commit becomes the node's initial policy, and no claim is accepted yet. That policy must declare
// the environments. PinAnchor fails if a trust store already exists.
func PinAnchor(directory, clusterID string, src signing.Source, anchor signing.Hash, environments ...string) (*signing.Trust, error) {
	position, trust, err := signing.Anchor(src, anchor)
	if err == nil {
		position.Environments, err = environments, checkEnvironments(trust, environments)
	}
	if err != nil {
		return nil, fmt.Errorf("pin anchor %s: %w", anchor.Short(), err)
	}
	digest, err := cluster.ContentDigest(src, position)
	if err != nil {
		return nil, fmt.Errorf("pin anchor %s: %w", anchor.Short(), err)
	}
	record := &Record{ClusterID: clusterID, Anchor: anchor, Position: position, Digest: digest, TrustVersion: trust.Version, ClusterKeys: trust.ClusterKeys}
	record.Environments = environments
	record.Rules = signing.RulesNewest // a new cluster has no old claims
	record.Owners = nextOwners(nil, trust, 0)
	if err := create(directory, record); err != nil {
		return nil, fmt.Errorf("pin anchor %s: %w", anchor.Short(), err)
	}
	return trust, nil
}

// create saves the first record of a trust store. It fails if a store already exists.
func create(directory string, record *Record) error {
	store, err := OpenStore(directory)
	if err != nil {
		return err
	}
	if _, err := store.Load(); !errors.Is(err, ErrNoTrust) {
		return fmt.Errorf("a trust store already exists in %s", directory)
	}
	return store.Save(record)
}

// Open loads this node's record and returns a Verifier. It returns ErrNoTrust if there is no
// record, and an error that wraps ErrCorrupt if the record is damaged.
func Open(config Config) (*Verifier, error) {
	store, err := OpenStore(config.Directory)
	if err != nil {
		return nil, err
	}
	store.disk = config.Disk
	record, err := store.Load()
	if err != nil {
		return nil, err
	}
	v := &Verifier{
		config: config, store: store, journal: &Journal{config.Directory, config.Disk}, record: record,
		wake: make(chan struct{}, 1), reanchorRequests: make(chan reanchorRequest), reported: map[string]bool{},
		compiled: map[contentKey]*compiled{}, problem: record.Checkpoint.problem(),
	}
	v.interventions = interventionVerifier{now: config.Now, logger: config.Logger}
	v.contacts.restore(record.Heard, config.Now())
	refused, err := v.journal.Read()
	if err != nil { // not fatal, because verification does not depend on the journal
		config.Logger.Warn("cannot read this node's journal of refusals", "error", err)
	}
	for i := range refused {
		v.updateLastRefused(&refused[i])
	}
	v.untimely = loadUntimely(record, refused)
	return v, nil
}

// RaiseFormat marks the trust store with a log format, so that a jacod that cannot read that format
// refuses to open the store. It returns once the mark is on disk, and may be called concurrently
// with Run.
func (v *Verifier) RaiseFormat(format uint32) error { return v.store.Raise(int(format)) }

// View returns the desired state that this node has accepted. It is nil until Run has compiled the
// first view. On a node that has joined, it is also nil until the state has matched the checkpoint.
func (v *Verifier) View() *verified.View {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.view
}

// Changed returns a channel that is closed when the view is replaced. Call it before View, so that
// no change is missed.
func (v *Verifier) Changed() <-chan struct{} { return v.changed.Changed() }

// Record returns a shallow copy of the node's record. Its maps and slices are shared and must not
// be modified.
func (v *Verifier) Record() Record {
	v.mu.Lock()
	defer v.mu.Unlock()
	return *v.record
}

// Problem returns the reason why this node does not follow the cluster state, or nil if it does.
// The error wraps ErrForeignHistory, ErrReplaced or ErrWaiting. A single refused claim is not such
// a problem; see Record.Refusal.
func (v *Verifier) Problem() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.problem
}

func (v *Verifier) setProblem(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.problem = err
}

// setRecord replaces the record in memory only. Use save to persist it.
func (v *Verifier) setRecord(record Record) {
	v.unsaved = true
	v.mu.Lock()
	defer v.mu.Unlock()
	v.record = &record
}

// Evaluate verifies the commits from the last accepted commit to the tip, together with the given
// approval tags. It has no side effects. An error does not mean that the commits are bad, and the
// caller should retry.
//
// Every object that another node needs for the same result is either read from src, or is already
// in the cluster state.
func (v *Verifier) Evaluate(src signing.Source, tip signing.Hash, tags []signing.Hash) (*Evaluation, error) {
	record, previous := v.Record(), v.accepted.Load()
	if previous != nil && !v.stored.Stored(previous, v.config.State.Read()) { // for example, the state was restored from a backup
		previous = nil
	}
	e, err := evaluate(src, &record, tip, v.options(v.Rules(), v.config.Now(), tags), v.cache(nil), previous)
	if err != nil {
		return nil, err
	}
	if e.tags = &v.tags; e.catchesUp(v.config.State.Read().Meta().Era()) {
		for name := range e.superseded {
			e.supersededRevisions(src, name) // every node needs their files for recordReplaced
		}
	}
	return e, nil
}

// CountedTags returns the given tags that count as approvals for the tip, in the order in which a
// claim lists them. The second result is the change that awaits root signatures, or nil; see
// Evaluation.WaitsFor. The results are the same as with Evaluate, but no deployment is compiled.
func (v *Verifier) CountedTags(src signing.Source, tip signing.Hash, tags []signing.Hash) ([]signing.Hash, *signing.Pending, error) {
	record := v.Record()
	options := v.options(v.Rules(), v.config.Now(), tags)
	options.SkipUnreadableTags, options.TagCache = true, &v.tags
	v.tags.Prune(tags)
	verdict, err := signing.Verify(src, record.Position, tip, options)
	if err != nil {
		return nil, nil, fmt.Errorf("verify %s: %w", tip.Short(), err)
	}
	e := &Evaluation{From: record.Position, Verdict: verdict}
	return e.Tags(), e.WaitsFor(), nil
}

// Rules returns the version of the approval rules that applies to a new claim.
func (v *Verifier) Rules() signing.Rules {
	return max(v.Record().Rules, cluster.RulesOf(v.config.State.Read().Format()))
}

func (v *Verifier) options(rules signing.Rules, at time.Time, tags []signing.Hash) signing.Options {
	options := cluster.VerifyOptions(rules, at, v.config.Branch, tags)
	options.ClusterID = v.Record().ClusterID
	return options
}

// Run publishes the desired state from the trust store, then verifies each new claim in order until
// ctx is done. It retries after temporary errors, and returns any other error, such as a failure to
// save the trust store.
func (v *Verifier) Run(ctx context.Context) error {
	desired.Prepare() // compile the Compose schema now, so that it does not delay the first deployment, on the leader and again on the followers
	for {
		changed := v.config.State.Changed()
		err := v.stepIfWritable(ctx)
		// Interventions need no disk, so they also apply while the node cannot accept claims.
		if v.View() != nil && v.interventions.hasChanged(v.config.State.Read()) {
			err = cmp.Or(err, v.publish(v.Record(), nil))
		}
		var retry <-chan time.Time
		switch {
		case diskstore.IsDiskFault(err):
			retry = time.After(retryDelay)
		case err == nil && len(v.untimely) > 0:
			retry = time.After(reconsiderInterval)
		case err == nil, ctx.Err() != nil:
		case errors.Is(err, signing.ErrNotFound), errors.Is(err, errUnchecked), errors.Is(err, errNoSegment):
			v.config.Logger.Warn("cannot verify claims yet; retrying", "error", err)
			retry = time.After(retryDelay)
		default:
			return fmt.Errorf("verifier: %w", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-v.wake:
		case order := <-v.reanchorRequests:
			trust, err := v.reanchor(order)
			order.done <- reanchorResult{trust, err}
		case <-retry:
		}
	}
}

// step publishes the first view if there is none yet, and verifies any new claims.
func (v *Verifier) step(ctx context.Context) error {
	log := v.openLog(ctx, v.config.State.Read())
	defer v.closeLog(log)
	err := v.followLog(ctx, log)
	if errors.Is(err, errNoSegment) {
		v.setProblem(fmt.Errorf("%w: %w", ErrWaiting, err))
	}
	return err
}

func (v *Verifier) followLog(ctx context.Context, snapshot *claimLog) error {
	if joined, err := v.checkJoined(snapshot); err != nil || !joined {
		return err
	}
	if v.View() == nil {
		if err := v.publishFirst(snapshot); err != nil {
			return err
		}
	}
	if err := v.recompileAfterUpgrade(snapshot.Format()); err != nil {
		return err
	}
	if follows, err := v.checkHistory(snapshot); err != nil || !follows {
		return err
	}
	for _, claim := range snapshot.ClaimsAfter(v.Record().Claim) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := v.verifyClaim(snapshot, claim); err != nil {
			return fmt.Errorf("claim %d: %w", claim.Number, err)
		}
	}
	if err := v.reconsider(snapshot); err != nil {
		return err
	}
	if isOutdated(v.View(), v.config.State.Read(), v.config.Now) {
		if err := v.publish(v.Record(), nil); err != nil {
			return err
		}
	}
	// All claims from before the current log format are verified now. Any further claim is new, so
	// require the current format's approval rules from here on.
	if record, rules := v.Record(), cluster.RulesOf(snapshot.Format()); rules > record.Rules {
		record.raiseRules(rules)
		v.setRecord(record)
		if err := v.publish(record, nil); err != nil { // the rules select the defaults of backups
			return err
		}
	}
	if v.unsaved {
		if err := v.save(v.Record(), nil); err != nil {
			return err
		}
	}
	v.collectObjects(snapshot.Snapshot)
	return v.markVerified(snapshot.Index())
}

// markVerified records that all claims up to a raft index have been verified. It also saves the
// latest observation of the leader's log up to that index (Record.Heard), if that is due. It does
// not change the view.
func (v *Verifier) markVerified(index uint64) error {
	v.mu.Lock()
	v.contacts.markVerified(index)
	record := *v.record
	heard := v.contacts.contactToSave(record.Heard)
	v.mu.Unlock()
	if heard == nil {
		return nil
	}
	record.Heard = heard
	if err := v.store.Save(&record); err != nil {
		return err
	}
	v.setRecord(record)
	v.unsaved = false
	return nil
}

// save persists the record, then publishes a view built from it.
func (v *Verifier) save(record Record, fresh map[contentKey]*compiled) error {
	if err := v.store.Save(&record); err != nil {
		return err
	}
	v.setRecord(record)
	v.unsaved = false
	return v.publish(record, fresh)
}

// stepIfWritable is like step, and records a disk fault. After a fault, it verifies no claim until the
// trust store can be written again, because each attempt would repeat the work and its journal entries.
func (v *Verifier) stepIfWritable(ctx context.Context) (err error) {
	failing := v.Fault() != nil
	if record := v.Record(); failing {
		err = v.store.Save(&record)
	}
	if err == nil {
		err = v.step(ctx)
	}
	switch {
	case diskstore.IsDiskFault(err):
		if v.fault.Store(&err); !failing {
			v.config.Logger.Error("disk write failed; retrying until it succeeds", "what", "trust store", "error", err)
		}
	case failing:
		v.fault.Store(nil)
		v.config.Logger.Info("disk writes succeed again", "what", "trust store")
	}
	return err
}

// Fault returns the disk error that keeps this node from accepting commits, or nil.
func (v *Verifier) Fault() error {
	if fault := v.fault.Load(); fault != nil {
		return *fault
	}
	return nil
}
