package signer

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// signerReport prints what a signer command has written, and the numbered steps that remain.
type signerReport struct {
	out      io.Writer
	name     string
	policy   *policyEdit
	secrets  *secretsEdit
	restarts []string
	steps    int // the number of steps printed
}

// list prints a heading and its items, unless there are none.
func (r *signerReport) list(heading string, items []string) {
	if len(items) > 0 {
		fmt.Fprintln(r.out, heading)
	}
	for _, item := range items {
		fmt.Fprintln(r.out, "     - "+terminal.Sanitize(item))
	}
}

func (r *signerReport) step(text string, commands ...string) {
	r.steps++
	fmt.Fprintf(r.out, "\n%d. %s\n", r.steps, text)
	r.commands(commands...)
}

func (r *signerReport) commands(commands ...string) {
	for _, command := range commands {
		fmt.Fprintln(r.out, "     "+command)
	}
}

// printChanges lists the files, and names the directory for the printed commands if the user is elsewhere.
func (r *signerReport) printChanges() {
	changes := slices.Concat(r.policy.changes, r.secrets.changes)
	for _, c := range changes {
		verb := "Wrote"
		if c.Remove {
			verb = "Deleted"
		}
		fmt.Fprintln(r.out, verb, terminal.Sanitize(c.Path))
	}
	here, _ := os.Stat(".")
	root, _ := os.Stat(r.policy.dir)
	if len(changes) == 0 {
		fmt.Fprintln(r.out, "No file was changed.")
	} else if !os.SameFile(here, root) {
		fmt.Fprintln(r.out, "Run the git commands below in", terminal.Sanitize(r.policy.dir))
	}
}

func (r *signerReport) printAddition(noSecrets, hasRecipient bool) {
	r.printChanges()
	name, trust := r.name, r.policy.after
	fmt.Fprintln(r.out)
	if slices.Contains(trust.Root, name) {
		fmt.Fprintf(r.out, "%s is a root signer. The root threshold is %d of %d.\n", name, trust.RootThreshold, len(trust.Root))
	} else {
		fmt.Fprintf(r.out, "%s is a signer, but cannot approve changes of trust.yaml without --root.\n", name)
	}
	r.list("These rules list their signers, and do not include "+name+":", r.rulesWithout())
	switch n := len(r.secrets.edited); {
	case len(r.secrets.files) == 0:
	case noSecrets:
		fmt.Fprintf(r.out, "%s gets no secrets. To share them later, run the command again without --no-secrets.\n", name)
	case !hasRecipient:
		fmt.Fprintf(r.out, "%s gets no secrets, because sops cannot encrypt to this key. To share them, ask for the public\n"+
			"key that age-keygen prints, and run the command again with --age KEY.\n", name)
	case n > 0:
		fmt.Fprintf(r.out, "%s can now read %d more encrypted %s.\n", name, n, cluster.OneOrMany(n, "file", "files"))
	}
	r.printReaders()
	r.printSkipped("Not shared")
	r.list("Not shared, because JACO cannot read its form of SOPS. Use `sops rotate -i --add-age KEY FILE`:", r.secrets.unparsed)

	isNew := findSigner(r.policy.inForce.Trust, name) == nil
	if isNew {
		var fingerprints []string
		for _, key := range findSigner(trust, name).Keys {
			fingerprints = append(fingerprints, key.Fingerprint)
		}
		r.step("Confirm the key's fingerprint with " + name + ", for example in a call.")
		r.list("   `ssh-keygen -lf FILE` or `gpg --show-keys FILE` must print:", fingerprints)
	}
	r.printPolicySteps("Add signer " + name)
	r.printSecretsStep("Let " + name + " read secrets")
	if isNew {
		r.step("Once the policy is in force, issue a read token for "+name+" on a node:",
			fmt.Sprintf("jaco bootstrap token --read --name %s --owner %[1]s --ttl 8760h", name))
	}
}

// printReaders lists the people and keys that can read each edited file.
func (r *signerReport) printReaders() {
	var lines []string
	for _, c := range r.secrets.changes {
		parsed, err := sops.Parse(c.Path, c.Data)
		if err != nil { // .sops.yaml
			continue
		}
		var names []string
		for _, key := range readers.Listed(parsed) {
			if !r.secrets.deploymentKeys[key] {
				names = append(names, readers.Name(key, r.policy.after))
			}
		}
		slices.Sort(names)
		lines = append(lines, c.Path+": "+strings.Join(slices.Compact(names), ", "))
	}
	r.list("Readers, besides each file's deployment:", lines)
}

// printSkipped lists the encrypted files that were not changed, by reason.
func (r *signerReport) printSkipped(verb string) {
	for _, reason := range slices.Sorted(maps.Keys(r.secrets.skipped)) {
		r.list(verb+", because "+string(reason)+":", r.secrets.skipped[reason])
	}
}

// rulesWithout returns the locations of the rules that list other signers.
func (r *signerReport) rulesWithout() (locations []string) {
	text := r.policy.text
	if at := slices.IndexFunc(r.policy.changes, func(c cli.FileChange) bool { return c.Path == cli.TrustFile }); at >= 0 {
		text = r.policy.changes[at].Data
	}
	quorums, _ := composeedit.Quorums(text) // the policy is valid
	for _, q := range quorums {
		if q.Field == "rules" && q.Signers != nil && !slices.Contains(q.Signers, r.name) {
			locations = append(locations, fmt.Sprintf("trust.yaml:%d: %s", q.Line, strings.Join(q.Signers, ", ")))
		}
	}
	return locations
}

// printPolicySteps prints how to commit and approve the policy. Its change must meet the old and the new root threshold.
func (r *signerReport) printPolicySteps(subject string) {
	p := r.policy
	if len(p.changes) == 0 {
		return
	}
	commit := fmt.Sprintf("git commit -S -m %q trust.yaml && git push", subject)
	if len(p.keyFiles) > 0 || len(p.changes) > 1 {
		commit = fmt.Sprintf("git add keys && git commit -S -m %q trust.yaml keys && git push", subject)
	}
	if p.inForce.Unverified != nil {
		r.step("Check the earlier change of trust.yaml, which lacks approvals in this clone. Your edit builds on it.\n"+
			"   If that change waits, approve or revert it first:", "jaco audit review trust")
	}
	r.step("Commit the trust policy on its own:", commit)
	user := ownerOf(p.inForce.Trust, p.userKey)
	var missing []string
	for _, trust := range []*signing.Trust{p.inForce.Trust, p.after} {
		need := trust.RootThreshold
		others := slices.DeleteFunc(slices.Clone(trust.Root), func(name string) bool { return name == user })
		if len(others) < len(trust.Root) || p.userKey == "" { // assume that an unknown user is a root signer
			need--
		}
		if need > 0 {
			missing = append(missing, fmt.Sprintf("%d of %s", need, strings.Join(others, ", ")))
		}
	}
	if len(missing) == 2 && p.after.RootThreshold == p.inForce.RootThreshold && len(p.after.Root) != len(p.inForce.Root) {
		missing = r.smallerRoot(missing)
	}
	if len(missing) > 0 {
		r.step("Wait until "+strings.Join(slices.Compact(missing), " and ")+" (besides you) has approved the policy with:",
			"jaco audit review trust --sign")
	}
}

// smallerRoot returns the requirement of the policy whose root signers are a subset of the other policy's. It returns both
// requirements if neither is a subset.
func (r *signerReport) smallerRoot(requirements []string) []string {
	roots := [][]string{r.policy.inForce.Root, r.policy.after.Root}
	for i, root := range roots {
		if !slices.ContainsFunc(root, func(name string) bool { return !slices.Contains(roots[1-i], name) }) {
			return requirements[i : i+1]
		}
	}
	return requirements
}

func (r *signerReport) printSecretsStep(subject string) {
	if len(r.secrets.changes) == 0 {
		return
	}
	var paths []string
	for _, c := range r.secrets.changes {
		paths = append(paths, status.ShellQuote(terminal.Sanitize(c.Path)))
	}
	command := fmt.Sprintf("git commit -S -m %q \\\n       %s && git push", subject, strings.Join(paths, " \\\n       "))
	r.step("Commit the secrets. The commit needs the usual approvals of their deployments:", command)
	r.list("   These services restart, even with the same values, because their encrypted files change:", r.restarts)
	if len(r.restarts) == 0 {
		fmt.Fprintln(r.out, "   No service restarts.")
	} else {
		fmt.Fprintln(r.out, `   The plan cannot decrypt the values, so it shows them as "changed".`)
		fmt.Fprintln(r.out, "   If such a deployment is rolled back, the commit ends its rollback. Check with `jaco status plan`.")
	}
}
