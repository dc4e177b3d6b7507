package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/wait"
)

// Earlier JACO versions exposed host directories through volumes named jaco-host-*, without the
// option rslave (see rootOptions). Unmounting such a legacy root volume can unmount the host's
// disks, and containers that use them keep running through an upgrade. This file makes those
// volumes safe to unmount, and removes them once no container uses them.

const (
	legacyRootPrefix = "jaco-host-"
	// legacyRetryDelay is the first delay after a failure. It doubles up to legacyMaxRetryDelay.
	legacyRetryDelay    = time.Second
	legacyMaxRetryDelay = time.Minute
)

// RetireLegacyRoots cleans up the jaco-host-* volumes of earlier versions. It stops their unmounts
// from propagating to the host, and removes each volume once it is unused. It returns when all are
// removed or ctx is done.
func (e *Engine) RetireLegacyRoots(ctx context.Context, log *slog.Logger) {
	backoff := wait.Backoff{Min: legacyRetryDelay, Max: legacyMaxRetryDelay}
	for {
		err := e.watchLegacyRoots(ctx)
		switch {
		case err == nil:
			e.legacyRootsGone.Store(true)
			return
		case ctx.Err() != nil:
			return
		case errors.Is(err, engine.ErrUnavailable): // the agent already logs the outage; retry soon after it
			backoff.Reset()
		default:
			log.Warn("cannot retire the jaco-host-* volumes of an earlier version; stopping a container that uses one may unmount the host's disks",
				"error", err)
		}
		if !wait.Sleep(ctx, backoff.Next()) {
			return
		}
	}
}

// watchLegacyRoots calls retireLegacyRoots until no legacy volume is left. It calls it immediately,
// and again whenever the engine mounts a volume (as during docker restart) or removes a container.
func (e *Engine) watchLegacyRoots(ctx context.Context) error {
	if left, err := e.retireLegacyRoots(ctx); left == 0 || err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream := e.api().Events(ctx, client.EventsListOptions{
		Filters: client.Filters{}.Add("event", string(events.ActionMount), string(events.ActionDestroy)),
	})
	for {
		if left, err := e.retireLegacyRoots(ctx); left == 0 || err != nil {
			return err
		}
		select {
		case <-stream.Messages:
		case err := <-stream.Err:
			return cmp.Or(translate(err), engine.ErrUnavailable)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// retireLegacyRoots turns off mount propagation to the host for the mounted jaco-host-* volumes,
// and removes the unused volumes. It returns the number of volumes that remain.
func (e *Engine) retireLegacyRoots(ctx context.Context) (left int, err error) {
	res, err := e.api().VolumeList(ctx, client.VolumeListOptions{Filters: client.Filters{}.Add("name", legacyRootPrefix)})
	if err != nil {
		return 0, translate(err)
	}
	legacy := slices.DeleteFunc(res.Items, func(v volume.Volume) bool {
		return v.Name != legacyRootPrefix+request.PathHash(v.Options["device"]) || v.Options["o"] != "rbind"
	})
	if len(legacy) == 0 {
		return 0, nil
	}
	unmounted, err := inEngineNamespace(ctx, e, func() (names []string, err error) {
		table, err := isolateLegacyMounts()
		if err != nil {
			return nil, err
		}
		// Remove only volumes that are empty and not mounted. The engine deletes the contents of a
		// volume that it removes. If the engine has lost track of a mount, as after a crash, those
		// contents are the host's files.
		for _, v := range legacy {
			point, _ := resolvePath(v.Mountpoint)
			if files, err := os.ReadDir(point); err == nil && len(files) == 0 && !table.has(point) {
				names = append(names, v.Name)
			}
		}
		return names, nil
	})
	if err != nil {
		return 0, err
	}
	left = len(legacy)
	for _, name := range unmounted {
		switch err := e.RemoveVolume(ctx, name); {
		case err == nil:
			left--
		case !errors.Is(err, engine.ErrConflict): // a conflict means that a stopped container still uses the volume
			return 0, fmt.Errorf("remove volume %s: %w", name, err)
		}
	}
	return left, nil
}

// isolateLegacyMounts applies mount --make-rslave to every mounted jaco-host-* volume in the
// calling thread's namespace. It returns the mount table from before the change.
func isolateLegacyMounts() (mountTable, error) {
	table, err := readMountTable()
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, m := range table {
		_, rest, found := strings.Cut(m.point, "/volumes/"+legacyRootPrefix)
		if _, dir, _ := strings.Cut(rest, "/"); !found || dir != "_data" {
			continue
		}
		if !slices.ContainsFunc(table, func(sub mountEntry) bool { return sub.shared && isWithin(sub.point, m.point) }) {
			continue
		}
		// EINVAL and ENOENT mean that the engine has unmounted the volume since the table was read.
		err := unix.Mount("", m.point, "", unix.MS_SLAVE|unix.MS_REC, "")
		if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
			errs = append(errs, fmt.Errorf("mount --make-rslave %s: %w", m.point, err))
		}
	}
	return table, errors.Join(errs...)
}

// beforeUnmount makes the jaco-host-* volumes of earlier versions safe to unmount. It is called
// before a container is stopped, because RetireLegacyRoots may not have handled the volumes yet. A
// failure does not prevent the stop, and is left for RetireLegacyRoots to log.
func (e *Engine) beforeUnmount(ctx context.Context) {
	if !e.legacyRootsGone.Load() {
		_, _ = inEngineNamespace(ctx, e, isolateLegacyMounts)
	}
}
