package fleet

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jaco-sh/jaco/signing"
)

// Change is the part of the difference between two commits that one tag approves.
type Change struct {
	*signing.Comparison
	Scope   string   // the unit's name in the tag
	Aliases []string // the names of a shared unit in each environment
}

// Compare is like Trust.Compare, but request.BaseEnvironment may also be set for a folder without environments, as it is in
// a status. Such a folder keeps the ordinary files in its env/.
func Compare(src signing.Source, trust *signing.Trust, request signing.CompareRequest) (*signing.Comparison, error) {
	c, err := trust.Compare(src, request)
	if err != nil || c.From.Environment == request.BaseEnvironment {
		return c, err
	}
	request.BaseEnvironment = ""
	return trust.Compare(src, request)
}

// Changes returns the changes between two commits, in every declared environment.
//
// A deployment keeps running on its shared files when its folder gains only other environments, which no tree shows. The
// function runsShared reports whether a folder does so in an environment. It may be nil.
func Changes(src signing.Source, trust *signing.Trust, base, head signing.Hash, runsShared func(folder, environment string) bool) (changes []Change, err error) {
	requests, err := changedUnits(src, trust, base, head)
	if err == nil && runsShared != nil {
		requests, err = addSharedUnits(requests, src, trust, runsShared)
	}
	if err != nil {
		return nil, err
	}
	for _, request := range requests {
		c, err := trust.Compare(src, request)
		if err != nil {
			return nil, err
		}
		scope := c.Scope
		if c.Shared && c.From.Environment == "" { // one tag serves all environments
			scope = request.Unit
		}
		if at := slices.IndexFunc(changes, func(other Change) bool { return other.Scope == scope }); at >= 0 {
			changes[at].Aliases = append(changes[at].Aliases, c.Scope)
		} else if len(c.Files) > 0 {
			changes = append(changes, Change{c, scope, []string{c.Scope}})
		}
	}
	return changes, nil
}

// changedUnits lists the trust policy, and the units that differ between two commits in any environment.
func changedUnits(src signing.Source, trust *signing.Trust, base, head signing.Hash) ([]signing.CompareRequest, error) {
	requests := []signing.CompareRequest{{Unit: signing.TrustUnit, Base: base, Head: head}}
	for _, environments := range singleEnvironments(trust) {
		before, errBefore := unitsAt(src, trust, base, environments)
		after, errAfter := unitsAt(src, trust, head, environments)
		if err := errors.Join(errBefore, errAfter); err != nil {
			return nil, err
		}
		names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
		slices.Sort(names)
		for _, unit := range slices.Compact(names) {
			if was, is := before[unit], after[unit]; was.Tree != is.Tree || was.Environment != is.Environment {
				request := signing.CompareRequest{Unit: unit, Environments: environments, Base: base, BaseEnvironment: was.Environment, Head: head}
				if was.Tree.IsZero() { // the folder may exist, but only for other environments
					request.Base = signing.Hash{}
				}
				requests = append(requests, request)
			}
		}
	}
	return requests, nil
}

// addSharedUnits adds the changed folders that run on their shared files, but have other environments at the base. The
// parameter requests is a result of changedUnits.
func addSharedUnits(requests []signing.CompareRequest, src signing.Source, trust *signing.Trust, runsShared func(folder, environment string) bool) ([]signing.CompareRequest, error) {
	base, head := requests[0].Base, requests[0].Head
	folders, err := changedUnits(src, &signing.Trust{}, base, head)
	if err != nil {
		return nil, err
	}
	for _, environment := range trust.Environments {
		for _, request := range folders {
			request.Environments = []string{environment}
			at := slices.IndexFunc(requests, func(r signing.CompareRequest) bool {
				return r.Unit == request.Unit && slices.Equal(r.Environments, request.Environments)
			})
			isKnown := request.Unit == signing.TrustUnit || request.Unit == signing.ClusterUnit || at >= 0 && !requests[at].Base.IsZero()
			switch {
			case isKnown, request.Base.IsZero(), !runsShared(request.Unit, environment):
			case at >= 0: // the head adds the environment's folder
				requests[at] = request
			default:
				requests = append(requests, request)
			}
		}
	}
	return requests, nil
}

func unitsAt(src signing.Source, trust *signing.Trust, id signing.Hash, environments []string) (map[string]signing.Unit, error) {
	commit, err := signing.ReadCommit(src, id)
	if err != nil {
		return nil, fmt.Errorf("read commit %s: %w", id.Short(), err)
	}
	at, _, err := trust.PositionOfTree(src, commit.Tree, environments)
	return at.Units, err
}
