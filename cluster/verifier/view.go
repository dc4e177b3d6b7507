package verifier

import (
	"fmt"
	"reflect"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// publish builds the desired state (the view) from a record, and makes it the result of v.View. To
// avoid compiling again, it reuses the content in the map "fresh" and the content of the previous
// view.
func (v *Verifier) publish(record Record, fresh map[contentKey]*compiled) error {
	known := make(map[contentKey]*compiled, 2*len(record.Units))
	view := &verified.View{
		Claim: record.Claim, ClaimIndex: record.Accepted.Index, Commit: record.Position.Commit, Signers: record.Signers, Anchor: record.Anchor,
		TrustVersion: record.TrustVersion, Advanced: record.Advanced, MaxAge: record.MaxAge, Deployments: make(map[string]*verified.Accepted, len(record.Units)),
		Pending: record.Pending, Refusal: record.Refusal, Prune: record.Prune,
		GiveUps: record.GiveUps, GiveUpProblems: record.GiveUpProblems, KeyRequests: record.KeyRequests,
		Environments: record.Position.Environments, LeftVolumes: record.LeftVolumes, Holders: record.Holders, Skipped: record.Skipped,
		Released: record.Released, PastChoices: record.PastChoices,
	}
	view.Approved = map[string]verified.ApprovedRevision{signing.TrustUnit: {Commit: record.Position.PolicyCommit()}}
	for name, unit := range record.Position.Units {
		if !unit.Tree.IsZero() {
			view.Approved[name] = verified.ApprovedRevision{Commit: unit.Revision, Environment: unit.Environment, Removed: !unit.Removed.IsZero()}
		}
	}
	view.TrustVersionForgotten = trustVersionForgotten(v.config.Objects, record.Position)
	view.TokenOwners = v.viewOwners(&record)
	for name, unit := range record.Units {
		if name == signing.ClusterUnit {
			if err := v.viewCluster(view, unit, fresh, known); err != nil {
				return err
			}
			continue
		}
		accepted, err := v.viewPin(name, unit.Active, fresh, known)
		if err != nil {
			return err
		}
		if err := v.linkEarlier(accepted, &record, fresh, known); err != nil {
			return err
		}
		accepted.Removed, accepted.Leaving = unit.Removed, unit.Removed || isLeaving(record.Position.Units[name])
		if unit.Invalid != nil {
			accepted.Invalid = &verified.Invalid{
				Revision: unit.Invalid.Revision, Reason: unit.Invalid.Reason, Final: unit.Invalid.Policy != "",
				Grantable: unit.Invalid.Grantable, AddsRisks: unit.Invalid.AddsRisks,
			}
			accepted.Unstarted = verified.Unstarted{Approvals: approvalsSince(unit.Active, record.Position.Units[name]), Lapsed: unit.Invalid.Lapsed}
			kept := unit.nextKeptDigests(name, record.Rules, v.cache(fresh))
			key := unitKey(name, record.Position.Units[name]).keeping(record.Rules, kept)
			if known[key] == nil {
				known[key] = v.cache(fresh)(key) // nil unless the revision compiled
			}
		}
		view.Deployments[name] = accepted
	}
	v.warnOfAssumedGrants(view, &record)
	view.Uncompilable = uncompilableRevisions(&record, known)
	viewBlocked(view, record.Position.Units)
	v.viewOutdated(view, &record)
	blockRollbacksAfterTakeOver(view)
	blockRollbacksToLostPorts(view)
	v.interventions.addTo(view, v.config.State.Read(), func() (*claimcheck.RequestCheck, error) {
		return v.requestCheck(&record, cluster.ClockTolerance)
	})
	view.Found = foundData(view, v.config.State.Read())
	view = view.WithDefaultBackups(defaultRecoveryKeys(v.config.Objects, &record))
	view = withoutReplaced(view, v.config.State.Read(), v.config.Now)
	v.mu.Lock()
	shareUnchanged(view, v.view)
	v.view, v.compiled = view, known
	v.mu.Unlock()
	v.changed.Broadcast()
	return nil
}

// foundData returns the value of View.Found.
func foundData(view *verified.View, s *cluster.Snapshot) map[string]desired.FoundData {
	if view == nil || !view.Cluster.HasBackupTarget() {
		return nil
	}
	return view.FindData(s)
}

// isOutdated reports whether the state has changed a view without a claim: a hold has ended, or View.Found
// has changed.
func isOutdated(view *verified.View, s *cluster.Snapshot, now func() time.Time) bool {
	hasOtherData := view != nil && !reflect.DeepEqual(view.Found, foundData(view, s))
	return hasOtherData || withoutReplaced(view, s, now) != view
}

// trustVersionForgotten returns the value of View.TrustVersionForgotten. The result only selects advice, so a policy that
// cannot be loaded yields false.
func trustVersionForgotten(src signing.Source, at signing.Position) bool {
	if at.Policy == nil || at.Policy.Problem == "" {
		return false
	}
	inForce, err := at.Trust(src)
	if err != nil {
		return false
	}
	next, err := signing.LoadTrust(src, at.Commit)
	return err == nil && next.Version <= inForce.Version
}

// linkEarlier appends the earlier revisions of a deployment to its newest revision. It omits the revisions
// that this version cannot compile.
func (v *Verifier) linkEarlier(newest *verified.Accepted, record *Record, fresh, known map[contentKey]*compiled) error {
	unit, last := record.Units[newest.Name], newest
	for _, pin := range unit.pins() {
		if pin == unit.Active {
			continue
		}
		earlier, err := v.viewPin(newest.Name, pin, fresh, known)
		if err != nil {
			return err
		}
		if earlier.Desired == nil {
			continue
		}
		earlier.NoReturn = record.rollbackBlocker(newest.Name, pin)
		if unit.Active.isDisplaced() {
			earlier.NoReturn = "another deployment now uses its port or domain"
		}
		if floor := record.floorOf(newest.Name); floor.isAbove(pin) {
			earlier.BelowFloor = floor.reason()
		}
		last.Previous, last = earlier, earlier
	}
	return nil
}

// shareUnchanged makes a view use the previous view's value for each deployment that has not changed.
// The readers of views can then find the changed deployments by comparing pointers. The previous view
// may be nil.
func shareUnchanged(view, previous *verified.View) {
	if previous == nil {
		return
	}
	for name, a := range view.Deployments {
		if old := previous.Deployments[name]; reflect.DeepEqual(a, old) { // DeepEqual skips identical compiled content
			view.Deployments[name] = old
		}
	}
}

// viewBlocked marks each blocked unit as invalid in the view. A unit is blocked if its folder, or
// cluster.yaml, has a problem that no signature can fix. The unit's running revision stays in the
// view.
func viewBlocked(view *verified.View, units map[string]signing.Unit) {
	for name, unit := range units {
		if unit.Blocked == nil {
			continue
		}
		invalid := &verified.Invalid{Revision: unit.Blocked.Since, Reason: unit.Blocked.Message(name)}
		if name == signing.ClusterUnit {
			view.ClusterInvalid = invalid
			continue
		}
		if view.Deployments[name] == nil {
			view.Deployments[name] = &verified.Accepted{Name: name}
		}
		view.Deployments[name].Invalid = invalid
	}
}

// viewPin converts a stored revision to a verified.Accepted. For a nil pin, the result has no
// desired state.
func (v *Verifier) viewPin(name string, pin *Pin, fresh, known map[contentKey]*compiled) (*verified.Accepted, error) {
	accepted := &verified.Accepted{Name: name}
	if pin == nil {
		return accepted, nil
	}
	result, err := v.content(pin.key(name), fresh, known)
	if err != nil {
		return nil, err
	}
	if result.invalid != nil { // the revision compiled when it was accepted, but this jacod version rejects it
		accepted.Invalid = &verified.Invalid{Revision: pin.Revision, Reason: result.invalid.Error()}
		return accepted, nil
	}
	accepted.Revision, accepted.Claim, accepted.ClaimIndex = pin.Revision, pin.Claim, pin.Index
	accepted.Tree, accepted.RequestedAt, accepted.RestoreLimits = pin.Tree, pin.RequestedAt, pin.RestoreLimits
	accepted.StaleRestores, accepted.Signed = pin.StaleRestores, pin.Signed
	accepted.PathDates, accepted.Rules = pin.PathDates, pin.Rules
	accepted.Signers, accepted.Desired, accepted.Outdated = pin.Signers, pin.runs(result.deployment), pin.outdated()
	accepted.Folder, accepted.Environment, accepted.HostGateway = pin.Folder, pin.Environment, pin.HostGateway
	accepted.SharedFiles = result.shared
	accepted.Subject = subjectOf(v.config.Objects, v.View(), name, pin.Revision)
	accepted.Privileges, accepted.HostRoots = pin.grants(result.deployment)
	return accepted, nil
}

func (v *Verifier) viewCluster(view *verified.View, unit UnitRecord, fresh, known map[contentKey]*compiled) error {
	if unit.Invalid != nil {
		view.ClusterInvalid = &verified.Invalid{Revision: unit.Invalid.Revision, Reason: unit.Invalid.Reason}
	}
	if unit.Active == nil {
		return nil
	}
	result, err := v.content(unit.Active.key(signing.ClusterUnit), fresh, known)
	if err != nil {
		return err
	}
	if result.invalid != nil {
		view.ClusterInvalid = &verified.Invalid{Revision: unit.Active.Revision, Reason: result.invalid.Error()}
		return nil
	}
	view.Cluster = *result.cluster
	return nil
}

// content returns the compiled content of a unit's tree, and adds it to the map "known". It
// compiles the tree only if the content is neither in the map "fresh" nor cached from the previous
// view.
func (v *Verifier) content(key contentKey, fresh, known map[contentKey]*compiled) (*compiled, error) {
	result := v.cache(fresh)(key)
	if result == nil {
		var err error
		// Do not check privileges. The content was accepted under the policy of its time, and keeps
		// running even if the current policy forbids it. The function Outdated reports that case.
		if result, err = compileUnit(v.config.Objects, key, desired.Options{Ungated: true}); err != nil {
			return nil, fmt.Errorf("read accepted content of %s: %w", key.unit, err)
		}
	}
	known[key] = result
	return result, nil
}

// blockingPromotions returns the value of View.BlockingPromotions.
func blockingPromotions(record *Record, trust *signing.Trust) map[string][]signing.Change {
	all := map[string][]signing.Change{}
	for _, p := range record.Pending {
		if promotions := signing.BlockingPromotions(trust, record.Position, p.Unit); len(promotions) > 0 {
			all[p.Unit] = promotions
		}
	}
	return all
}
