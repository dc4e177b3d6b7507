package cluster

import (
	"time"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// A stopped node has entries after its last snapshot, and the audit chain hashes the outcome of each.
// An entry must therefore always be applied as the release that wrote it did. This file selects that
// behavior.

// The formats of the releases before FormatOldest.
const (
	FormatRelease1 uint32 = 1 // also the format of any log without a SetFormat
	FormatRelease2 uint32 = 8
	FormatRelease3 uint32 = 13
	FormatRelease4 uint32 = 14
	FormatRelease5 uint32 = 15
	FormatRelease6 uint32 = 16
	FormatRelease7 uint32 = 17
)

// The formats between releases 0.2 and 0.3 that changed how entries are applied.
const (
	formatLineage      uint32 = 9
	formatSections     uint32 = 10
	formatTypedReasons uint32 = 11
	formatRestarts     uint32 = 12
)

// applyRules is the behavior of Apply that depends on the log format. All fields are true from FormatOldest on.
type applyRules struct {
	// hasLineage records where each copy of a volume comes from, and checks who may report its backups.
	hasLineage bool
	// outcomeIsCode stores a refusalCode in the audit chain, instead of the error's text.
	outcomeIsCode bool
	// keepsRestarts stores Replica.Restarts of a new replica.
	keepsRestarts bool
	// packsSegments compresses segments, and lists older segments in catalogs.
	packsSegments bool
	// recoveryCancelsActions refuses the restart, retry and exec tags that a recovery could repeat.
	recoveryCancelsActions bool
	// recoveryCancelsRuns does the same for run and backup tags, and sets Meta.Recovered.
	recoveryCancelsRuns bool
	// limitsRequestsPerSigner applies the limits on tag requests to each signer, instead of all together.
	limitsRequestsPerSigner bool
	// moveEndsGiveUp clears Volume.GivenUp if a newer generation is reported.
	moveEndsGiveUp bool
	// backsUpHostPaths accepts the backup reports of host paths.
	backsUpHostPaths bool
	// backsUpCopies accepts the backup reports of each node's own copy.
	backsUpCopies bool
	// keepsClockTimes enables applier.clockTime.
	keepsClockTimes bool
}

// applyRulesOf returns the behavior of Apply in a log format.
func applyRulesOf(format uint32) applyRules {
	return applyRules{
		hasLineage:              format >= formatLineage,
		outcomeIsCode:           format >= formatTypedReasons,
		keepsRestarts:           format >= formatRestarts,
		packsSegments:           format >= FormatRelease3,
		recoveryCancelsActions:  format >= FormatRelease3,
		recoveryCancelsRuns:     format >= FormatRelease4,
		limitsRequestsPerSigner: format >= FormatRelease4,
		moveEndsGiveUp:          format >= FormatRelease4,
		backsUpHostPaths:        format >= FormatRelease5,
		backsUpCopies:           format >= FormatRelease9,
		keepsClockTimes:         format >= FormatRelease6,
	}
}

// rules returns the behavior of Apply in the log format that is in force.
func (t *applier) rules() applyRules {
	if m := metas().get(t.tables, single); m != nil {
		return applyRulesOf(m.format())
	}
	return applyRules{}
}

// RulesOf returns the version of the approval rules that applies to claims made under the given log
// format.
func RulesOf(format uint32) signing.Rules {
	switch {
	case format >= FormatRelease9:
		return signing.RulesRelease9
	case format >= FormatRelease8:
		return signing.RulesRelease8
	case format >= FormatRelease7:
		return signing.RulesRelease7
	case format >= FormatRelease6:
		return signing.RulesRelease6
	case format >= FormatRelease5:
		return signing.RulesRelease5
	case format >= FormatRelease4:
		return signing.RulesChanges
	case format >= FormatRelease3:
		return signing.RulesFleetSize
	case format >= formatSections:
		return signing.RulesSections
	}
	return signing.RulesWholeFile
}

// VerifyOptions returns the options for verifying commits and tags under a version of the rules.
func VerifyOptions(rules signing.Rules, now time.Time, branch string, tags []signing.Hash) signing.Options {
	options := signing.Options{Now: now, Branch: branch, Tags: tags, Rules: rules, Sections: desired.ClusterSections, Images: DeclaredImages}
	if rules >= signing.RulesChanges {
		options.Sections = desired.ClusterSectionsBudgeted
		options.Images = budgetedImages
	}
	return options
}

// limitsAllContent reports whether the limits of one unit also apply to all content together.
func limitsAllContent(rules signing.Rules) bool { return rules < signing.RulesFleetSize }
