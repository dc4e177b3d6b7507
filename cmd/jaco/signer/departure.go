package signer

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// clusterFacts holds the cluster's state for the list of steps after a removal. A field is nil if no node provided it.
type clusterFacts struct {
	status   *status.Status
	position *rpc.Position
}

func readClusterFacts(ctx context.Context, global *cli.Flags) (facts clusterFacts) {
	ctx, cancel := context.WithTimeout(ctx, cli.NodeTimeout)
	defer cancel()
	_ = cli.WithClient(global, func(client *rpc.Client) (err error) { // the report states that no cluster answered
		if facts.status, err = client.Status(ctx); err == nil {
			facts.position, err = client.Position(ctx)
		}
		return err
	})
	return facts
}

// finishRemoval prints the report. With --sign, it also signs the edits.
func (r *signerReport) finishRemoval(keys readingKeys, recovery *recoveryEdit, facts clusterFacts) error {
	r.PrintChanges(slices.Concat(recovery.changes, r.secrets.changes))
	r.printReaders()
	r.printSkipped("Not changed")
	recovery.printChanges(&r.Report, r.name)
	err := r.Sign("Remove signer " + r.name) // the other steps matter even if this step fails
	recovery.printSteps(&r.Report, r.name)
	r.printSecretsToChange(keys)
	r.printRemainingAccess(keys)
	if len(r.Policy.Changes) > 0 && !r.Flags.Sign {
		r.printOutdated(facts)
	}
	r.printTokens(facts.status)
	r.Step("Remove " + r.name + " from the git host, the nodes' SSH keys, your OIDC issuer and password files.\n" +
		"   Root on a voter can read all secrets and backup passwords. If " + r.name + " had that access, see\n" +
		"   docs/security/incidents.md#after-a-voter-was-compromised.")
	return err
}

// printRemainingAccess lists the files that were not changed, but that the person may be able to decrypt.
func (r *signerReport) printRemainingAccess(keys readingKeys) {
	var readable, unknown []string
	for _, f := range r.secrets.files {
		isEdited := r.secrets.isEdited(f)
		if !isEdited && f.lists(keys) {
			readable = append(readable, f.path)
		}
		strangers := slices.DeleteFunc(f.holders(), func(key string) bool {
			return keys.has(key) || slices.ContainsFunc(r.Policy.Before.Signers, func(s signing.Signer) bool { return readingKeysOf(&s).has(key) })
		})
		if isEdited {
			unknown = append(unknown, slices.DeleteFunc(strangers, func(key string) bool { return r.secrets.deploymentKeys[key] })...)
		} else if len(strangers) > 1 { // one is the deployment's own recipient
			unknown = append(unknown, strangers...)
		}
	}
	if len(readable) > 0 {
		r.Step("Delete the files that were not changed, or fix the cause. Then a reader of them must run:", r.cleanupCommands(keys)...)
		r.List("   Until then, "+r.name+" can read every new value in:", readable)
	}
	if len(unknown) > 0 {
		r.Step("Check who has these keys. `jaco status recipient NAME` prints a deployment's own key.")
		r.List("   If a key is "+r.name+"'s, run `jaco bootstrap signer remove "+r.name+" --age KEY`:", slices.Compact(slices.Sorted(slices.Values(unknown))))
	}
	if len(r.secrets.unparsed) > 0 {
		r.Step("Remove " + r.name + " from these files with `sops rotate`, and change their secrets.")
		r.List("   JACO cannot read their recipients:", r.secrets.unparsed)
	}
}

// cleanupCommands returns the commands that remove a former signer's keys from the encrypted files.
func (r *signerReport) cleanupCommands(keys readingKeys) (commands []string) {
	for _, f := range r.secrets.files {
		for _, key := range readers.Listed(f.File) {
			if keys.has(key) {
				commands = append(commands, "jaco bootstrap signer remove "+r.name+" \\\n       --age "+status.ShellQuote(key))
			}
		}
		if flags := f.openPGPFlags(keys); flags != nil {
			commands = append(commands, "sops rotate -i "+strings.Join(flags, " ")+" "+status.ShellQuote(terminal.Sanitize(f.path)))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(commands)))
}

// printOutdated names the running revisions whose approvals no longer suffice under the new policy.
func (r *signerReport) printOutdated(facts clusterFacts) {
	const command = "jaco audit review --sign"
	if facts.position == nil {
		r.Step("Deployments that rely on an approval by "+r.name+" keep running, as PolicyOutdated.\n   Approve them again:", command)
		return
	}
	at := facts.position.Position
	var outdated []string
	for _, unit := range slices.Sorted(maps.Keys(at.Units)) {
		if unit != signing.TrustUnit && r.Policy.After.For(at, unit).Judge(unit, at.Units[unit]).Outdated {
			outdated = append(outdated, facts.status.Cluster.DisplayName(unit))
		}
	}
	if len(outdated) > 0 {
		r.Step("Once the policy is in force, approve again what relies on "+r.name+"'s approval.\n   If you have signed it already, ask another signer to run:", command)
		r.List("   These keep running and can be rolled back, but are PolicyOutdated until then:", outdated)
	}
}

// printTokens lists all active tokens, because a token's owner need not be its user.
func (r *signerReport) printTokens(st *status.Status) {
	if st == nil {
		r.Step("No cluster answered. On a node, list the tokens, and revoke each one that "+r.name+" has or knows.\n"+
			"   The new policy revokes only the tokens that "+r.name+" owns.", "jaco status tokens")
		return
	}
	var owned, likely, others []string
	for i := range st.Tokens {
		k := &st.Tokens[i]
		command := terminal.Sanitize(fmt.Sprintf("jaco bootstrap token --revoke %s  # %s, owner: %s", status.ShellQuote(k.ID), k.Name, cmp.Or(k.Owner, "none")))
		switch {
		case k.State != cluster.TokenActive:
		case k.Owner == r.name:
			owned = append(owned, command)
		case strings.Contains(k.Name, r.name):
			likely = append(likely, command)
		default:
			others = append(others, command)
		}
	}
	if len(owned)+len(likely)+len(others) == 0 {
		r.Step("Check on a node that no token is active. You can see none from here.", "jaco status tokens")
		return
	}
	r.Step("Revoke tokens on a node, and replace those that CI uses.")
	for _, group := range []struct {
		heading  string
		commands []string
	}{
		{"The new policy revokes " + r.name + "'s own tokens. To revoke them now:", owned},
		{"These are named after " + r.name + ", but stay valid:", likely},
		{"These stay valid too. Revoke each one that " + r.name + " has or knows:", others},
	} {
		if len(group.commands) > 0 {
			fmt.Fprintln(r.Out, "   "+group.heading)
			r.Commands(group.commands...)
		}
	}
}

func (r *signerReport) printSecretsToChange(keys readingKeys) {
	var files []string
	for _, f := range r.secrets.files {
		if wasAsked := r.Flags.Sign && r.secrets.isEdited(f); wasAsked || !f.lists(keys) {
			continue
		}
		if f.Format() == sops.Binary {
			files = append(files, f.path)
			continue
		}
		for _, key := range f.Keys() {
			files = append(files, f.path+": "+key)
		}
	}
	readable, others := clusterSecrets(os.DirFS(r.Policy.Dir), keys)
	if len(files)+len(readable)+len(others) == 0 {
		return
	}
	r.Step("Change the secrets that " + r.name + " could read. The old commits still contain them.")
	r.List("   In the review of your edits, or with `jaco bootstrap secret FILE [NAME]`:", files)
	if slices.ContainsFunc(files, func(file string) bool { return strings.Contains(file, "/env/") }) {
		fmt.Fprintln(r.Out, "   To set a value in all previews of a deployment, use the folder env/@previews/.")
	}
	r.List("   With `jaco bootstrap secret cluster`, or `backup` for that section:", readable)
	r.List("   These are not encrypted to "+r.name+". Change those that "+r.name+" wrote or knows:", others)
	if len(files) > 0 {
		fmt.Fprintf(r.Out, "   For a database, first change the password in the database, and then its secret. The database\n"+
			"   ignores a new secret. See %s.\n", review.PasswordGuide)
	}
	if len(readable)+len(others) > 0 {
		fmt.Fprintln(r.Out, "   Keep an old backup password; see docs/data/backup-targets.md#change-a-targets-password.")
	}
}

// clusterFiles returns the paths of cluster.yaml, which may not exist, and of the files that replace it.
func clusterFiles(clone fs.FS) []string {
	names, _ := fs.Glob(clone, "clusters/*.yaml") // the pattern is valid
	return append([]string{desired.ClusterFile}, names...)
}

// clusterSecrets lists the encrypted values of cluster.yaml and clusters/, split by whether the person may be a recipient.
func clusterSecrets(clone fs.FS, keys readingKeys) (readable, others []string) {
	for _, name := range clusterFiles(clone) {
		data, _ := fs.ReadFile(clone, name) // the file is optional
		for _, value := range desired.EncryptedValues(data) {
			if mayDecrypt(value.Armored, keys) {
				readable = append(readable, name+": "+value.Field)
			} else {
				others = append(others, name+": "+value.Field)
			}
		}
	}
	return readable, others
}

// mayDecrypt reports whether an age file may be encrypted to a person. The header identifies an SSH key by the first four
// bytes of its fingerprint. An age key is anonymous, so any age key besides the cluster's may be the person's.
func mayDecrypt(armored string, keys readingKeys) bool {
	header := secretfile.Header(armored)
	all := slices.Clone(keys.signing)
	for _, recipient := range keys.recipients {
		parsed, _ := signing.ParseKeys([]byte(recipient)) // fails for an age key
		all = append(all, parsed...)
	}
	for _, key := range all {
		sum, err := base64.RawStdEncoding.DecodeString(strings.TrimPrefix(key.Fingerprint, "SHA256:"))
		if err == nil && strings.Contains(header, key.Kind+" "+base64.RawStdEncoding.EncodeToString(sum[:4])) {
			return true
		}
	}
	return strings.Count(header, "\n-> ")-strings.Count(header, "\n-> ssh-") > 1
}
