package verified

import "github.com/jaco-sh/jaco/signing"

// A revision keeps the behavior of the release that accepted it, because a newer check could stop it. A revision that
// has not converged may already run, so a new hold would roll it back. Nodes of the previous release must also reach
// the same verdict on it. The next commit to the deployment ends all of these exceptions.
//
// Only this file compares Accepted.Rules.

// endsAnyRollback reports whether revision a ends a requested rollback even if it brings the withdrawn change back.
func (a *Accepted) endsAnyRollback() bool { return a.Rules < signing.RulesRelease5 }

// MayLeaveData reports whether the services of revision a may lose or change a mount without x-jaco-leave-data. The
// DataGate then ignores which service wrote to the data. It holds only a switch to a new or outdated volume, or to an
// empty host path.
func (a *Accepted) MayLeaveData() bool { return a.Rules < signing.RulesRelease6 }

// MayBeSecondWriter reports whether revision a may start despite a WriteConflict.
func (a *Accepted) MayBeSecondWriter() bool { return a.Rules < signing.RulesRelease6 }

// MayIgnoreBacking reports whether revision a may use an existing volume whose driver or options differ from its
// declaration.
func (a *Accepted) MayIgnoreBacking() bool { return a.Rules < signing.RulesRelease6 }

// mayRestoreUnchecked reports whether revision a may restore a volume although the restore was signed long ago, would
// deploy a release again that was rolled back, or names a volume that a failed revision has written to.
func (a *Accepted) mayRestoreUnchecked() bool { return a.Rules < signing.RulesRelease6 }

// mayReturnToOldData reports whether revision a may return to a host path of an earlier release, or may leave a
// volume that stays in use for another existing volume.
func (a *Accepted) mayReturnToOldData() bool { return a.Rules < signing.RulesRelease7 }

// mayRepeatWithdrawnDigest reports whether revision a ends a requested rollback with the withdrawn digest under
// another tag.
func (a *Accepted) mayRepeatWithdrawnDigest() bool { return a.Rules < signing.RulesRelease7 }

// needsBackupForSecrets reports whether revision a waits for a before_update backup even if it changes only secrets.
func (a *Accepted) needsBackupForSecrets() bool { return a.Rules < signing.RulesRelease7 }

// keepsServicesByMount reports whether a rollback of revision a uses the older choice of the services that it keeps.
// That choice ignores a new image on a host path, and finds a renamed service only by the targets of its mounts.
func (a *Accepted) keepsServicesByMount() bool { return a.Rules < signing.RulesRelease7 }

// mayLackRollbackRecord reports whether a hold may have overwritten the record that revision a was rolled back.
func (a *Accepted) mayLackRollbackRecord() bool { return a.Rules < signing.RulesRelease7 }

// SkipsImageCheck reports whether an update to revision a starts without comparing the volumes of the old and the new
// image.
func (a *Accepted) SkipsImageCheck() bool { return a.Rules < signing.RulesRelease7 }

// MayChangeDataDirectory reports whether an update to revision a may change the data directory of a database.
func (a *Accepted) MayChangeDataDirectory() bool { return a.Rules < signing.RulesRelease8 }

// MayStartWithoutData reports whether revision a may leave the working directory of the replaced container, take over a
// route without the data behind it, or drop a host path that only a held revision shows to be the service's.
func (a *Accepted) MayStartWithoutData() bool { return a.Rules < signing.RulesRelease9 }

// skipsDefaultBackup reports whether an update to revision a waits for a backup only with `before_update: true`,
// and only if it changes a job or a writer. That backup does not wait for the images, and a retry does not repeat it.
func (a *Accepted) skipsDefaultBackup() bool { return a.Rules < signing.RulesRelease9 }

// HasDefaultBackups reports whether WithDefaultBackups applies. Nodes of the previous release would neither make those
// backups nor grant their passwords.
func (v *View) HasDefaultBackups() bool { return v.Rules >= signing.RulesRelease9 }

// RefusesRisks returns desired.Terms.RefusesRisks for a claim with the given rules.
func RefusesRisks(rules signing.Rules) bool { return rules >= signing.RulesRelease9 }

// ChecksAssumedPairs reports whether a claim under these rules sets LeftVolume.Assumed.
func ChecksAssumedPairs(rules signing.Rules) bool { return rules >= signing.RulesRelease9 }

// HashesCiphertexts returns desired.Options.HashCiphertexts for a revision with the given rules.
func HashesCiphertexts(rules signing.Rules) bool { return rules < signing.RulesRelease9 }

// CountsHostPaths reports whether a rollback of revision a protects a host path like a volume. For an earlier
// revision, see ChangesImageOnHostPath.
func (a *Accepted) CountsHostPaths() bool { return a.Rules >= signing.RulesRelease9 }

// mayRollBackAcrossRestore reports whether a rollback of revision a may start an earlier release on restored data.
func (a *Accepted) mayRollBackAcrossRestore() bool { return a.Rules < signing.RulesRelease9 }

// mayDowngradeUnnamed reports whether a downgrade of revision a that names no service applies to every web service.
func (a *Accepted) mayDowngradeUnnamed() bool { return a.Rules < signing.RulesRelease9 }

// hasNamedDowngrades reports whether every node limits a downgrade to the services that its tag names.
func (v *View) hasNamedDowngrades() bool { return v.Rules >= signing.RulesRelease9 }

// MayMoveToOtherImage reports whether a volume of revision a may move to a node that has another image under the tag.
func (a *Accepted) MayMoveToOtherImage() bool { return a.Rules < signing.RulesRelease9 }

// checksReturningPorts reports whether every node refuses a rollback tag that publishes the port of a restricted route.
func (r *Rollbacks) checksReturningPorts() bool { return r.View.Rules >= signing.RulesRelease9 }
