package rpc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// PlanFile is one file of a working tree.
type PlanFile struct {
	Path string // slash-separated, relative to the root of the tree
	Mode string // "file", "executable" or "symlink"
	Data []byte
}

// Limits of a Plan call. planChunk is the data per message, and must stay below maxNonMemberMessage
// so that remote readers can call Plan. maxPlanFiles and maxPlanBytes apply to the whole tree, and
// exceed the size of any valid tree.
const (
	planChunk    = 8 << 10
	maxPlanFiles = desired.MaxFleetFiles + 2*desired.MaxFiles
	maxPlanBytes = desired.MaxFleetBytes + 2*desired.MaxTotalBytes
	maxPlanPath  = 4 << 10
)

// errPlanTooLarge is returned when a working tree exceeds these limits.
var errPlanTooLarge = fmt.Errorf("the working tree is too large: at most %d files and %d bytes", maxPlanFiles, maxPlanBytes)

// errPlansBusy is returned when the working trees of concurrent calls together exceed maxPlanBytes.
var errPlansBusy = errors.New("this node is computing other large plans: try again in a moment")

// planPartBytes approximates the memory for a file's record, which is counted with its content.
const planPartBytes = 64

// Plan implements the Control service.
func (s *Server) Plan(stream grpc.ClientStreamingServer[jacov1.PlanRequest, jacov1.PlanResponse]) error {
	member, err := s.attached()
	if err != nil {
		return err
	}
	next, release := s.limitPlan(stream.Recv)
	defer release()
	files, err := receiveFiles(next)
	if err != nil {
		return toStatus(err)
	}
	data, err := member.Plan(stream.Context(), files)
	if err != nil {
		return toStatus(err)
	}
	return stream.SendAndClose(&jacov1.PlanResponse{PlanJson: data})
}

// limitPlan wraps the function that receives a working tree, so that all concurrent Plan calls
// together hold at most maxPlanBytes. The caller must call release when it is done with the tree.
func (s *Server) limitPlan(receive func() (*jacov1.PlanRequest, error)) (next func() (*jacov1.PlanRequest, error), release func()) {
	var held int64
	next = func() (*jacov1.PlanRequest, error) {
		part, err := receive()
		if err != nil {
			return nil, err
		}
		size := int64(planPartBytes + len(part.GetPath()) + len(part.GetMode()) + len(part.GetChunk()))
		held += size
		switch total := s.planBytes.Add(size); {
		case held > maxPlanBytes:
			return nil, errPlanTooLarge
		case total > maxPlanBytes:
			return nil, errPlansBusy
		}
		return part, nil
	}
	return next, func() { s.planBytes.Add(-held) }
}

// receiveFiles reassembles files from the chunks that sendFile sends.
func receiveFiles(next func() (*jacov1.PlanRequest, error)) ([]PlanFile, error) {
	var files []PlanFile
	for {
		part, err := next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		switch {
		case len(part.GetPath()) > maxPlanPath:
			return nil, fmt.Errorf("a path is longer than %d bytes", maxPlanPath)
		case part.GetPath() != "":
			files = append(files, PlanFile{Path: part.GetPath(), Mode: part.GetMode()})
		case len(files) == 0:
			return nil, errors.New("the first message has no file path")
		}
		if len(files) > maxPlanFiles {
			return nil, errPlanTooLarge
		}
		last := &files[len(files)-1]
		last.Data = append(last.Data, part.GetChunk()...)
	}
}

// Plan implements the Control service.
func (r readControl) Plan(stream grpc.ClientStreamingServer[jacov1.PlanRequest, jacov1.PlanResponse]) error {
	return r.server.Plan(stream)
}

// Plan predicts the changes that the cluster would make if the files were committed. It returns a
// scheduler/dryrun.Plan as JSON.
func (c *Client) Plan(ctx context.Context, files []PlanFile) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.api.Plan(ctx)
	if err != nil {
		return nil, c.explain(err)
	}
	for _, f := range files {
		if err := sendFile(stream.Send, f); err != nil {
			break // CloseAndRecv returns the server's error
		}
	}
	out, err := stream.CloseAndRecv()
	if err != nil {
		return nil, c.explain(err)
	}
	return out.GetPlanJson(), nil
}

// sendFile sends a file in chunks. The first chunk carries its path and mode.
func sendFile(send func(*jacov1.PlanRequest) error, f PlanFile) error {
	part := &jacov1.PlanRequest{Path: f.Path, Mode: f.Mode}
	for data := f.Data; ; {
		part.Chunk = data[:min(planChunk, len(data))]
		data = data[len(part.GetChunk()):]
		if err := send(part); err != nil {
			return err
		}
		if len(data) == 0 {
			return nil
		}
		part = &jacov1.PlanRequest{}
	}
}

// planQueryTimeout limits how long a plan waits for one node's Docker Engine.
const planQueryTimeout = 5 * time.Second

// FindVolumes implements the Peer service.
func (s *peerServer) FindVolumes(ctx context.Context, in *jacov1.FindVolumesRequest) (*jacov1.FindVolumesResponse, error) {
	found, err := s.network.Data.FindVolumes(ctx, in.GetNames())
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.FindVolumesResponse{Names: found}, nil
}

// FindVolumes returns the given Docker volumes that exist on a node.
func (p *Peers) FindVolumes(ctx context.Context, node string, names []string) (found []string, err error) {
	err = p.call(ctx, node, "ask", planQueryTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.FindVolumes(ctx, &jacov1.FindVolumesRequest{Names: names})
		found = out.GetNames()
		return err
	})
	return found, err
}

// CheckRequirements implements the Peer service.
func (s *peerServer) CheckRequirements(ctx context.Context, in *jacov1.CheckRequirementsRequest) (*jacov1.CheckRequirementsResponse, error) {
	var requirements []verified.Requirement
	for _, r := range in.GetRequirements() {
		requirements = append(requirements, verified.Requirement{
			ServiceKey: cluster.ServiceKey{Deployment: r.GetDeployment()}, Kind: verified.RequirementKind(r.GetKind()), Name: r.GetName(),
		})
	}
	results, err := s.network.Data.CheckRequirements(ctx, requirements)
	if err != nil {
		return nil, toStatus(err)
	}
	out := &jacov1.CheckRequirementsResponse{}
	for _, presence := range results {
		out.Results = append(out.Results, string(presence))
	}
	return out, nil
}

// CheckRequirements returns, for each requirement, whether a node meets it.
func (p *Peers) CheckRequirements(ctx context.Context, node string, requirements []verified.Requirement) (results []verified.Presence, err error) {
	in := &jacov1.CheckRequirementsRequest{}
	for _, r := range requirements {
		in.Requirements = append(in.Requirements, &jacov1.Requirement{Deployment: r.Deployment, Kind: string(r.Kind), Name: r.Name})
	}
	err = p.call(ctx, node, "ask", planQueryTimeout, func(ctx context.Context, api jacov1.PeerClient) error {
		out, err := api.CheckRequirements(ctx, in)
		for _, presence := range out.GetResults() {
			results = append(results, verified.Presence(presence))
		}
		return err
	})
	return results, err
}
