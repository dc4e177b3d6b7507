package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/agent/docker/guard"
	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// securityFeatures are the engine's security settings that affect mounts.
type securityFeatures struct {
	selinux     bool // the engine confines containers with SELinux
	remapsUsers bool // the engine runs containers in a user namespace
}

// parseSecurityOptions reads the SecurityOptions of an engine's info, such as "name=selinux".
func parseSecurityOptions(options []string) *securityFeatures {
	has := func(name string) bool {
		return slices.ContainsFunc(options, func(o string) bool { return slices.Contains(strings.Split(o, ","), "name="+name) })
	}
	return &securityFeatures{selinux: has("selinux"), remapsUsers: has("userns") || has("rootless")}
}

// security returns the settings from the latest call of Info, which the agent makes whenever it
// connects to the engine.
func (e *Engine) security() securityFeatures {
	return *cmp.Or(e.features.Load(), &securityFeatures{})
}

// relabel adds the options z and Z to a request's bind mounts. They make the engine label the source
// so that SELinux lets the container use it. A host path gets only the option that the compose file
// sets. If SELinux is enabled, a replica's own secrets and repository files default to Z, which is
// private to the container.
//
// Only HostConfig.Binds has these options, so relabel moves mounts there. It moves no other mounts,
// because the engine creates a missing source of Binds instead of failing.
func relabel(host *container.HostConfig, spec engine.ContainerSpec, selinux bool) {
	for i, bind := range host.Binds {
		if option := spec.Relabel[strings.Split(bind, ":")[1]]; option != "" {
			host.Binds[i] += "," + option
		}
	}
	own := slices.Collect(maps.Values(spec.Files))
	for _, secret := range spec.Secrets {
		own = append(own, secret.Source)
	}
	host.Mounts = slices.DeleteFunc(host.Mounts, func(m mount.Mount) bool {
		option := spec.Relabel[m.Target]
		if option == "" && selinux {
			option = "Z"
		}
		if option == "" || m.Type != mount.TypeBind || !slices.Contains(own, m.Source) || strings.Contains(m.Source+m.Target, ":") {
			return false
		}
		mode := "rw"
		if m.ReadOnly {
			mode = "ro"
		}
		host.Binds = append(host.Binds, m.Source+":"+m.Target+":"+mode+","+option)
		return true
	})
}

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
		g.Roots[request.RootVolume(root)] = root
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
	_, err := e.api().NetworkConnect(ctx, name, options)
	return translate(err)
}

// The engine refuses an exec in a paused container, so a dump or hook waits for the end of a backup's pause.
const (
	execPauseTimeout  = 10 * time.Second
	execPauseInterval = 100 * time.Millisecond
)

// createExec checks an exec request against the privileges, sends it, and returns the exec's ID.
// WatchExecs does not report the exec.
func (e *Engine) createExec(ctx context.Context, id string, options client.ExecCreateOptions, privileges []string) (string, error) {
	if err := (&guard.Grant{Privileges: privileges}).CheckExec(options); err != nil {
		return "", err
	}
	made, err := e.api().ExecCreate(ctx, id, options)
	for end := time.Now().Add(execPauseTimeout); isPausedError(err) && time.Now().Before(end); {
		if !wait.Sleep(ctx, execPauseInterval) {
			return "", ctx.Err()
		}
		made, err = e.api().ExecCreate(ctx, id, options)
	}
	if err != nil {
		return "", translate(err)
	}
	e.ownExecs.add(made.ID, time.Now())
	return made.ID, nil
}
