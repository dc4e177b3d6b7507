package postgresha

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// client writes numbered rows through a container of the service client, and records those that were acknowledged.
type client struct {
	uri string

	mu           sync.Mutex // guards the fields below
	node         *rig.Node
	container    string
	acknowledged []string
	last         time.Time     // of the last acknowledgement
	longestPause time.Duration // since the last call of takePause
}

// use selects the container that runs psql.
func (c *client) use(node *rig.Node, container string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.node, c.container = node, container
}

// query runs a statement on the primary.
func (c *client) query(ctx context.Context, statement string) (string, error) {
	c.mu.Lock()
	node, container := c.node, c.container
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	out, err := node.Engine.Exec(ctx, container, "sh", "-c", `PGPASSWORD=$(cat /run/secrets/app_password) exec psql -Atq "$0" -c "$1"`, c.uri, statement)
	return strings.TrimSpace(out), err
}

// write inserts rows until ctx ends.
func (c *client) write(ctx context.Context) {
	for n := 1; wait.Sleep(ctx, 300*time.Millisecond); n++ {
		if _, err := c.query(ctx, fmt.Sprintf("INSERT INTO orders VALUES (%d)", n)); err != nil {
			continue
		}
		c.mu.Lock()
		if !c.last.IsZero() {
			c.longestPause = max(c.longestPause, time.Since(c.last))
		}
		c.acknowledged, c.last = append(c.acknowledged, strconv.Itoa(n)), time.Now()
		c.mu.Unlock()
	}
}

// rows returns the acknowledged rows.
func (c *client) rows() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.acknowledged)
}

// takePause returns the longest time between two acknowledgements since the previous call.
func (c *client) takePause() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	longest, c.longestPause = c.longestPause, 0
	return longest.Round(100 * time.Millisecond)
}
