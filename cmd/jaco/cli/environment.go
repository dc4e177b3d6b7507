package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// ResolveDeployment converts an argument such as shop@staging to the deployment's name on the
// cluster. The deployment need not exist. Any other argument is returned unchanged.
func ResolveDeployment(ctx context.Context, client *rpc.Client, name string) (string, error) {
	if _, environment := signing.SplitQualifiedName(name); environment == "" {
		return name, nil
	}
	st, err := client.StatusOf(ctx, name) // any name avoids the cost of the whole status
	if err != nil {
		return "", err
	}
	return DeploymentIn(st.Cluster.Environments, name)
}

// DeploymentIn is like ResolveDeployment for a cluster with the given environments.
func DeploymentIn(environments []string, name string) (string, error) {
	folder, environment := signing.SplitQualifiedName(name)
	unit := signing.UnitName(environments, folder, environment)
	switch {
	case folder == signing.ClusterUnit && unit != folder && unit != "":
		return "", Usagef("invalid argument %q: the cluster's settings belong to its first environment, %s", name, environments[0])
	case folder == "":
		return "", Usagef("invalid argument %q: must be DEPLOYMENT or DEPLOYMENT@ENVIRONMENT", name)
	case unit != "":
		return unit, nil
	}
	has := "no environments"
	hint := "Write " + folder + " without @" + environment + ", or connect to that environment's cluster."
	if len(environments) > 0 {
		has = "only " + strings.Join(environments, ", ")
		hint = "Connect to that environment's cluster, or add the environment to this cluster " +
			"under `clusters` in trust.yaml (docs/deploy/environments.md)."
	}
	return "", WithHint(fmt.Errorf("this cluster does not run the environment %s: it has %s", environment, has), hint)
}

// WithDeployment is like WithClient, but first applies ResolveDeployment to *name.
func WithDeployment(ctx context.Context, global *Flags, name *string, use func(*rpc.Client) error) error {
	return WithClient(global, func(client *rpc.Client) (err error) {
		if *name, err = ResolveDeployment(ctx, client, *name); err != nil {
			return err
		}
		return use(client)
	})
}

// CheckUnitArgument checks an argument of the form DEPLOYMENT, DEPLOYMENT@ENVIRONMENT or "cluster".
func CheckUnitArgument(name string) error {
	folder, _ := signing.SplitQualifiedName(name)
	return rpc.CheckUnit(folder)
}

// QualifiedName returns the name of a deployment as users write it, such as shop@staging.
func QualifiedName(deployment, environment string) string {
	folder, _ := signing.SplitUnitName([]string{"", environment}, deployment)
	return signing.QualifiedName(folder, environment)
}

// DescribeEnvironments returns "environment prod" or "environments prod, staging".
func DescribeEnvironments(names []string) string {
	if len(names) == 1 {
		return "environment " + names[0]
	}
	return "environments " + strings.Join(names, ", ")
}

// EnvironmentPrefix returns the start of a line that applies to one environment, or "" for none.
func EnvironmentPrefix(environment string) string {
	if environment == "" {
		return ""
	}
	return environment + ": "
}
