package signer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// signerReport prints what a signer command has written, and the numbered steps that remain.
type signerReport struct {
	policyedit.Report
	name     string
	settings []scaffold.Setting // added to trust.yaml
	secrets  *secretsEdit
}

// finishAddition prints the report. With --sign, it also signs the edits.
func (r *signerReport) finishAddition(noSecrets, hasRecipient bool) error {
	r.PrintChanges(r.secrets.changes)
	name, trust := r.name, r.Policy.After
	if slices.Contains(trust.Root, name) {
		fmt.Fprintf(r.Out, "%s is a root signer. The root threshold is %d of %d.\n", name, trust.RootThreshold, len(trust.Root))
	} else {
		fmt.Fprintf(r.Out, "%s is a signer, but cannot approve changes of trust.yaml without --root.\n", name)
	}
	printSettings(r.Out, r.settings)
	r.List("These rules list their signers, and do not include "+name+":", r.rulesWithout())
	switch n := len(r.secrets.edited); {
	case len(r.secrets.files) == 0:
	case noSecrets:
		fmt.Fprintf(r.Out, "%s gets no secrets. To share them later, run the command again without --no-secrets.\n", name)
	case !hasRecipient:
		fmt.Fprintf(r.Out, "%s gets no secrets, because this kind of key cannot decrypt. To share them, ask for the public\n"+
			"key that age-keygen prints, and run the command again with --age KEY.\n", name)
	case n > 0:
		fmt.Fprintf(r.Out, "%s can now read %d more encrypted %s.\n", name, n, cluster.OneOrMany(n, "file", "files"))
	}
	r.printReaders()
	r.printSkipped("Not shared")
	r.List("Not shared, because JACO cannot read its form of SOPS. Use `sops rotate -i --add-age KEY FILE`:", r.secrets.unparsed)

	isNew := findSigner(r.Policy.InForce.Trust, name) == nil
	if isNew && !r.Flags.Sign { // the review shows the fingerprint
		var fingerprints []string
		for _, key := range findSigner(trust, name).Keys {
			fingerprints = append(fingerprints, key.Fingerprint)
		}
		r.Step("Confirm the key's fingerprint with " + name + ", for example in a call.")
		r.List("   `ssh-keygen -lf FILE` or `gpg --show-keys FILE` must print:", fingerprints)
	}
	var added, tokens []string // including the people from earlier commands that are not committed yet
	for _, s := range trust.Signers {
		if s.Class == signing.Person && findSigner(r.Policy.InForce.Trust, s.Name) == nil {
			added = append(added, s.Name)
			tokens = append(tokens, fmt.Sprintf("jaco bootstrap token --read --name %s --owner %[1]s --ttl 8760h", s.Name))
		}
	}
	names := cmp.Or(strings.Join(added, ", "), name)
	if err := r.Sign("Add signer " + names); err != nil {
		return err
	}
	offerRecoveryKey(&r.Report, name, time.Now())
	if len(tokens) > 0 {
		r.Step("Once the policy is in force, issue a read token for "+names+" on a node:", tokens...)
	}
	return nil
}

// printReaders lists the people and keys that can read each edited file.
func (r *signerReport) printReaders() {
	if r.Flags.Sign { // the review shows who gains and loses access
		return
	}
	var lines []string
	for _, c := range r.secrets.changes {
		parsed, err := sops.Parse(c.Path, c.Data)
		if err != nil { // .sops.yaml
			continue
		}
		var names []string
		for _, key := range readers.Listed(parsed) {
			if !r.secrets.deploymentKeys[key] {
				names = append(names, readers.Name(key, r.Policy.After))
			}
		}
		slices.Sort(names)
		lines = append(lines, c.Path+": "+strings.Join(slices.Compact(names), ", "))
	}
	r.List("Readers, besides each file's deployment:", lines)
}

// printSkipped lists the encrypted files that were not changed, by reason.
func (r *signerReport) printSkipped(verb string) {
	for _, reason := range slices.Sorted(maps.Keys(r.secrets.skipped)) {
		r.List(verb+", because "+string(reason)+":", r.secrets.skipped[reason])
	}
}

// rulesWithout returns the locations of the rules that list other signers.
func (r *signerReport) rulesWithout() (locations []string) {
	text := r.Policy.Text
	if at := slices.IndexFunc(r.Policy.Changes, func(c cli.FileChange) bool { return c.Path == cli.TrustFile }); at >= 0 {
		text = r.Policy.Changes[at].Data
	}
	quorums, _ := composeedit.Quorums(text) // the policy is valid
	for _, q := range quorums {
		if q.Field == "rules" && q.Signers != nil && !slices.Contains(q.Signers, r.name) {
			locations = append(locations, fmt.Sprintf("trust.yaml:%d: %s", q.Line, strings.Join(q.Signers, ", ")))
		}
	}
	return locations
}
