package rpc

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// LogsRequest selects log lines.
type LogsRequest struct {
	Deployment string
	Service    string // "" for every service
	Follow     bool
	Since      time.Time
	Tail       int    // lines per replica; negative: all
	Grep       string // an RE2 expression that lines must match; "" matches all
	// From overrides Since with a later start time for individual replicas.
	From map[string]time.Time
}

// maxGrep limits the length of Grep, because the cost of matching grows with it.
const maxGrep = 4096

// Matcher compiles Grep. An empty Grep matches every line. Errors wrap cluster.ErrInvalid.
func (r LogsRequest) Matcher() (func(text []byte) bool, error) {
	if r.Grep == "" {
		return func([]byte) bool { return true }, nil
	}
	if len(r.Grep) > maxGrep {
		return nil, fmt.Errorf("%w: the log search expression has %d bytes; the limit is %d", cluster.ErrInvalid, len(r.Grep), maxGrep)
	}
	expression, err := regexp.Compile(r.Grep)
	if err != nil {
		return nil, fmt.Errorf("%w: invalid log search expression %q (RE2 syntax, https://github.com/google/re2/wiki/Syntax): %w", cluster.ErrInvalid, r.Grep, err)
	}
	return expression.Match, nil
}

func logsRequest(m *jacov1.LogsRequest) LogsRequest {
	r := LogsRequest{
		Deployment: m.GetDeployment(), Service: m.GetService(), Follow: m.GetFollow(),
		Since: fromTimestamp(m.GetSince()), Tail: int(m.GetTail()), Grep: m.GetGrep(),
	}
	if len(m.GetFrom()) > 0 {
		r.From = make(map[string]time.Time, len(m.GetFrom()))
		for replica, from := range m.GetFrom() {
			r.From[replica] = fromTimestamp(from)
		}
	}
	return r
}

func (r LogsRequest) message() *jacov1.LogsRequest {
	m := &jacov1.LogsRequest{
		Deployment: r.Deployment, Service: r.Service, Follow: r.Follow,
		Since: toTimestamp(r.Since), Tail: int32(min(max(r.Tail, -1), maxTail)), Grep: r.Grep,
	}
	if len(r.From) > 0 {
		m.From = make(map[string]*timestamppb.Timestamp, len(r.From))
		for replica, from := range r.From {
			m.From[replica] = toTimestamp(from)
		}
	}
	return m
}

// maxTail is the largest Tail that fits the message's int32 field.
const maxTail = 1<<31 - 1

// LogLine is one line that a container wrote.
type LogLine struct {
	Service string
	Slot    int
	Replica string
	Time    time.Time
	Stderr  bool
	Text    []byte // without the line ending
	// Notice is true if the line is not container output, but JACO's report that lines are missing.
	// Service then names the affected node or service.
	Notice bool
}

func logLine(m *jacov1.LogsResponse) LogLine {
	return LogLine{
		Service: m.GetService(), Slot: int(m.GetSlot()), Replica: m.GetReplica(),
		Time: fromTimestamp(m.GetTime()), Stderr: m.GetStderr(), Text: m.GetLine(), Notice: m.GetNotice(),
	}
}

func (l LogLine) message() *jacov1.LogsResponse {
	return &jacov1.LogsResponse{
		Service: l.Service, Slot: int32(l.Slot), Replica: l.Replica,
		Time: toTimestamp(l.Time), Stderr: l.Stderr, Line: l.Text, Notice: l.Notice,
	}
}

// Logs implements the Control service.
func (s *Server) Logs(in *jacov1.LogsRequest, stream grpc.ServerStreamingServer[jacov1.LogsResponse]) error {
	member, err := s.attachedFor(stream.Context(), in.GetDeployment())
	if err != nil {
		return err
	}
	if scopeOf(stream.Context()).NoLogs {
		return toStatus(forbidden("the token was issued with --no-logs"))
	}
	request := logsRequest(in)
	request.From = nil // only peers may set it
	return toStatus(member.Lines(stream.Context(), request, func(line LogLine) error {
		return stream.Send(line.message())
	}))
}

// Usage implements the Control service.
func (s *Server) Usage(ctx context.Context, in *jacov1.UsageRequest) (*jacov1.UsageResponse, error) {
	member, err := s.attachedFor(ctx, in.GetDeployment())
	if err != nil {
		return nil, err
	}
	return usageMessage(member.Usage(ctx, in.GetDeployment()))
}

func usageMessage(usage *status.Usage, err error) (*jacov1.UsageResponse, error) {
	if err != nil {
		return nil, toStatus(err)
	}
	data, err := json.Marshal(usage)
	if err != nil {
		return nil, toStatus(fmt.Errorf("encode usage: %w", err))
	}
	return &jacov1.UsageResponse{UsageJson: data}, nil
}

func usageOf(m *jacov1.UsageResponse) (*status.Usage, error) {
	usage := new(status.Usage)
	if err := json.Unmarshal(m.GetUsageJson(), usage); err != nil {
		return nil, fmt.Errorf("decode usage: %w", err)
	}
	return usage, nil
}

// Logs passes every selected log line to the callback.
func (c *Client) Logs(ctx context.Context, request LogsRequest, each func(LogLine) error) error {
	return receive(ctx, c.explain, func(ctx context.Context) (grpc.ServerStreamingClient[jacov1.LogsResponse], error) {
		return c.api.Logs(ctx, request.message())
	}, func(m *jacov1.LogsResponse) error { return each(logLine(m)) })
}

// Usage returns a deployment's resource usage over the last day.
func (c *Client) Usage(ctx context.Context, deployment string) (*status.Usage, error) {
	out, err := c.api.Usage(ctx, &jacov1.UsageRequest{Deployment: deployment})
	if err != nil {
		return nil, c.explain(err)
	}
	return usageOf(out)
}

// Logs implements the Peer service.
func (s *peerServer) Logs(in *jacov1.LogsRequest, stream grpc.ServerStreamingServer[jacov1.LogsResponse]) error {
	return toStatus(s.network.Data.Logs(stream.Context(), logsRequest(in), func(line LogLine) error {
		return stream.Send(line.message())
	}))
}

// Usage implements the Peer service.
func (s *peerServer) Usage(ctx context.Context, in *jacov1.UsageRequest) (*jacov1.UsageResponse, error) {
	return usageMessage(s.network.Data.Usage(ctx, in.GetDeployment()))
}

// Logs passes every selected log line of a node's replicas to the callback. The call has no
// timeout, because a reader may be slow or follow the log. It stops early if ctx is done or the
// connection is lost.
func (p *Peers) Logs(ctx context.Context, node string, request LogsRequest, each func(LogLine) error) error {
	var stopped error
	err := p.call(ctx, node, "read logs of", 0, func(ctx context.Context, api jacov1.PeerClient) error {
		return receive(ctx, keepError, func(ctx context.Context) (grpc.ServerStreamingClient[jacov1.LogsResponse], error) {
			return api.Logs(ctx, request.message())
		}, func(m *jacov1.LogsResponse) error {
			stopped = each(logLine(m))
			return stopped
		})
	})
	if stopped != nil {
		return stopped
	}
	return err
}

// Usage returns the resource usage that the given node has recorded for a deployment.
func (p *Peers) Usage(ctx context.Context, node, deployment string) (usage *status.Usage, err error) {
	err = p.call(ctx, node, "ask", usageTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.Usage(ctx, &jacov1.UsageRequest{Deployment: deployment})
		if err != nil {
			return err
		}
		usage, err = usageOf(out)
		return err
	})
	return usage, err
}

// usageTimeout allows for a response of several megabytes.
const usageTimeout = 5 * time.Second
