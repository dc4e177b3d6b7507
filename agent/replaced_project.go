package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster"
)

// cutoverRetryDelay is the delay before checking again whether a replaced project is gone. It adds
// to the downtime of the cutover.
const cutoverRetryDelay = time.Second

// cutoverGate holds back a deployment while the Compose project or Swarm stack that it replaces is on this node. The
// old and the new containers would otherwise write to the same data. The zero value is ready to use.
type cutoverGate struct {
	// seen holds the names of the Compose projects that had containers here. They need cluster.CutoverVolume to
	// count as gone, because docker compose down may be followed by docker compose up.
	seen sync.Map
}

// remedy returns what the operator must do before the project counts as gone, or "".
func (g *cutoverGate) remedy(ctx context.Context, eng engine.Engine, project string) (string, error) {
	all, err := eng.ListAll(ctx)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(all, func(c engine.Container) bool { name, _ := c.ComposeService(); return name == project })
	if i >= 0 && all[i].Labels[engine.LabelStack] != "" {
		return "run docker stack rm " + project, nil
	}
	release := "run docker volume create " + cluster.CutoverVolume(project)
	if i >= 0 {
		g.seen.Store(project, true)
		return "remove its containers, and " + release, nil
	}
	if _, seen := g.seen.Load(project); !seen {
		return "", nil
	}
	if err = eng.FindVolume(ctx, cluster.CutoverVolume(project)); errors.Is(err, engine.ErrNotFound) {
		return release, nil
	} else if err == nil {
		g.seen.Delete(project)
	}
	return "", err
}

// checkReplacedProject returns a *retryAfterError while the cutoverGate holds a replica back. It reports an
// unusable secret first, while the old containers still serve.
func (x *executor) checkReplacedProject(ctx context.Context, a *action) error {
	project := a.accepted.Desired.Replaces
	if project == "" {
		return nil
	}
	remedy, err := call(ctx, x.cfg.CallTimeout, func(ctx context.Context) (string, error) { return x.cutover.remedy(ctx, x.engine, project) })
	if err != nil {
		return fmt.Errorf("look for the containers of project %s: %w", project, err)
	}
	if remedy == "" {
		return nil
	}
	if _, _, err := x.secrets.open(ctx, *a); err != nil {
		return err
	}
	return &retryAfterError{at: time.Now().Add(cutoverRetryDelay), err: &blockedError{fmt.Errorf(
		"%s from project %s; on this node, run cutover.sh, or %s", cluster.WaitsForCutover, project, remedy)}}
}
