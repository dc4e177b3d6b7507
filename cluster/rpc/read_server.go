package rpc

import (
	"context"
	"time"

	"google.golang.org/grpc"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// readControl is the reading half of the control service. What is not
// forwarded here, the network never reaches.
type readControl struct {
	jacov1.UnimplementedControlServer
	server *Server
	turn   chan struct{} // held by the reader who has the repository asked
}

func newReadControl(server *Server) readControl {
	return readControl{server: server, turn: make(chan struct{}, 1)}
}

// refreshPause is the least time between two times that readers have the repository asked,
// all of them together.
const refreshPause = time.Second

// Refresh implements the service, for those who wait for what they pushed. It changes nothing
// that the next poll would not.
func (r readControl) Refresh(ctx context.Context, in *jacov1.RefreshRequest) (*jacov1.RefreshResponse, error) {
	select {
	case r.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, toStatus(ctx.Err())
	}
	defer func() { time.AfterFunc(refreshPause, func() { <-r.turn }) }()
	return r.server.Refresh(ctx, in)
}

// Status implements the service.
func (r readControl) Status(in *jacov1.StatusRequest, stream grpc.ServerStreamingServer[jacov1.StatusResponse]) error {
	return r.server.Status(in, stream)
}

// Audit implements the service.
func (r readControl) Audit(in *jacov1.AuditRequest, stream grpc.ServerStreamingServer[jacov1.AuditResponse]) error {
	return r.server.Audit(in, stream)
}

// Trace implements the service.
func (r readControl) Trace(ctx context.Context, in *jacov1.TraceRequest) (*jacov1.TraceResponse, error) {
	return r.server.Trace(ctx, in)
}

// Export implements the service.
func (r readControl) Export(in *jacov1.ExportRequest, stream grpc.ServerStreamingServer[jacov1.ExportResponse]) error {
	return r.server.Export(in, stream)
}

// Logs implements the service.
func (r readControl) Logs(in *jacov1.LogsRequest, stream grpc.ServerStreamingServer[jacov1.LogsResponse]) error {
	return r.server.Logs(in, stream)
}

// Recipient implements the service: to whom secrets are encrypted is no secret,
// and whoever writes one has to know.
func (r readControl) Recipient(ctx context.Context, in *jacov1.RecipientRequest) (*jacov1.RecipientResponse, error) {
	return r.server.Recipient(ctx, in)
}

// Usage implements the service.
func (r readControl) Usage(ctx context.Context, in *jacov1.UsageRequest) (*jacov1.UsageResponse, error) {
	return r.server.Usage(ctx, in)
}
