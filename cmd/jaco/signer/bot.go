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
	"time"

	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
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
	rules, err := botRules(policy.Edit, name, flags.bot)
	if err != nil {
		return err
	}
	if err := policy.addBot(name, key, rules); err != nil {
		return err
	}
	if err := cli.WriteChanges(policy.Dir, policy.Changes); err != nil {
		return err
	}
	report := policyedit.Report{Out: out, Policy: policy.Edit}
	report.PrintChanges(nil)
	fmt.Fprintf(out, "\n%s may set the image tags of %s without an approval.\n", name, terminal.Sanitize(strings.Join(flags.bot, ", ")))
	for _, r := range rules {
		if r.formerApprovals > 1 {
			report.List(fmt.Sprintf("So that they can revert the bot, each of %s can now also change these files without a second approval:",
				strings.Join(r.Signers[1:], ", ")), r.Paths)
		}
	}
	report.PrintPolicySteps("Add bot " + name)
	report.Step("Once the policy is in force, issue a read token on a node, with which the pipeline waits:",
		fmt.Sprintf("jaco bootstrap token --read --name %s --owner %[1]s --no-logs --ttl 8760h", name))
	return nil
}

// botRule is a rule that lets a bot change files, in addition to their current approvers.
type botRule struct {
	composeedit.Rule
	formerApprovals int
}

// botRules returns the rules that the bot lacks for the image tags of the given deployments.
func botRules(policy *policyedit.Edit, bot string, deployments []string) (rules []botRule, err error) {
	for _, deployment := range deployments {
		file, environment, err := imagesFileOf(policy, deployment)
		if err != nil {
			return nil, err
		}
		trust := policy.Before.In(environment)
		now := trust.AlsoApproves(file, file, signing.Unit{}, time.Now())
		if now.Need == 1 && slices.Contains(now.Eligible, bot) {
			continue
		}
		base := trust.RuleIndex(file)
		if i := slices.IndexFunc(rules, func(r botRule) bool { return r.Base == base }); i >= 0 {
			rules[i].Paths = append(rules[i].Paths, file)
			continue
		}
		others := slices.DeleteFunc(now.Eligible, func(name string) bool { return name == bot })
		rules = append(rules, botRule{composeedit.Rule{Base: base, Paths: []string{file}, Signers: slices.Concat([]string{bot}, others)}, now.Need})
	}
	return rules, nil
}

// imagesFileOf returns the file with the tags of a deployment such as shop@staging, and the environment whose rules apply to it.
func imagesFileOf(policy *policyedit.Edit, deployment string) (file, environment string, err error) {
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
		return "", "", cli.Usagef("invalid --bot %q: the clone has no such deployment", deployment)
	case slices.Contains(present, deployment):
		return path.Join(dir, desired.EnvironmentPath(environment, desired.ImagesFile)), environment, nil
	case len(present) > 0:
		return "", "", cli.Usagef("invalid --bot %q: name %s", deployment, strings.Join(present, " or "))
	case environment != "":
		return "", "", cli.Usagef("invalid --bot %q: %s has no environments, so write only its name", deployment, folder)
	}
	return path.Join(dir, desired.ImagesFile), firstEnvironment(policy.Before), nil
}

// firstEnvironment guesses the environment whose rules cover the folders without environments.
func firstEnvironment(trust *signing.Trust) string {
	switch {
	case len(trust.Clusters) > 0:
		return trust.Clusters[0].Environments[0]
	case len(trust.Environments) > 0:
		return trust.Environments[0]
	}
	return ""
}

// addBot adds a bot unless it exists, and the given rules.
func (p *policyEdit) addBot(name string, key signerKey, rules []botRule) (err error) {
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
	for _, r := range rules {
		if text, err = composeedit.AddRule(text, r.Rule); err != nil {
			return fmt.Errorf("edit trust.yaml: %w", err)
		}
	}
	if bytes.Equal(text, p.Text) {
		return nil
	}
	return p.Finish(text)
}
