package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/engine"
)

// grantOf returns the permissions against which package guard checks the requests for a container.
func (e *Engine) grantOf(ctx context.Context, spec engine.ContainerSpec) (*guard.Grant, error) {
	g := &guard.Grant{
		Deployment: spec.Deployment, Privileges: spec.Privileges,
		Files: slices.Collect(maps.Values(spec.Files)), Roots: map[string]string{},
	}
	for _, secret := range spec.Secrets {
		g.Files = append(g.Files, secret.Source)
	}
	for _, root := range spec.HostRoots {
		g.Roots[rootVolume(root)] = root
	}
	if id := spec.Labels[engine.LabelJoins]; id != "" {
		owner, err := e.Inspect(ctx, id)
		if err != nil {
			return nil, fmt.Errorf("inspect the container whose network is shared: %w", err)
		}
		if owner.Labels[engine.LabelCluster] == e.cluster && owner.Labels[engine.LabelDeployment] == spec.Deployment {
			g.Sibling = id
		}
	}
	return g, nil
}

// connect attaches a container to a further network, if the grant allows it.
func (e *Engine) connect(ctx context.Context, grant *guard.Grant, id, name string, settings *network.EndpointSettings) error {
	options := client.NetworkConnectOptions{Container: id, EndpointConfig: settings}
	if err := grant.CheckConnect(name, options); err != nil {
		return err
	}
	_, err := e.api.NetworkConnect(ctx, name, options)
	return translate(err)
}

// createExec checks an exec request against the privileges, sends it, and returns the exec's ID.
// WatchExecs does not report the exec.
func (e *Engine) createExec(ctx context.Context, id string, options client.ExecCreateOptions, privileges []string) (string, error) {
	if err := (&guard.Grant{Privileges: privileges}).CheckExec(options); err != nil {
		return "", err
	}
	made, err := e.api.ExecCreate(ctx, id, options)
	if err != nil {
		return "", translate(err)
	}
	e.ownExecs.add(made.ID, time.Now())
	return made.ID, nil
}
