package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
)

// hookTimeout limits each post_start command.
const hookTimeout = 5 * time.Minute

// setPreStopLabel stores the pre_stop commands in a container label, because the service's spec may
// no longer be available when the container stops. Commands from the label run without a further
// privilege check, so the privilege is checked here.
func setPreStopLabel(s *engine.ContainerSpec) error {
	if len(s.Container.PreStop) == 0 {
		return nil
	}
	privileged := slices.ContainsFunc(s.Container.PreStop, func(h desired.Hook) bool { return h.Privileged })
	if privileged && !slices.Contains(s.Privileges, desired.PrivilegePrivileged) {
		return &retry.FinalError{Err: errors.New(`pre_stop needs the privilege "privileged", which was not granted to this revision: ` +
			"add it to `allow` in trust.yaml and commit the deployment again")}
	}
	text, err := json.Marshal(s.Container.PreStop)
	if err != nil {
		return fmt.Errorf("encode the pre_stop commands: %w", err)
	}
	s.Labels[engine.LabelPreStop] = string(text)
	return nil
}

// postStart runs the post_start commands in a container that has just started. A failure ends the
// replica, as in docker compose.
func (x *executor) postStart(ctx context.Context, a *action, id string) error {
	for i := range a.service.Container.PostStart {
		if err := x.runHook(ctx, id, &a.service.Container.PostStart[i], a.accepted.Privileges, hookTimeout); err != nil {
			if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil { // the command must not run twice
				return &retry.FinalError{Err: fmt.Errorf("post_start did not finish within %v: %w", hookTimeout, err)}
			}
			return x.classifyEngineError(ctx, "post_start", err)
		}
	}
	return nil
}

// preStop runs the pre_stop commands, which together may take the container's stop grace period. A
// failure is logged, and does not prevent the stop.
func (x *executor) preStop(ctx context.Context, a *action) {
	c := a.container
	hooks, privileges, err := x.preStopHooks(ctx, a.view, c)
	if err != nil {
		x.log.With(containerAttrs(c)...).Warn("skipping pre_stop", "error", err)
	}
	until := time.Now().Add(c.StopGrace)
	for i := range hooks {
		if err := x.runHook(ctx, c.ID, &hooks[i], privileges, time.Until(until)); err != nil {
			x.log.With(containerAttrs(c)...).Warn("a pre_stop command failed", "error", err)
		}
	}
}

// preStopHooks returns a container's pre_stop commands and their privileges. It reads them from the
// accepted spec. If the spec is no longer available, as after the deployment was removed, it reads
// the commands from the container's label. A label that the container inherited from its image is
// ignored.
func (x *executor) preStopHooks(ctx context.Context, view *verified.View, c *engine.Container) (hooks []desired.Hook, privileges []string, err error) {
	if service, accepted := view.Spec(c.Labels[engine.LabelDeployment], c.Labels[engine.LabelService], c.Labels[engine.LabelSpec]); service != nil {
		return service.Container.PreStop, accepted.Privileges, nil
	}
	label := c.Labels[engine.LabelPreStop]
	if label == "" {
		return nil, nil, nil
	}
	image, err := x.images.Lookup(ctx, c.ImageID)
	if err != nil || image.PreStopLabel == label {
		return nil, nil, err
	}
	if err := json.Unmarshal([]byte(label), &hooks); err != nil {
		return nil, nil, fmt.Errorf("read label %s: %w", engine.LabelPreStop, err)
	}
	return hooks, []string{desired.PrivilegePrivileged}, nil
}

// runHook runs one command, and returns an error unless it exits with status 0 within limit.
func (x *executor) runHook(ctx context.Context, id string, h *desired.Hook, privileges []string, limit time.Duration) error {
	type result struct {
		status int
		output string
	}
	ran, err := engine.Call(ctx, limit, func(ctx context.Context) (result, error) {
		status, output, err := x.engine.Exec(ctx, id, *h, privileges)
		return result{status, output}, err
	})
	command := display.Cut(strings.Join(h.Command, " "), 80)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", command, err)
	case ran.status != 0:
		return engine.ErrorWithOutput(x.log, x.cfg.Node, fmt.Sprintf("%s: exit status %d", command, ran.status), ran.output)
	}
	return nil
}
