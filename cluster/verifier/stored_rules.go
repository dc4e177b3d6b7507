package verifier

import (
	"maps"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// This file holds everything in the package that depends on the version of stored data. A claim of any age is
// activated in the same way, but its rules select the compiler, so that all nodes get the same spec hashes.

// splitVersion is the first version of the trust store that may have a units file.
const splitVersion = int(cluster.FormatRelease3)

// compilesAsLegacy returns desired.Options.Legacy for a revision with the given Pin.Rules.
func compilesAsLegacy(rules signing.Rules) bool { return rules < signing.RulesChanges }

// requiresRecoveryKeys reports whether a claim's cluster.yaml must pass claimcheck.CheckRecoveryKeys.
func requiresRecoveryKeys(rules signing.Rules) bool { return rules >= signing.RulesRelease9 }

// specHashRules returns one version of the rules for each way to compute spec hashes, newest first.
func specHashRules() []signing.Rules {
	return []signing.Rules{signing.RulesRelease9, signing.RulesRelease8, signing.RulesChanges, signing.RulesWholeFile}
}

// under returns the key of the same content when it is accepted under the given rules.
func (k contentKey) under(rules signing.Rules) contentKey {
	k.legacy = compilesAsLegacy(rules)
	return k
}

// keeping returns the key of a revision that may run under the given rules, with the spec hashes of its replicas.
func (k contentKey) keeping(rules signing.Rules, kept desired.KeptDigests) contentKey {
	k.ignoresReaders = rules >= signing.RulesRelease8
	k.hashesCiphertexts = verified.HashesCiphertexts(rules)
	k.kept = kept
	return k.under(rules)
}

// nextKeptDigests returns Pin.KeptDigests for the unit's next revision. It reads only the recent revisions, because
// nodes may retain different older revisions.
func (u UnitRecord) nextKeptDigests(name string, rules signing.Rules, cache compileCache) desired.KeptDigests {
	if u.Active == nil || rules < signing.RulesRelease8 {
		return ""
	}
	if u.Active.Rules >= min(rules, signing.RulesRelease9) {
		return u.Active.KeptDigests
	}
	var recent []*desired.Deployment
	for _, pin := range u.retain(nil).pins() {
		recent = append(recent, cache.deployment(name, pin))
	}
	return desired.Options{HashCiphertexts: verified.HashesCiphertexts(rules)}.KeptDigestsAfter(recent...)
}

// raiseRules makes the record apply at least the given rules. Floors from before signing.RulesRelease5
// then stop forbidding the revisions that the branch still has.
func (r *Record) raiseRules(rules signing.Rules) {
	if r.Rules < signing.RulesRelease5 && rules >= signing.RulesRelease5 {
		r.exemptCurrentRevisions()
	}
	r.Rules = max(r.Rules, rules)
}

func (r *Record) exemptCurrentRevisions() {
	floors := map[string]UnitFloor{}
	maps.Copy(floors, r.UnitFloors)
	for name, unit := range r.Units {
		floor := r.floorOf(name)
		branch := r.Position.Units[name]
		onBranch := unit.Active.holds(branch) && branch.Since.IsZero() && branch.Blocked == nil
		if onBranch && floor.isAbove(unit.Active) {
			exempting := &Floor{Claim: unit.Active.Claim, Commit: floor.Commit}
			floors[name] = UnitFloor{Active: exempting, Waiting: floors[name].Waiting}
			r.UnitFloors = floors
		}
	}
}
