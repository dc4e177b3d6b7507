package docker

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/engine"
)

// FindNetwork implements engine.Engine.
func (e *Engine) FindNetwork(ctx context.Context, name string) error {
	res, err := e.api().NetworkInspect(ctx, name, client.NetworkInspectOptions{})
	if err == nil && res.Network.Name != name { // the engine also matches a prefix of a network ID
		return fmt.Errorf("not on this node: %w", engine.ErrNotFound)
	}
	return translate(err)
}

// Connect implements engine.NetworkConnector.
func (e *Engine) Connect(ctx context.Context, deployment, id, name string) error {
	return e.connect(ctx, &guard.Grant{Deployment: deployment}, id, name, &network.EndpointSettings{})
}

// resolvConf is the node's resolver configuration. The engine copies its options into containers.
const resolvConf = "/etc/resolv.conf"

// resolverOptions returns the options in the node's resolv.conf, with ndots removed. If ndots is
// set, even to 0, the engine's resolver does not forward names without a dot, such as service
// names. If the file does not set ndots, resolverOptions returns nil, and the engine copies the
// options itself.
func resolverOptions(node string) []string {
	var all []string
	for line := range strings.Lines(node) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[0] == "options" {
			all = append(all, fields[1:]...)
		}
	}
	others := slices.DeleteFunc(slices.Clone(all), func(option string) bool { return strings.HasPrefix(option, "ndots") })
	switch {
	case len(others) == len(all):
		return nil
	case len(others) == 0:
		return []string{"timeout:5"} // the default timeout; an empty list would select the node's options
	}
	return others
}
