package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/agent/engine"
)

// cutoverRetryDelay is the delay before checking again whether a replaced project still runs. It adds
// to the downtime of the cutover.
const cutoverRetryDelay = time.Second

// checkReplacedProject returns a *retryAfterError while a container of the named Compose project or Swarm
// stack runs on this node. The old and the new containers would otherwise both do the work, and an old
// proxy would send requests to both.
func (x *executor) checkReplacedProject(ctx context.Context, name string) error {
	if name == "" {
		return nil
	}
	all, err := call(ctx, x.cfg.CallTimeout, x.engine.ListAll)
	if err != nil {
		return fmt.Errorf("list the containers of project %s: %w", name, err)
	}
	for i := range all {
		c := &all[i]
		if project, _ := c.ComposeService(); project == name && c.Status != engine.StatusExited && c.Status != engine.StatusCreated && !c.Dead {
			return &retryAfterError{at: time.Now().Add(cutoverRetryDelay), err: &blockedError{fmt.Errorf(
				"waiting for the cutover: the Compose project or Swarm stack %s, which this deployment replaces, still runs on this node; stop it", name)}}
		}
	}
	return nil
}
