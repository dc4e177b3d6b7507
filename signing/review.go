package signing

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"
)

// Review describes the approvals that a git tree would need to be accepted. It is meant for content
// that is not signed yet, so no signatures are verified to build it.
type Review struct {
	// Units lists the units that differ from their approved content, sorted by name. Changes to
	// trust.yaml and keys/ are listed as TrustUnit.
	Units []UnitReview
	// Refused lists the problems that no signature can fix. A problem in a deployment or in
	// cluster.yaml blocks only that unit.
	Refused []PathRefusal
	// Computed holds the trees of Units that the source may lack; see Verdict.Computed.
	Computed Objects
}

// UnitReview describes a unit that differs from its approved content.
type UnitReview struct {
	Unit string
	// Tree is the unit's content: the folder's tree id, or the blob id of cluster.yaml. It is zero
	// for a removed unit and for TrustUnit.
	Tree Hash
	// Folder and Environment have the same meaning as in Unit.
	Folder, Environment string
	// Scope is the unit's name in approval tags and trailers, such as "shop@prod".
	Scope string
	// Known is set if the unit has approved content.
	Known bool
	// Paths lists the paths that differ, sorted.
	Paths []string
	// Needs lists the required approvals, strictest first. All of them must be met.
	Needs []Requirement
	// VerifiedIn lists the receipts that the change needs besides its approvals.
	VerifiedIn []VerifiedIn
}

// Requirement states how many distinct signers must approve some paths, and which signers are
// eligible.
type Requirement struct {
	Need     int
	Eligible []string // signers who can approve now; sorted
	Have     []string // signers who have already approved this exact content; sorted
	Paths    []string // the paths that need the approvals; sorted
	// NoRule is set if no rule of the trust policy matches the paths, so that no signer is eligible.
	NoRule bool
}

// Met reports whether enough signers have approved.
func (r Requirement) Met() bool { return len(r.Have) >= r.Need }

// PathRefusal is one path that cannot be accepted.
type PathRefusal struct {
	Unit   string // "" if the path belongs to no unit
	Path   string
	Reason Reason
	Detail string
}

// Review compares a git tree with the approved units. It applies the policy t, even if the tree has
// a different trust.yaml. The parameter "base" is the tree that holds the current trust.yaml and
// keys/. If base is zero, those files are not compared. The error wraps ErrNotFound if an object is
// missing.
func (t *Trust) Review(src Source, base, tree Hash, units map[string]Unit, now time.Time) (*Review, error) {
	return t.ReviewWith(src, base, tree, units, Options{Now: now})
}

// ReviewWith is like Review, but takes the time and the approval rules from opts.
func (t *Trust) ReviewWith(src Source, base, tree Hash, units map[string]Unit, opts Options) (*Review, error) {
	return t.ReviewAt(src, base, tree, Position{Units: units}, opts)
}

// ReviewAt is like ReviewWith, for a cluster with the units and environments of a position. It
// ignores Position.Commit.
func (t *Trust) ReviewAt(src Source, base, tree Hash, at Position, opts Options) (*Review, error) {
	r, units := t.newReviewer(src, at, opts), at.Units
	var err error
	if r.after, err = r.surface(tree); err != nil {
		return nil, err
	}
	if !base.IsZero() {
		if r.before, err = r.surface(base); err != nil {
			return nil, err
		}
		if err := r.trustFiles(src, tree, at.Policy); err != nil {
			return nil, err
		}
	}
	names, err := r.names(units)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if err := r.unit(name, units[name]); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(r.review.Units, func(a, b UnitReview) int { return bytes.Compare([]byte(a.Unit), []byte(b.Unit)) })
	return r.review, nil
}

// reviewer holds the state for building one Review.
type reviewer struct {
	trust         *Trust
	history       *history
	layout        layout
	now           time.Time
	rules         ruleSet
	sections      SectionReader // nil under RulesWholeFile
	images        ImageReader
	before, after surface
	review        *Review
}

func (t *Trust) newReviewer(src Source, at Position, opts Options) *reviewer {
	r := &reviewer{trust: t, history: newHistory(src), now: opts.Now, rules: opts.Rules.ruleSet(), images: opts.Images, review: &Review{}}
	r.history.environment = firstEnvironment(at.Environments)
	r.layout = layout{history: r.history, pinned: at.Environments, declared: t.Environments, units: unitStates(at)}
	if opts.Guards(t) {
		r.sections = opts.Sections
	}
	return r
}

func (r *reviewer) surface(tree Hash) (surface, error) {
	if tree.IsZero() {
		return surface{}, nil
	}
	entries, err := r.history.tree(tree)
	if err != nil {
		return surface{}, err
	}
	return r.history.surfaceOf(entries)
}

// names returns the sorted names of all units that are approved or present in the reviewed tree.
func (r *reviewer) names(units map[string]Unit) ([]string, error) {
	names := map[string]bool{}
	for name := range units {
		names[name] = true
	}
	if err := r.layout.addAllUnits(names, r.after); err != nil {
		return nil, err
	}
	if !r.after[surfaceCluster].id.IsZero() {
		names[ClusterUnit] = true
	}
	return slices.Sorted(maps.Keys(names)), nil
}

// blocked reports whether the unit has a problem in the reviewed tree that no signature can fix. It
// adds the problem to Review.Refused, unless the base tree already had the same problem.
func (r *reviewer) blocked(unit site, here version, approved Unit) (bool, error) {
	find := faultFinder{history: r.history, before: r.before, after: r.after, pinned: r.layout.pinned}
	now, err := find.of(unit, here, !approved.Tree.IsZero(), approved.Blocked)
	if err != nil || now.kind == notBlocked {
		return false, err
	}
	find.after, find.before = r.before, surface{}
	earlier, there, err := r.layout.locate(r.before, unit.unit)
	if err != nil {
		return false, err
	}
	was, err := find.of(earlier, there, !approved.Tree.IsZero(), approved.Blocked)
	if err != nil {
		return false, err
	}
	if was != now {
		r.refuse(unit, now)
	}
	return true, nil
}

func (r *reviewer) refuse(at site, cause blockCause) {
	cause = cause.at(at)
	r.review.Refused = append(r.review.Refused, PathRefusal{Unit: at.unit, Path: cause.path(at.unit), Reason: ReasonMalformed, Detail: cause.message(at.unit)})
}

// unit reviews one deployment or cluster.yaml.
func (r *reviewer) unit(name string, approved Unit) error {
	at, here, err := r.layout.locate(r.after, name)
	if err != nil {
		return err
	}
	if blocked, err := r.blocked(at, here, approved); blocked || err != nil {
		return err
	}
	here, trust := here.deployable(name), r.trust.In(at.environment)
	u := UnitReview{Unit: name, Tree: here.id, Scope: at.scope(), Known: !approved.Tree.IsZero()}
	u.Folder, u.Environment = at.origin()
	vouched := map[string]Vouch{}
	for _, v := range approved.Vouched {
		if !r.rules.approvesChanges || approved.Waits == here.id { // a further change starts without approvals
			vouched[v.Path] = v
		}
	}
	byRule := map[*rule]*Requirement{}
	visit := func(path string, now version) error {
		var have []Approval
		if v := vouched[path]; v.Content == now.id && v.Mode == now.mode {
			have = trust.validApprovals(path, v.Signers)
		}
		if signers := signerNames(have); rightsTo(trust, path).needed(signers) < trust.needed(path) {
			u.Needs = append(u.Needs, Requirement{Need: 1, Eligible: rightsTo(trust, path).usableBots(r.now), Have: signers, Paths: []string{path}})
		} else {
			r.require(trust, byRule, path, have)
		}
		u.Paths = append(u.Paths, path)
		return nil
	}
	var fault blockCause
	if name == ClusterUnit && r.sections != nil {
		// Ignore a YAML parse error here. The caller of Review reads the file itself, and reports
		// the error with its line number.
		_, err = r.history.eachClusterDifference(r.sections, approved.Tree, here, visit)
	} else {
		fault, err = r.history.eachDifference(at, approved.Tree, here, visit)
	}
	if fault.kind != notBlocked {
		r.refuse(at, fault)
		return nil
	}
	if err == nil && at.switchesClusterFile(approved.Environment, here) && !slices.Contains(u.Paths, clusterFile) {
		err = visit(clusterFile, here)
	}
	if err != nil || len(u.Paths) == 0 {
		return err
	}
	for _, need := range byRule {
		slices.Sort(need.Paths)
		u.Needs = append(u.Needs, *need)
	}
	slices.SortFunc(u.Needs, func(a, b Requirement) int {
		if a.Need != b.Need {
			return b.Need - a.Need
		}
		return bytes.Compare([]byte(a.Paths[0]), []byte(b.Paths[0]))
	})
	slices.Sort(u.Paths)
	if err := r.reviewPromotion(&u, at, approved); err != nil {
		return err
	}
	r.review.Computed = r.history.exportTree(u.Tree, r.review.Computed)
	r.review.Units = append(r.review.Units, u)
	return nil
}

// require adds a path to the Requirement of the rule that matches the path. Requirement.Have is
// narrowed to the signers who approved all of the requirement's paths.
func (r *reviewer) require(trust *Trust, byRule map[*rule]*Requirement, path string, have []Approval) {
	var names []string
	for _, a := range have {
		names = append(names, a.Signer)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	decides := trust.rule(path)
	need := byRule[decides]
	if need == nil {
		byRule[decides] = &Requirement{
			Need: trust.needed(path), Eligible: trust.approvers(path, r.now), Have: names, Paths: []string{path},
			NoRule: decides == nil && !defaultsToRoot(path),
		}
		return
	}
	need.Paths = append(need.Paths, path)
	need.Have = slices.DeleteFunc(need.Have, func(n string) bool { return !slices.Contains(names, n) })
}

// trustFiles reviews a change of trust.yaml and keys/, which needs the root threshold of both the
// current and the new policy.
func (r *reviewer) trustFiles(src Source, tree Hash, waiting *WaitingPolicy) (err error) {
	if r.after.trustFiles() == r.before.trustFiles() { // someone else's waiting change is not part of the review
		return nil
	}
	inForce := r.before
	if waiting != nil {
		if inForce, err = r.history.surface(waiting.InForce); err != nil {
			return err
		}
	}
	changes, err := r.history.changes([]surface{r.after.trustFiles(), inForce.trustFiles()}, same)
	if err != nil {
		return err
	}
	u := UnitReview{Unit: TrustUnit, Scope: TrustUnit, Known: true, Paths: pathsOf(changes)}
	if len(u.Paths) == 0 {
		return nil
	}
	next, err := loadTrust(src, tree)
	switch {
	case err != nil && isSourceError(err) && !errors.Is(err, fs.ErrNotExist):
		return err
	case err != nil:
		r.refuseTrust("%v", err)
	case r.rules.approvesChanges:
		if problem := r.trust.successorProblem(next, r.now); problem != "" {
			r.refuseTrust("%s", problem)
		}
	case next.Version != r.trust.Version+1:
		r.refuseTrust("trust.yaml: version is %d, expected %d: every change must increase the version by one", next.Version, r.trust.Version+1)
	}
	u.Needs = append(u.Needs, r.rootRequirement(r.trust, u.Paths))
	if next != nil && err == nil {
		if after := r.rootRequirement(next, u.Paths); after.Need != u.Needs[0].Need || !slices.Equal(after.Eligible, u.Needs[0].Eligible) {
			u.Needs = append(u.Needs, after)
		}
	}
	r.review.Units = append(r.review.Units, u)
	return nil
}

func (r *reviewer) refuseTrust(format string, args ...any) {
	r.review.Refused = append(r.review.Refused, PathRefusal{Unit: TrustUnit, Path: trustFile, Reason: ReasonTrust, Detail: fmt.Sprintf(format, args...)})
}

// rootRequirement returns the requirement that the policy's root signers approve the paths.
func (r *reviewer) rootRequirement(t *Trust, paths []string) Requirement {
	return Requirement{Need: t.RootThreshold, Eligible: t.usableRoot(r.now), Paths: paths}
}

// LoadTreeTrust reads the trust policy from a tree, which need not be committed. The error wraps
// fs.ErrNotExist if a file is missing.
func LoadTreeTrust(src Source, tree Hash) (*Trust, error) {
	trust, err := loadTrust(src, tree)
	if err != nil {
		return nil, fmt.Errorf("load the trust policy of tree %s: %w", tree.Short(), err)
	}
	return trust, nil
}

// UnitsOfTree returns the units of a tree as if all were approved. It sets only Unit.Tree, and
// ignores environments; see Trust.PositionOfTree.
func UnitsOfTree(src Source, tree Hash) (map[string]Unit, error) {
	r := &reviewer{history: newHistory(src)}
	at, err := r.surface(tree)
	if err != nil {
		return nil, err
	}
	folders, err := r.history.folders(at)
	if err != nil {
		return nil, err
	}
	units := map[string]Unit{}
	for _, entry := range folders {
		if entry.Mode == ModeTree {
			units[entry.Name] = Unit{Tree: entry.ID}
		}
	}
	if file := at[surfaceCluster]; isFile(file.mode) {
		units[ClusterUnit] = Unit{Tree: file.id}
	}
	return units, nil
}

// PositionOfTree returns the units that a cluster with the pinned environments has in a tree, as if
// all were approved. It sets only Unit.Tree, Unit.Folder and Unit.Environment. The second result
// holds the computed trees, which callers need in order to read the units (see Objects.Over).
func (t *Trust) PositionOfTree(src Source, tree Hash, pinned []string) (Position, Objects, error) {
	p := Position{Units: map[string]Unit{}, Environments: pinned}
	r := t.newReviewer(src, p, Options{})
	s, err := r.surface(tree)
	if err != nil {
		return Position{}, nil, err
	}
	names := map[string]bool{ClusterUnit: true}
	if err := r.layout.addAllUnits(names, s); err != nil {
		return Position{}, nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		at, here, err := r.layout.locate(s, name)
		if err != nil {
			return Position{}, nil, err
		}
		if here = here.deployable(name); here.id.IsZero() || at.nameProblem != notBlocked || at.problem.kind != notBlocked {
			continue
		}
		u := Unit{Tree: here.id}
		u.Folder, u.Environment = at.origin()
		p.Units[name] = u
	}
	return p, r.history.computed, nil
}
