package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent/docker/request"
	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/desired"
)

// Create implements engine.Engine. Package guard checks the request before it is sent. Engines
// before API 1.44 accept only one network at creation, so the remaining networks are connected
// afterwards.
func (e *Engine) Create(ctx context.Context, spec engine.ContainerSpec) (string, error) {
	if e.apiMinorVersion() < subpathMinorVersion {
		spec.HostRoots = requiredRoots(spec)
	}
	options, err := request.Create(spec)
	if err != nil {
		return "", err
	}
	// An older engine ignores the subpath and would mount the whole volume.
	if slices.ContainsFunc(spec.Container.Mounts, func(m desired.Mount) bool { return m.Subpath != "" }) && e.apiMinorVersion() < subpathMinorVersion {
		return "", fmt.Errorf("a volume's subpath needs Docker 26, but this engine has API version %s", e.api().ClientVersion())
	}
	if node, err := os.ReadFile(resolvConf); err == nil && len(spec.DNS) > 0 { // if resolv.conf is unreadable, the engine cannot copy its options either
		options.HostConfig.DNSOptions = append(resolverOptions(string(node)), spec.Container.DNSOptions...)
	}
	relabel(options.HostConfig, spec, e.security().selinux)
	if err := e.tuneHealthcheck(ctx, options.Config); err != nil {
		return "", err
	}
	if err := e.checkProgram(ctx, &spec.Container); err != nil {
		return "", err
	}
	grant, err := e.grantOf(ctx, spec)
	if err != nil {
		return "", err
	}
	if err := grant.CheckCreate(options); err != nil {
		return "", err
	}
	if err := e.prepareRoots(ctx, spec); err != nil {
		return "", err
	}
	res, err := e.api().ContainerCreate(ctx, options)
	if err != nil {
		return "", translate(err)
	}
	for _, at := range spec.Networks[min(1, len(spec.Networks)):] {
		if err := e.connect(ctx, grant, res.ID, at.Network, request.Endpoint(at, &spec)); err != nil {
			return "", errors.Join(fmt.Errorf("join network %s: %w", at.Network, err), e.Remove(ctx, res.ID))
		}
	}
	return res.ID, nil
}

// subpathMinorVersion is the minor version of the first API with volume subpaths, 1.45.
const subpathMinorVersion = 45

// apiMinorVersion returns the minor part of the negotiated API version.
func (e *Engine) apiMinorVersion() int {
	_, text, _ := strings.Cut(e.api().ClientVersion(), ".")
	n, _ := strconv.Atoi(text)
	return n
}

// listWorkers limits the concurrent inspections in List, and listInspectTimeout is the timeout of
// each.
const (
	listWorkers        = 8
	listInspectTimeout = 5 * time.Second
)

// List implements engine.Engine. It inspects each container, because the engine's list lacks exit
// codes, times and health. An engine can hang forever on a single container, so List falls back to
// the list entry if an inspection times out.
func (e *Engine) List(ctx context.Context) ([]engine.Container, error) {
	res, err := e.api().ContainerList(ctx, client.ContainerListOptions{
		All:     true,
		Filters: client.Filters{}.Add("label", engine.LabelCluster+"="+e.cluster),
	})
	if err != nil {
		return nil, translate(err)
	}
	found := make([]*engine.Container, len(res.Items))
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(listWorkers)
	for i, item := range res.Items {
		g.Go(func() error {
			patience, cancel := context.WithTimeout(groupCtx, listInspectTimeout)
			defer cancel()
			c, err := e.Inspect(patience, item.ID)
			switch {
			case errors.Is(err, engine.ErrNotFound): // removed since it was listed
				return nil
			case errors.Is(err, context.DeadlineExceeded) && groupCtx.Err() == nil:
				c = containerFromSummary(item)
			case err != nil:
				return err
			}
			found[i] = &c
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	var out []engine.Container
	for _, c := range found {
		if c != nil {
			out = append(out, *c)
		}
	}
	return out, nil
}

// containerFromSummary converts an entry of the engine's container list.
func containerFromSummary(in container.Summary) engine.Container {
	c := engine.Container{
		ID:        in.ID,
		Status:    status(in.State),
		Dead:      in.State == container.StateDead,
		ImageID:   in.ImageID,
		Networks:  map[string]netip.Addr{},
		StopGrace: defaultGrace,
		Mounts:    mountsOf(in.Mounts),
	}
	if len(in.Names) > 0 {
		c.Name = strings.TrimPrefix(in.Names[0], "/")
	}
	c.Labels = engine.TrustedLabels(c.Name, in.HostConfig.NetworkMode, in.Labels)
	if in.NetworkSettings != nil {
		c.Networks = networkAddresses(in.NetworkSettings.Networks)
	}
	return c
}

// networkAddresses returns a container's address on each of its networks, or the zero address.
func networkAddresses(endpoints map[string]*network.EndpointSettings) map[string]netip.Addr {
	out := map[string]netip.Addr{}
	for name, at := range endpoints {
		out[name] = cmp.Or(at, &network.EndpointSettings{}).IPAddress
	}
	return out
}

// Inspect implements engine.Engine.
func (e *Engine) Inspect(ctx context.Context, idOrName string) (engine.Container, error) {
	res, err := e.api().ContainerInspect(ctx, idOrName, client.ContainerInspectOptions{})
	if err != nil {
		return engine.Container{}, translate(err)
	}
	c := containerFromInspect(res.Container)
	if c.Status == engine.StatusRunning && isFrozen(os.DirFS("/"), c.ID, c.PID) {
		c.Status = engine.StatusPaused
	}
	return c, nil
}

// defaultGrace is the engine's default stop timeout.
const defaultGrace = 10 * time.Second

// containerFromInspect converts the result of a container inspection.
func containerFromInspect(in container.InspectResponse) engine.Container {
	c := engine.Container{
		ID:        in.ID,
		Name:      strings.TrimPrefix(in.Name, "/"),
		ImageID:   in.Image,
		Networks:  map[string]netip.Addr{},
		StopGrace: defaultGrace,
		Mounts:    mountsOf(in.Mounts),
	}
	if in.Config != nil {
		host := cmp.Or(in.HostConfig, &container.HostConfig{})
		c.Labels = engine.TrustedLabels(c.Name, string(host.NetworkMode), in.Config.Labels)
		c.Hostname = in.Config.Hostname
		c.WorkingDir = in.Config.WorkingDir
		if t := in.Config.StopTimeout; t != nil {
			c.StopGrace = time.Duration(*t) * time.Second
		}
	}
	if in.NetworkSettings != nil {
		c.Networks = networkAddresses(in.NetworkSettings.Networks)
		for _, at := range in.NetworkSettings.Networks {
			c.HasLinks = c.HasLinks || at != nil && len(at.Links) > 0
		}
	}
	if s := in.State; s != nil {
		c.Status, c.Dead = status(s.Status), s.Status == container.StateDead
		c.PID, c.ExitCode, c.OOMKilled, c.Error = s.Pid, s.ExitCode, s.OOMKilled, s.Error
		// A container that never ran reports a start time in year 1.
		if t, err := time.Parse(time.RFC3339Nano, s.StartedAt); err == nil && t.Year() > 1 {
			c.StartedAt = t.UTC()
		}
		if t, err := time.Parse(time.RFC3339Nano, s.FinishedAt); err == nil && c.Status == engine.StatusExited {
			c.EndedAt = t.UTC()
		}
		var check *container.HealthConfig
		if in.Config != nil {
			check = in.Config.Healthcheck
		}
		if check != nil {
			c.StartPeriod = check.StartPeriod
		}
		c.Health, c.HealthOutput = health(check, s.Health)
		if c.Health != engine.HealthNone && in.Config != nil {
			c.HealthDue = healthDue(c.StartedAt, check, s.Health)
		}
	}
	return c
}

// defaultInterval is the engine's default healthcheck interval. maxCheckTime is the longest that a
// check may run before its result counts as overdue. Most checks finish much sooner.
const (
	defaultInterval = 30 * time.Second
	maxCheckTime    = 5 * time.Second
)

// healthDue returns when the next healthcheck result is due. That is one interval plus the check's
// run time after the last result. Before the first result, it is measured from the container's
// start.
func healthDue(started time.Time, check *container.HealthConfig, h *container.Health) time.Time {
	interval, takes := defaultInterval, maxCheckTime
	if check != nil && check.Interval > 0 {
		interval = check.Interval
	}
	if check != nil && check.Timeout > 0 {
		takes = min(takes, check.Timeout)
	}
	last := started
	if n := len(h.Log); n > 0 && h.Log[n-1] != nil && h.Log[n-1].End.After(started) {
		last = h.Log[n-1].End.UTC()
	}
	return last.Add(interval + takes)
}

func status(s container.ContainerState) engine.Status {
	switch s {
	case container.StateCreated:
		return engine.StatusCreated
	case container.StatePaused:
		return engine.StatusPaused
	case container.StateExited, container.StateDead: // dead means that removal failed
		return engine.StatusExited
	case container.StateRemoving: // the engine reports this only after the process has exited
		return engine.StatusRemoving
	default: // running; restarting cannot occur, because JACO disables restart policies
		return engine.StatusRunning
	}
}

// defaultRetries is the engine's default number of consecutive failed checks that make a container
// unhealthy.
const defaultRetries = 3

// health returns a container's health and, if it is unhealthy, the output of the last failed check.
func health(check *container.HealthConfig, h *container.Health) (engine.Health, string) {
	if h == nil {
		return engine.HealthNone, ""
	}
	switch h.Status {
	case container.Starting:
		return engine.HealthStarting, ""
	case container.Healthy:
		return engine.HealthHealthy, ""
	case container.Unhealthy:
		retries := defaultRetries
		if check != nil && check.Retries > 0 {
			retries = check.Retries
		}
		if h.FailingStreak < retries {
			return healthAfterPause(h), ""
		}
		for _, r := range slices.Backward(h.Log) {
			if r != nil && r.ExitCode != 0 && r.Output != "" { // a check that a stop interrupted has no output
				return engine.HealthUnhealthy, r.Output
			}
		}
		return engine.HealthUnhealthy, ""
	default:
		return engine.HealthNone, ""
	}
}

// healthAfterPause returns the real health of a container whose checks the engine has briefly
// suspended. After a pause, including the pause in Recheck, the engine reports unhealthy until the
// next check passes, regardless of earlier results.
func healthAfterPause(h *container.Health) engine.Health {
	for _, r := range h.Log {
		if r != nil && r.ExitCode == 0 {
			return engine.HealthHealthy
		}
	}
	return engine.HealthStarting
}
