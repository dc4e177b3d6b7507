package signer

import (
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/recoverykeys"
	"github.com/jaco-sh/jaco/signing"
)

// recoveryEdit takes a person's keys out of backup.recovery_keys.
type recoveryEdit struct {
	changes []cli.FileChange
	added   []string // the root signers whose keys replace the last key of a file
	// unchanged lists the files that keep the person's key, because it is their last key and nobody has a replacement.
	unchanged []string
}

// newRecoveryEdit prepares the edits of all cluster files. The policy must already lack the person.
func newRecoveryEdit(policy *policyedit.Edit, keys readingKeys, now time.Time) *recoveryEdit {
	e := &recoveryEdit{}
	for _, name := range clusterFiles(os.DirFS(policy.Dir)) {
		text, _ := policy.ReadFile(name) // the file is optional
		if !slices.ContainsFunc(recoverykeys.Listed(text), keys.has) {
			continue
		}
		edit, err := recoverykeys.Remove(text, keys.has, policy.After, now)
		if err != nil { // nothing may delay the removal of a signer
			e.unchanged = append(e.unchanged, name)
			continue
		}
		e.changes = append(e.changes, cli.FileChange{Path: name, Data: edit.Text})
		e.added = append(e.added, edit.Added...)
	}
	return e
}

// printChanges explains the edits.
func (e *recoveryEdit) printChanges(r *policyedit.Report, name string) {
	if len(e.changes) == 0 {
		return
	}
	fmt.Fprintln(r.Out, name+"'s recovery key is removed. If "+name+" could read a backup target, see\ndocs/data/backup-targets.md#remove-a-recovery-key.")
	r.List("It was the last recovery key. The keys of these root signers now open all backups and secrets:",
		slices.Compact(slices.Sorted(slices.Values(e.added))))
}

// printSteps prints the step that replaces a recovery key which the command could not remove.
func (e *recoveryEdit) printSteps(r *policyedit.Report, name string) {
	if len(e.unchanged) > 0 {
		r.Step("Replace " + name + "'s recovery key. It is the last one, and no root signer has a key that can decrypt.\n" +
			"   Run `age-keygen -o ~/recovery.key`, and list the public key in its place.")
		r.List("   Until then, only "+name+" can restore the backups of:", e.unchanged)
	}
}

// offerRecoveryKey prints how to list the key of a root signer, if the cluster has recovery keys and none of them
// is that signer's.
func offerRecoveryKey(r *policyedit.Report, name string, now time.Time) {
	trust := r.Policy.After
	if !slices.Contains(trust.Root, name) || len(claimcheck.RecoveryKeysOf(trust, findSigner(trust, name), now)) == 0 {
		return
	}
	lacksKey := func(file string) bool {
		text, _ := r.Policy.ReadFile(file) // the file is optional
		listed := recoverykeys.Listed(text)
		return len(listed) > 0 && !slices.ContainsFunc(listed, func(key string) bool {
			return readers.Name(key, trust) == name
		})
	}
	if slices.ContainsFunc(clusterFiles(os.DirFS(r.Policy.Dir)), lacksKey) {
		r.Step("If "+name+" should be able to restore a lost cluster, add a recovery key. It opens all backups and secrets.\n"+
			"   Once the policy is in force, run:",
			status.PatchCommand(signing.ClusterUnit)+" && "+status.SignEditsCommand(""))
	}
}
