package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// CheckRequirement checks whether the engine's node has an object that a service needs. It changes nothing on the
// node. The result is verified.PresenceUnknown after an error, and for an unknown kind of object.
func CheckRequirement(ctx context.Context, e engine.Engine, host engine.HostPaths, r verified.Requirement) (verified.Presence, error) {
	var err error
	switch r.Kind {
	case verified.RequiresMount, verified.RequiresDevice:
		err = host.FindPath(ctx, r.Name)
	case verified.RequiresContent:
		if !host.InspectPath(ctx, r.Name).HasContent() {
			err = engine.ErrNotFound
		}
	case verified.RequiresNetwork:
		err = e.FindNetwork(ctx, r.Name)
	case verified.RequiresImage:
		_, err = e.Image(ctx, r.Name)
	default:
		return verified.PresenceUnknown, nil
	}
	switch {
	case err == nil:
		return verified.Present, nil
	case errors.Is(err, engine.ErrNotFound):
		return verified.Absent, nil
	}
	return verified.PresenceUnknown, fmt.Errorf("check %s: %w", r.Subject(), err)
}

// checkDestination returns an error if a service that moves with a volume could not start on the volume's new node. The
// error names everything that is missing. For images, see checkMovedImages.
func checkDestination(ctx context.Context, e engine.Engine, host engine.HostPaths, view *verified.View, v *cluster.Volume) error {
	return checkServices(ctx, e, host, view, view.MovingServices(v.DockerName, v.Node), v.Node)
}

// checkServices returns an error that names everything that the engine's node lacks for the given services.
func checkServices(ctx context.Context, e engine.Engine, host engine.HostPaths, view *verified.View, services []verified.MovingService, node string) error {
	var problems []string
	for _, m := range services {
		if err := checkDisks(ctx, host, m); err != nil {
			problems = append(problems, fmt.Sprintf("service %s: %v", m.Spec.Name, err))
			continue // the paths on that disk would be reported as missing
		}
		for _, r := range view.Requirements(m) {
			presence, err := CheckRequirement(ctx, e, host, r)
			if err != nil {
				return err
			}
			if presence == verified.Absent {
				problems = append(problems, r.Problem(node))
			}
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return errors.New(strings.Join(problems, "; "))
}

// checkDisks checks that the disks behind a service's bind mounts are mounted, as the start of its container will.
func checkDisks(ctx context.Context, host engine.HostPaths, m verified.MovingService) error {
	spec := engine.ContainerSpec{HostRoots: m.Accepted.HostRoots}
	spec.Container.Mounts = slices.DeleteFunc(slices.Clone(m.Spec.Container.Mounts), func(m desired.Mount) bool { return m.Kind != desired.BindMount })
	return host.CheckSources(ctx, spec)
}
