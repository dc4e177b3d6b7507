package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
)

const (
	// followRetryDelay is the delay before reconnecting to a node whose log stream ended early.
	followRetryDelay = time.Second
	// connectedAfter is the longest that a request to an unreachable node takes to fail. A stream that
	// lasted longer was connected.
	connectedAfter = 5 * time.Second
	// followOverlap is how far back the live stream starts when a request switches from past lines
	// to following. No lines are lost as long as the nodes' clocks differ by less than this
	// duration.
	followOverlap = time.Minute
)

// ClusterReader reads the logs of all nodes for one request. All exported fields are required.
type ClusterReader struct {
	Request     rpc.LogsRequest
	DisplayName string // of the request's deployment, such as shop@staging
	Clock       func() time.Time
	Nodes       func() []string        // returns the nodes that may have lines
	Finished    func() bool            // reports whether no more lines will be written
	HasReplicas func() bool            // reports whether any replica matches the request
	Changed     func() <-chan struct{} // signals that the result of Nodes, Finished or HasReplicas may have changed
	// ReadNode reads the lines of one node.
	ReadNode func(ctx context.Context, node string, request rpc.LogsRequest, each func(rpc.LogLine) error) error

	mu        sync.Mutex // guards the fields below
	positions map[string]*position
	missed    map[string]bool // nodes that were reported to the client as missing
}

// position is how far the client has read a replica's log.
type position struct {
	node string
	time time.Time
	same int // number of delivered lines with exactly that timestamp
}

// Read passes the requested lines of all nodes to the callback, never concurrently. A node that
// cannot be read yields a notice line, not an error. Read must be called only once.
func (l *ClusterReader) Read(ctx context.Context, each func(rpc.LogLine) error) error {
	l.positions, l.missed = map[string]*position{}, map[string]bool{}
	if _, err := l.Request.Matcher(); err != nil {
		return err
	}
	seen, begun := false, l.Clock()
	one := serializeLines(func(line rpc.LogLine) error {
		seen = seen || !line.Notice
		return each(line)
	})
	rest := l.Request
	if rest.Tail != 0 {
		if err := l.readPast(ctx, one); err != nil {
			return err
		}
		rest.Tail, begun = -1, begun.Add(-followOverlap)
	}
	if !seen && !l.HasReplicas() && l.Finished() {
		return l.noLinesError()
	}
	if !l.Request.Follow {
		return nil
	}
	if begun.After(rest.Since) {
		rest.Since = begun
	}
	return l.follow(ctx, rest, one)
}

// noLinesError returns the error for a request that found no lines.
func (l *ClusterReader) noLinesError() error {
	name := l.DisplayName
	if l.Request.Service != "" {
		name += "/" + l.Request.Service
	}
	if l.Request.Grep != "" || !l.Request.Since.IsZero() || l.Request.Tail == 0 {
		return fmt.Errorf("%s has no running container, and no matching lines in the saved logs of removed containers: %w", name, rpc.ErrNotFound)
	}
	return fmt.Errorf("%s has no container, and no saved log of a removed container: %w", name, rpc.ErrNotFound)
}

// readPast reads the existing lines of all nodes in time order. If a node fails, the client gets a
// notice.
func (l *ClusterReader) readPast(ctx context.Context, each func(rpc.LogLine) error) error {
	request := l.Request
	request.Follow = false
	var sources []source
	for _, node := range l.Nodes() {
		sources = append(sources, source{read: func(ctx context.Context, line func(rpc.LogLine) error) error {
			var stopped error
			err := l.ReadNode(ctx, node, request, func(each rpc.LogLine) error {
				l.advance(node, &each)
				stopped = line(each)
				return stopped
			})
			if err == nil || stopped != nil || ctx.Err() != nil {
				return errors.Join(stopped, ctx.Err())
			}
			l.mu.Lock()
			l.missed[node] = true
			l.mu.Unlock()
			return line(missingNotice(node, err))
		}})
	}
	return mergeSources(ctx, sources, each)
}

func missingNotice(node string, err error) rpc.LogLine {
	return notice(node, 0, "cannot read logs from this node: "+err.Error())
}

// advance records that the client has received a line, by updating the read position for the line's
// replica.
func (l *ClusterReader) advance(node string, line *rpc.LogLine) {
	if line.Notice {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advanceLocked(node, line)
}

func (l *ClusterReader) advanceLocked(node string, line *rpc.LogLine) {
	p := l.positions[line.Replica]
	switch {
	case p == nil:
		l.positions[line.Replica] = &position{node, line.Time, 1}
	case line.Time.After(p.time):
		p.time, p.same = line.Time, 1
	case line.Time.Equal(p.time):
		p.same++
	}
}

// follow streams new lines from all nodes, including nodes that join later.
func (l *ClusterReader) follow(ctx context.Context, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	group, ctx := errgroup.WithContext(ctx)
	followed := map[string]bool{}
	for {
		changed, finished := l.Changed(), l.Finished()
		for _, node := range l.Nodes() {
			if !followed[node] {
				followed[node] = true
				group.Go(func() error { return l.followNode(ctx, node, request, each) })
			}
		}
		if finished {
			return group.Wait()
		}
		select {
		case <-ctx.Done():
			return cmp.Or(group.Wait(), ctx.Err())
		case <-changed:
		}
	}
}

// followNode streams the lines of one node. If the connection fails, the client receives one
// notice. When the node is reachable again, the client receives the missed lines.
func (l *ClusterReader) followNode(ctx context.Context, node string, request rpc.LogsRequest, each func(rpc.LogLine) error) error {
	l.mu.Lock()
	notified := l.missed[node]
	l.mu.Unlock()
	if notified { // the node's past lines were not delivered either
		request.Since, request.Tail = l.Request.Since, l.Request.Tail
	}
	for {
		started, received := l.Clock(), false
		resumed := l.resume(node, &request)
		var stopped error
		err := l.ReadNode(ctx, node, request, func(line rpc.LogLine) error {
			received = true
			stopped = l.deliver(node, resumed, line, each)
			return stopped
		})
		switch {
		case stopped != nil:
			return stopped
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil && l.Finished(), !slices.Contains(l.Nodes(), node):
			return nil
		case err != nil:
			if received || l.Clock().Sub(started) > connectedAfter {
				notified = false
			}
			if !notified {
				if err := each(missingNotice(node, err)); err != nil {
					return err
				}
			}
			notified = true
		}
		if request.Tail == 0 { // a retry must include all lines since the first attempt
			request.Tail = -1
		}
		if !wait.Sleep(ctx, followRetryDelay) {
			return ctx.Err()
		}
	}
}

// resume adjusts the request to continue where the client left off. It returns a copy of the
// client's positions, for dropping lines that the node sends again.
func (l *ClusterReader) resume(node string, request *rpc.LogsRequest) map[string]*position {
	l.mu.Lock()
	defer l.mu.Unlock()
	request.From = map[string]time.Time{}
	resumed := map[string]*position{}
	for replica, p := range l.positions {
		if p.node != node {
			continue
		}
		at := *p
		resumed[replica] = &at
		if p.time.After(request.Since) {
			request.From[replica] = p.time
		}
	}
	if len(resumed) > 0 {
		request.Tail = -1
	}
	return resumed
}

// deliver passes a line to the callback, unless the client received the line before a reconnect.
func (l *ClusterReader) deliver(node string, resumed map[string]*position, line rpc.LogLine, each func(rpc.LogLine) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if line.Notice {
		return each(line)
	}
	if p := resumed[line.Replica]; p != nil {
		if line.Time.Before(p.time) {
			return nil
		}
		if line.Time.Equal(p.time) && p.same > 0 {
			p.same--
			return nil
		}
	}
	l.advanceLocked(node, &line)
	return each(line)
}
