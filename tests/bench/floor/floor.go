// Package floor is what a deploy or an update costs at the least: the engine's own work
// on the same containers, by its plain API.
package floor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/tests/rig"
)

const (
	interval = time.Second // of the healthcheck, as in stage.Compose
	workers  = 4           // that create and start at a time
)

// check is the command of the healthcheck.
var check = []string{"/web", "-probe", "http://127.0.0.1:8080/healthz"}

// Create creates a network and that many containers of examples/web on it, all
// with the label bench, and starts them.
func Create(ctx context.Context, engine *rig.Docker, image, label string, containers int) error {
	network := map[string]any{"Name": label, "Driver": "bridge"}
	if err := engine.Do(ctx, http.MethodPost, "/networks/create", network, nil); err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for i := range containers {
		group.Go(func() error { return createOne(ctx, engine, image, label, Name(label, i)) })
	}
	return group.Wait()
}

// Name is that of the i-th container that Create makes, from 0.
func Name(label string, i int) string { return fmt.Sprintf("%s-%d", label, i) }

// Update replaces the container old by the container next on one engine after the other, in
// the network that Create made. An old one is stopped once the new one passes its check, while
// the next engine begins; Update returns when the last is removed.
func Update(ctx context.Context, engines []*rig.Docker, image, label, old, next string) error {
	stops, ctx := errgroup.WithContext(ctx)
	for _, engine := range engines {
		if err := startChecked(ctx, engine, image, label, next); err != nil {
			return errors.Join(err, stops.Wait())
		}
		stops.Go(func() error {
			if err := engine.Do(ctx, http.MethodPost, "/containers/"+old+"/stop", nil, nil); err != nil {
				return err
			}
			return engine.Remove(ctx, old)
		})
	}
	return stops.Wait()
}

// startChecked does not wait for the engine's first check, as a node does not.
func startChecked(ctx context.Context, engine *rig.Docker, image, label, name string) error {
	if err := createOne(ctx, engine, image, label, name); err != nil {
		return err
	}
	return rig.WaitFor(ctx, name+" to pass its check", func(ctx context.Context) (bool, string) {
		_, err := engine.Exec(ctx, name, check...)
		return err == nil, fmt.Sprint(err)
	})
}

func createOne(ctx context.Context, engine *rig.Docker, image, label, name string) error {
	body := map[string]any{
		"Image":  image,
		"Labels": map[string]string{"bench": label},
		"Healthcheck": map[string]any{
			"Test":     append([]string{"CMD"}, check...),
			"Interval": interval.Nanoseconds(), "Retries": 3,
			// Engines from version 25 on check sooner then, as those of a cluster are told to.
			"StartPeriod": interval.Nanoseconds(), "StartInterval": (interval / 4).Nanoseconds(),
		},
		"HostConfig":       map[string]any{"NetworkMode": label},
		"NetworkingConfig": map[string]any{"EndpointsConfig": map[string]any{label: map[string]any{}}},
	}
	var created struct{ ID string }
	if err := engine.Do(ctx, http.MethodPost, "/containers/create?name="+name, body, &created); err != nil {
		return err
	}
	return engine.Do(ctx, http.MethodPost, "/containers/"+created.ID+"/start", nil, nil)
}
