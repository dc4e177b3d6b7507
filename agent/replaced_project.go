package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/agent/retry"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// cutoverRetryDelay is the delay before checking again whether a replaced project is gone. It adds
// to the downtime of the cutover.
const cutoverRetryDelay = time.Second

// AwaitedProjects persists the names of the Compose projects whose cutover a node waits for. Save must be durable.
type AwaitedProjects interface {
	Load() ([]string, error)
	Save([]string) error
}

// cutoverGate holds back a deployment while a Compose project or Swarm stack that it replaces may run on this node.
// The old and the new containers would otherwise write to the same data.
type cutoverGate struct {
	mu sync.Mutex // guards the store
	// The awaited projects need cluster.CutoverVolume even if their containers are gone, because docker compose down may be
	// followed by a reboot and docker compose up.
	store AwaitedProjects
}

// isAwaited reports whether the gate has seen a project, and no cutover since.
func (g *cutoverGate) isAwaited(project string) (bool, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	projects, err := g.store.Load()
	return slices.Contains(projects, project), err
}

func (g *cutoverGate) setAwaited(project string, awaited bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	projects, err := g.store.Load()
	if err != nil || slices.Contains(projects, project) == awaited {
		return err
	}
	if awaited {
		return g.store.Save(append(slices.Clone(projects), project))
	}
	return g.store.Save(slices.DeleteFunc(slices.Clone(projects), func(name string) bool { return name == project }))
}

// remedy returns what the operator must do before the project counts as gone, or "". A Compose project is gone if it
// has never been here, or if none of its containers runs and cluster.CutoverVolume exists. Its stopped containers
// may remain, as the way back.
func (g *cutoverGate) remedy(ctx context.Context, eng engine.Engine, project string) (string, error) {
	all, err := eng.ListAll(ctx)
	if err != nil {
		return "", err
	}
	old := slices.DeleteFunc(all, func(c engine.Container) bool { name, _ := c.ComposeService(); return name != project })
	if len(old) > 0 && old[0].Labels[engine.LabelStack] != "" {
		return "run docker stack rm " + project, nil
	}
	if awaited, err := g.isAwaited(project); err != nil || !awaited && len(old) == 0 {
		return "", err
	}
	release := "run docker volume create " + cluster.CutoverVolume(project)
	if len(old) > 0 {
		release = "remove its containers, and " + release
	}
	err = eng.FindVolume(ctx, cluster.CutoverVolume(project))
	if errors.Is(err, engine.ErrNotFound) || slices.ContainsFunc(old, mayRun) {
		return release, g.setAwaited(project, true)
	}
	if err != nil {
		return "", err
	}
	return "", g.setAwaited(project, false)
}

func mayRun(c engine.Container) bool {
	return c.Status != engine.StatusExited && c.Status != engine.StatusCreated
}

// errAwaitsCutover is wrapped by the error of a start that the cutoverGate holds back.
var errAwaitsCutover = errors.New(cluster.WaitsForCutover)

// check returns a *retry.AfterError while the gate holds back a deployment.
func (g *cutoverGate) check(ctx context.Context, eng engine.Engine, timeout time.Duration, d *desired.Deployment) error {
	for _, project := range d.ReplacedProjects() {
		remedy, err := engine.Call(ctx, timeout, func(ctx context.Context) (string, error) { return g.remedy(ctx, eng, project) })
		if err != nil {
			return fmt.Errorf("look for the containers of project %s: %w", project, err)
		}
		if remedy != "" {
			return retry.Blocked(cutoverRetryDelay, fmt.Errorf(
				"%w from project %s; on this node, run cutover.sh, or %s", errAwaitsCutover, project, remedy))
		}
	}
	return nil
}

// checkReplacedProject returns a *retry.AfterError while the cutoverGate holds a replica back. It reports an
// unusable secret first, while the old containers still serve.
func (x *executor) checkReplacedProject(ctx context.Context, a *action) error {
	err := x.cutover.check(ctx, x.engine, x.cfg.CallTimeout, a.accepted.Desired)
	if err == nil && a.accepted.Desired.Replaces != "" {
		x.put(startProgress{key: a.key, progress: progress{phase: cluster.Preparing}, afterCutover: true})
	}
	if _, waits := errors.AsType[*retry.AfterError](err); waits {
		if _, _, err := x.secrets.open(ctx, *a); err != nil {
			return err
		}
	}
	return err
}
