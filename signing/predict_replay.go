package signing

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"
)

// Limits of a replay.
const (
	// replayedBeforeFork is the number of commits before a pull request's fork whose approvals are verified.
	replayedBeforeFork = 200
	// maxReplayRestarts is the number of refused commits after which a replay skips to the fork.
	maxReplayRestarts = 20
)

// Replay estimates the Position of a node from a clone. The estimate can be wrong, because a clone does
// not show the anchor, deleted tags, or the time at which the node saw each commit.
//
// The policy in force is verified through the whole history. The units count as approved at a recent
// commit, and are verified from there.
type Replay struct {
	history  *history
	opts     Options
	line     []Hash           // the probable mainline, oldest first
	index    map[Hash]int     // the positions in line
	pulls    []int            // the positions in line that a "git pull" merge follows, ascending
	policies []*WaitingPolicy // Position.Policy for each commit of line
	// Shallow is set if the clone lacks the start of the history.
	Shallow bool
}

// Estimate is the probable Position of a node at the tip of the branch.
type Estimate struct {
	Position Position
	// Assumed lists the units that lack approvals from before the fork, sorted. The position takes their
	// content at the fork as approved, because the approvals may have been deleted tags.
	Assumed []string
	// Skipped is the last commit since the fork that the replay refused and took as approved, or zero.
	Skipped Hash
}

// NewReplay reads a branch and verifies its policy changes. Options.Tags lists the clone's approval tags.
func NewReplay(src Source, tip Hash, opts Options) (*Replay, error) {
	opts.SkipUnreadableTags = true
	r := &Replay{history: newHistory(src), opts: opts, index: make(map[Hash]int)}
	pulled, err := r.readLine(tip)
	if err != nil {
		return nil, err
	}
	start, err := r.findAnchor()
	if err != nil {
		return nil, err
	}
	r.line = r.line[start:]
	for i, id := range r.line {
		if r.index[id] = i; pulled[id] {
			r.pulls = append(r.pulls, i)
		}
	}
	return r, r.verifyPolicies()
}

// Policy returns a position at the tip that has only the state of the trust policy.
func (r *Replay) Policy() Position {
	last := len(r.line) - 1
	return Position{Commit: r.line[last], Policy: r.policies[last]}
}

// pullSubject matches git's default subject for a merge of the remote branch into local work.
var pullSubject = regexp.MustCompile(`^Merge (?:branch '([^']+)' of \S+|remote-tracking branch '[^/']+/([^']+)')$`)

// readLine sets r.line. It follows first parents, except at a "git pull" merge, whose second parent a
// node has probably accepted first. The result holds these second parents.
func (r *Replay) readLine(tip Hash) (pulled map[Hash]bool, err error) {
	pulled = make(map[Hash]bool)
	for id := tip; ; {
		n, err := r.history.node(id)
		if r.Shallow = errors.Is(err, ErrNotFound) && id != tip; r.Shallow {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("read commit %s: %w", id.Short(), err)
		}
		if r.line = append(r.line, id); len(n.parents) == 0 {
			break
		}
		if len(n.parents) == 2 && r.isPull(id) {
			id, pulled[n.parents[1]] = n.parents[1], true
		} else {
			id = n.parents[0]
		}
	}
	slices.Reverse(r.line)
	return pulled, nil
}

func (r *Replay) isPull(merge Hash) bool {
	c, err := r.history.commit(merge)
	if err != nil {
		return false
	}
	found := pullSubject.FindStringSubmatch(c.Subject())
	return found != nil && found[1]+found[2] == r.opts.Branch
}

// findAnchor returns the position in r.line of the probable anchor: the first policy under which the next
// commit has a valid signature. Earlier policies were drafts. If there is no such policy, the result is
// the first valid policy.
func (r *Replay) findAnchor() (int, error) {
	firstValid := -1
	for i, id := range r.line {
		trust, err := r.history.policyOf(id)
		if isSourceError(err) {
			return 0, err
		}
		if err != nil {
			continue
		}
		if firstValid < 0 {
			firstValid = i
		}
		if i+1 == len(r.line) || r.changesPolicy(i+1) {
			continue
		}
		if next, err := r.history.commit(r.line[i+1]); err == nil {
			if _, err := trust.SignerOf(next, next.Committer.Time); err == nil {
				return i, nil
			}
		}
	}
	if firstValid < 0 {
		return 0, errors.New("no commit of the branch has a valid trust.yaml")
	}
	return firstValid, nil
}

// changesPolicy reports whether the trust files of r.line[i] differ from those of the commit before it. An
// unreadable commit counts as a change, so that Verify reports the problem.
func (r *Replay) changesPolicy(i int) bool {
	before, errBefore := r.history.surface(r.line[i-1])
	after, errAfter := r.history.surface(r.line[i])
	return errBefore != nil || errAfter != nil || before.trustFiles() != after.trustFiles()
}

// verifyPolicies sets r.policies.
func (r *Replay) verifyPolicies() error {
	r.policies = make([]*WaitingPolicy, len(r.line))
	var changes []int
	for i := 1; i < len(r.line); i++ {
		if r.changesPolicy(i) {
			changes = append(changes, i)
		}
	}
	changes = append(changes, len(r.line))
	for n, first := range changes[:len(changes)-1] {
		end := changes[n+1]
		waiting, err := r.verifyPolicy(first, end-1)
		if err != nil {
			return fmt.Errorf("verify the trust policy of commit %s: %w", r.line[first].Short(), err)
		}
		for i := first; i < end; i++ {
			r.policies[i] = waiting
		}
	}
	return nil
}

// verifyPolicy returns Position.Policy for the commits of r.line from first to last, which have the same trust files.
func (r *Replay) verifyPolicy(first, last int) (*WaitingPolicy, error) {
	from := Position{Commit: r.line[first-1], Policy: r.policies[first-1]}
	waiting := &WaitingPolicy{InForce: from.PolicyCommit(), Since: r.line[first]}
	committed := r.opts.Now
	if c, err := r.history.commit(r.line[first]); err == nil && c.Committer.Time.Before(committed) {
		committed = c.Committer.Time
	}
	// Most changes are approved at once. Others are approved on a later commit, or by a key that has expired since.
	for _, attempt := range []struct {
		tip int
		now time.Time
	}{{first, r.opts.Now}, {last, r.opts.Now}, {last, committed}} {
		opts := r.opts
		opts.Now = attempt.now
		v, err := Verify(r.history.src, from, r.line[attempt.tip], opts)
		if err != nil {
			return nil, err
		}
		if v.Position.Commit == from.Commit {
			continue
		}
		if waiting = v.Position.Policy; waiting == nil {
			break
		}
	}
	return waiting, nil
}

// Estimate returns the position of a cluster with the given environments. If head is a pull request's
// head, changes from before its fork are assumed to be approved. If head is zero, they wait.
func (r *Replay) Estimate(environments []string, head Hash) (Estimate, error) {
	last := len(r.line) - 1
	if head.IsZero() {
		start := max(0, last-approvalReach)
		return r.verifyUnits(environments, start, max(start, last-replayedBeforeFork))
	}
	missed, err := r.history.commitsMissedBy(head, r.line[last], maxWalk)
	if err != nil {
		return Estimate{}, fmt.Errorf("find the fork of commit %s: %w", head.Short(), err)
	}
	fork := last
	for fork > 0 && missed[r.line[fork]] {
		fork--
	}
	e, err := r.verifyUnits(environments, max(0, fork-replayedBeforeFork), fork)
	if err != nil {
		return e, err
	}
	for _, name := range slices.Sorted(maps.Keys(e.Position.Units)) {
		// A change that tags have joined starts after its Parent.
		if changes := e.Position.Units[name].Changes; len(changes) > 0 && r.index[changes[0].Parent] < fork {
			e.Assumed = append(e.Assumed, name)
		}
	}
	if len(e.Assumed) == 0 {
		return e, nil
	}
	sinceFork, err := r.verifyUnits(environments, fork, fork)
	if err != nil || sinceFork.Position.Commit != e.Position.Commit {
		return Estimate{Position: sinceFork.Position, Assumed: e.Assumed, Skipped: sinceFork.Skipped}, err
	}
	for _, name := range e.Assumed {
		e.Position.Units[name] = sinceFork.Position.Units[name]
	}
	return e, nil
}

// verifyUnits takes the units at r.line[start] as approved, and verifies the later commits. It continues in
// the same way after a refused commit, which a node may have accepted before its key expired.
func (r *Replay) verifyUnits(environments []string, start, fork int) (e Estimate, err error) {
	last := len(r.line) - 1
	for restarts := 0; ; restarts++ {
		from, err := AssumeApproved(r.history.src, Position{Commit: r.line[start], Environments: environments, Policy: r.policies[start]})
		if err != nil {
			return e, fmt.Errorf("read commit %s: %w", r.line[start].Short(), err)
		}
		v, err := r.verifyFrom(from, start)
		if err != nil {
			return e, fmt.Errorf("verify the commits since %s: %w", r.line[start].Short(), err)
		}
		if e.Position = v.Position; v.Refusal == nil {
			return e, nil
		}
		start = max(start+1, r.index[v.Refusal.Chain])
		switch {
		case restarts >= maxReplayRestarts && start <= fork:
			start, restarts = fork, 0
		case restarts >= maxReplayRestarts:
			start = last
		}
		if start > fork {
			e.Skipped = v.Refusal.Commit
		}
	}
}

// verifyFrom verifies the commits after r.line[start]. It stops before each "git pull" merge, as a node did.
func (r *Replay) verifyFrom(from Position, start int) (v *Verdict, err error) {
	computed, err := approvedTrees(r.history.src, from)
	if err != nil {
		return nil, err
	}
	for _, stop := range append(slices.Clip(r.pulls), len(r.line)-1) {
		if stop < start {
			continue
		}
		if v, err = Verify(computed.Over(r.history.src), from, r.line[stop], r.opts); err != nil || v.Refusal != nil {
			break
		}
		maps.Copy(computed, v.Computed)
		from = v.Position
	}
	return v, err
}
