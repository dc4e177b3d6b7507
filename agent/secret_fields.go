package agent

import (
	"context"
	"fmt"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
)

// labelSecretHealthcheck marks a container whose healthcheck contains an encrypted variable. The output of such a
// healthcheck may repeat the value, so JACO neither saves nor shows it. An image that sets the label hides only its own output.
const labelSecretHealthcheck = "sh.jaco.secret-healthcheck"

// withheldHealthOutput replaces the output of a healthcheck that contains an encrypted variable.
const withheldHealthOutput = "the output is not shown, because the healthcheck contains an encrypted variable; to read it, run docker inspect on the node"

// resolveFields inserts the encrypted variables into the commands and labels of spec.
func (k *secretKeeper) resolveFields(ctx context.Context, a action, spec *engine.ContainerSpec) error {
	c := &spec.Container
	if c.SecretFields.IsZero() {
		return nil
	}
	key, err := k.keys.Key(ctx, a.replica.Deployment)
	if err != nil {
		return fmt.Errorf("get the decryption key of deployment %s: %w", a.replica.Deployment, err)
	}
	variables := map[string]string{}
	if err := addVariables(variables, key, a, c.SecretSources); err != nil {
		return err
	}
	if err := c.ResolveSecretFields(variables); err != nil {
		return &retry.FinalError{Err: fmt.Errorf("service %s in commit %s: %w", a.service.Name, a.accepted.Revision.Short(), err)}
	}
	if !c.SecretFields.Healthcheck.IsZero() {
		spec.Labels[labelSecretHealthcheck] = "true"
	}
	return nil
}
