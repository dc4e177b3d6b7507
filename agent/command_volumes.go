package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/protection"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// A one-off command only borrows its service's volumes. It never creates, restores or reports a
// volume, so it cannot change which copy holds the service's data.

// borrowedUnnamed returns the unnamed volumes for the command r, by mount path. They belong to the
// lowest slot of the service that runs on this node, or else to the lowest slot that ran here.
func (d *differ) borrowedUnnamed(r cluster.Replica) map[string]string {
	service := cluster.DeclaredService(r.Service)
	var known, running []int
	for slot := range d.slotUnnamed {
		if slot.deployment == r.Deployment && slot.service == service {
			known = append(known, slot.number)
		}
	}
	for _, o := range d.assigned {
		if o.Deployment == r.Deployment && o.Service == service && o.Phase.Live() {
			running = append(running, o.Slot)
		}
	}
	if len(running) > 0 {
		known = running
	}
	if len(known) == 0 {
		return nil
	}
	return d.slotUnnamed[slotKey{r.Deployment, service, slices.Min(known)}]
}

// applyCommand sets the action's one-off command, if it has one. The unnamed volumes must already be
// mounted. It makes them read-only, and replaces each volume that does not exist with a tmpfs.
func (a *action) applyCommand(spec *engine.ContainerSpec, unnamed []protection.Volume) {
	if a.command == nil {
		return
	}
	spec.Container.Command = a.command.Args
	for _, v := range unnamed {
		m := &spec.Container.Mounts[slices.IndexFunc(spec.Container.Mounts, func(m desired.Mount) bool { return m.Target == v.Target })]
		m.ReadOnly = true
		if a.unnamed[v.Target] == "" {
			*m = desired.Mount{Kind: desired.TmpfsMount, Target: v.Target}
			delete(spec.Volumes, v.Name)
		}
	}
}

// findCommandVolumes is prepareVolumes for a command. It checks that this node has the live copy of
// each volume.
func (x *executor) findCommandVolumes(ctx context.Context, a *action, volumes []protection.Volume) error {
	for i := range volumes {
		v, record := &volumes[i], a.records[volumes[i].Name]
		if v.Target != "" && a.unnamed[v.Target] == "" {
			continue
		}
		err := x.do(ctx, 0, func(ctx context.Context) error { return x.engine.FindVolume(ctx, v.Name) })
		if errors.Is(err, engine.ErrNotFound) || record == nil || !record.PinsService() {
			return x.retryLater(fmt.Errorf("this node does not have the live copy of volume %s", v.Name))
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.Name, err)
		}
		if err := x.data.CheckCopy(ctx, v.Name); err != nil {
			return x.retryLater(err)
		}
	}
	return nil
}
