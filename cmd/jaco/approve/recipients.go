package approve

import (
	"context"
	"errors"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// recipientQuerier returns the keys of deployments.
type recipientQuerier interface {
	QueryRecipient(ctx context.Context, query rpc.RecipientQuery) (rpc.Recipient, error)
}

var _ recipientQuerier = (*rpc.Client)(nil)

// nameKeys calls nameDeploymentKeys if a node of the branch's cluster has answered.
func (s *reviewSession) nameKeys(ctx context.Context, groups []reviewGroup) {
	if s.branch == nil || s.branch.Node == nil {
		return
	}
	_ = cli.WithClient(s.global, func(client *rpc.Client) error { // after an error, the keys stay unknown
		nameDeploymentKeys(ctx, client, s.branch.Node.Environments, groups)
		return nil
	})
}

// nameDeploymentKeys asks the cluster for the keys of the reviewed deployments in all its environments, and names those
// keys in the reviews. A key stays unknown if the cluster does not answer, for example to a limited token.
func nameDeploymentKeys(ctx context.Context, client recipientQuerier, environments []string, groups []reviewGroup) {
	byFolder := map[string]map[string]string{}
	for _, g := range groups {
		for _, section := range g.sections {
			if !section.HasUnnamedKeys() && !section.HasEnvironmentSecrets() {
				continue
			}
			folder, _ := signing.SplitQualifiedName(section.Name)
			if byFolder[folder] == nil {
				byFolder[folder] = deploymentKeys(ctx, client, environments, folder)
			}
			section.NameDeployments(byFolder[folder])
		}
	}
}

// deploymentKeys returns the names of a folder's deployments by their age recipients.
func deploymentKeys(
	ctx context.Context,
	client recipientQuerier,
	environments []string,
	folder string,
) map[string]string {
	names := map[string]string{}
	all := environments
	if len(all) == 0 {
		all = []string{""}
	}
	for _, environment := range all {
		recipient, err := client.QueryRecipient(
			ctx,
			rpc.RecipientQuery{Unit: signing.UnitName(environments, folder, environment)},
		)
		if err != nil {
			continue
		}
		name := signing.QualifiedName(folder, environment)
		names[recipient.Key] = name
		for _, key := range recipient.Earlier {
			names[key] = name + " (earlier key)"
		}
	}
	return names
}

// foreignReader returns an error if a change of the group lets one environment read another's secret. Call nameKeys
// first.
func (g *reviewGroup) foreignReader() error {
	for _, tag := range g.tags {
		isRequest := tag.scope == ""
		if found := g.sections[tag.section].ForeignReader; found != nil && !isRequest {
			return foreignReaderError("You cannot approve "+tag.scope, *found, "")
		}
	}
	return nil
}

// foreignReaderError explains a refusal. The remedy sets new values, because the reader may know the old values.
// The parameter flags is appended to its command.
func foreignReaderError(refusal string, found review.ForeignReader, flags string) error {
	return cli.WithHint(errors.New(review.Printable(refusal+", because "+found.String())),
		"Remove that key from the file's rule in .sops.yaml, if you use sops.\n"+
			"Then delete the file, and set new values with: jaco bootstrap secret "+
			review.Printable(status.ShellQuote(found.File))+flags)
}
