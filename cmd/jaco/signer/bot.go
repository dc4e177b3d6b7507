package signer

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// addBot implements "signer add --bot".
func addBot(ctx context.Context, out io.Writer, global *cli.Flags, name, keyFile string, flags signerFlags) error {
	if flags.root || flags.age != "" {
		return cli.Usagef("--bot cannot be combined with --root or --age")
	}
	key, err := readSignerKey(keyFile, "")
	if err != nil {
		return err
	}
	policy, err := openPolicyEdit(ctx, global, flags.repo)
	if err != nil {
		return err
	}
	for _, deployment := range flags.bot {
		if err := checkBotDeployment(policy.Edit, deployment); err != nil {
			return err
		}
	}
	if err := policy.addBot(name, key, flags.bot); err != nil {
		return err
	}
	if _, err := policy.Apply(ctx, worktree.Edit{Changes: policy.Changes}); err != nil {
		return err
	}
	report := policyedit.Report{Out: out, Policy: policy.Edit, Flags: flags.signing}
	report.PrintChanges(nil)
	fmt.Fprintf(out, "\n%s may set the image tags of %s without an approval.\n", name, strings.Join(findSigner(policy.After, name).Images, ", "))
	printSettings(out, policy.addedSettings)
	if err := report.Sign("Add bot " + name); err != nil {
		return err
	}
	if isNew := findSigner(policy.InForce.Trust, name) == nil; isNew {
		report.Step("Once the policy is in force, issue a read token on a node, unless the pipeline has one:",
			fmt.Sprintf("jaco bootstrap token --read --name %s --owner %[1]s --no-logs --ttl 8760h", name))
	}
	return nil
}

// checkBotDeployment returns an error unless the clone has a deployment such as shop@staging, and a rule covers its images.env.
func checkBotDeployment(policy *policyedit.Edit, deployment string) error {
	folder, environment := signing.SplitQualifiedName(deployment)
	exists := func(dir string) bool {
		info, err := os.Stat(filepath.Join(policy.Dir, dir))
		return err == nil && info.IsDir()
	}
	dir := "deployments/" + folder
	var present []string
	for _, name := range policy.Before.Environments {
		if exists(path.Join(dir, desired.EnvironmentPath(name, ""))) {
			present = append(present, signing.QualifiedName(folder, name))
		}
	}
	switch {
	case desired.CheckName(folder) != nil || !exists(dir):
		return cli.Usagef("invalid --bot %q: the clone has no such deployment", deployment)
	case len(present) > 0 && !slices.Contains(present, deployment):
		return cli.Usagef("invalid --bot %q: name %s", deployment, strings.Join(present, " or "))
	case len(present) == 0 && environment != "":
		return cli.Usagef("invalid --bot %q: %s has no environments, so write only its name", deployment, folder)
	}
	file := signing.ImagesPath(deployment)
	hasRule := func(environment string) bool { return policy.Before.In(environment).RuleIndex(file) >= 0 }
	if hasRule(environment) || environment == "" && slices.ContainsFunc(policy.Before.Environments, hasRule) {
		return nil
	}
	return policyedit.Refuse("no rule in trust.yaml matches "+file, "Add a rule for the deployment first (docs/reference/trust-yaml.md#rules).")
}

// addBot adds a bot unless it exists, and grants it the image tags of the deployments.
func (p *policyEdit) addBot(name string, key signerKey, deployments []string) (err error) {
	if err := p.checkOwner(name, key); err != nil {
		return err
	}
	text := p.Text
	switch existing := findSigner(p.Before, name); {
	case existing == nil:
		if text, err = p.addEntry(name, key, signing.Bot); err != nil {
			return err
		}
	case existing.Class != signing.Bot:
		return policyedit.Refuse(name+" is not a bot", "Create a key for the bot, and choose another name.")
	}
	if text, err = composeedit.GrantImages(text, name, deployments...); err != nil {
		return fmt.Errorf("edit trust.yaml: %w", err)
	}
	if bytes.Equal(text, p.Text) {
		return nil
	}
	return p.Finish(text)
}
