package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

// Parts returns the names that may follow a deployment and a slash in an argument.
type Parts func(st *status.Status, d *status.Deployment) []string

// Services is the Parts for DEPLOYMENT/SERVICE.
func Services(_ *status.Status, d *status.Deployment) (names []string) {
	for i := range d.Services {
		names = append(names, d.Services[i].Name)
	}
	return names
}

// Volumes is the Parts for DEPLOYMENT/VOLUME.
func Volumes(st *status.Status, d *status.Deployment) (names []string) {
	for i := range st.Volumes {
		if v := &st.Volumes[i]; v.Deployment == d.Name && v.Name != "" {
			names = append(names, v.Name)
		}
	}
	return names
}

// CompleteDeployment returns the completion for a first argument that names a deployment. It also offers the given
// words. The parameter parts may be nil.
func CompleteDeployment(global *Flags, parts Parts, words ...string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveDefault
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), NodeTimeout)
		defer cancel()
		names := slices.Clone(words)
		_ = WithClient(global, func(client *rpc.Client) error { // a shell cannot show an error
			st, err := client.Status(ctx)
			if err == nil {
				names = append(names, targetNames(st, parts)...)
			}
			return err
		})
		isUnusable := func(name string) bool {
			return !strings.HasPrefix(name, typed) || status.ShellName(name) != name
		}
		names = slices.DeleteFunc(names, isUnusable)
		slices.Sort(names)
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}

// targetNames returns the name of each deployment, and of each of its parts.
func targetNames(st *status.Status, parts Parts) (names []string) {
	for i := range st.Deployments {
		d := &st.Deployments[i]
		names = append(names, d.DisplayName())
		if parts == nil {
			continue
		}
		for _, part := range parts(st, d) {
			names = append(names, d.DisplayName()+"/"+part)
		}
	}
	return names
}
