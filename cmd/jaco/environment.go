package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// resolveDeployment converts an argument such as shop@staging to the deployment's name on the
// cluster. The deployment need not exist. Any other argument is returned unchanged.
func resolveDeployment(ctx context.Context, client *rpc.Client, name string) (string, error) {
	if _, environment := signing.SplitQualifiedName(name); environment == "" {
		return name, nil
	}
	st, err := client.StatusOf(ctx, name) // any name avoids the cost of the whole status
	if err != nil {
		return "", err
	}
	return deploymentIn(st.Cluster.Environments, name)
}

// deploymentIn is like resolveDeployment for a cluster with the given environments.
func deploymentIn(environments []string, name string) (string, error) {
	folder, environment := signing.SplitQualifiedName(name)
	unit := signing.UnitName(environments, folder, environment)
	switch {
	case folder == signing.ClusterUnit && unit != folder && unit != "":
		return "", usagef("invalid argument %q: the cluster's settings belong to its first environment, %s", name, environments[0])
	case folder == "":
		return "", usagef("invalid argument %q: must be DEPLOYMENT or DEPLOYMENT@ENVIRONMENT", name)
	case unit != "":
		return unit, nil
	}
	has := "no environments"
	if len(environments) > 0 {
		has = "only " + strings.Join(environments, ", ")
	}
	return "", withHint(fmt.Errorf("this cluster does not run the environment %s: it has %s", environment, has),
		"Connect to that environment's cluster, or add the environment to this cluster under `clusters` in trust.yaml (docs/deploy/environments.md).")
}

// withDeployment is like withClient, but first applies resolveDeployment to *name.
func withDeployment(ctx context.Context, global *globalFlags, name *string, use func(*rpc.Client) error) error {
	return withClient(global, func(client *rpc.Client) (err error) {
		if *name, err = resolveDeployment(ctx, client, *name); err != nil {
			return err
		}
		return use(client)
	})
}

// checkUnitArgument checks an argument of the form DEPLOYMENT, DEPLOYMENT@ENVIRONMENT or "cluster".
func checkUnitArgument(name string) error {
	folder, _ := signing.SplitQualifiedName(name)
	return rpc.CheckUnit(folder)
}

// qualifiedName returns the name of a deployment as users write it, such as shop@staging.
func qualifiedName(deployment, environment string) string {
	folder, _ := signing.SplitUnitName([]string{"", environment}, deployment)
	return signing.QualifiedName(folder, environment)
}

// describeEnvironments returns "environment prod" or "environments prod, staging".
func describeEnvironments(names []string) string {
	if len(names) == 1 {
		return "environment " + names[0]
	}
	return "environments " + strings.Join(names, ", ")
}

// environmentPrefix returns the start of a line that applies to one environment, or "" for none.
func environmentPrefix(environment string) string {
	if environment == "" {
		return ""
	}
	return environment + ": "
}
