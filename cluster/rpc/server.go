package rpc

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/desired"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
	"github.com/jaco-sh/jaco/signing"
)

// Initializer creates a cluster with this node as its first member.
type Initializer interface {
	Init(ctx context.Context, request *InitRequest) (*InitResult, error)
	// Restore restores a lost cluster from a backup, on behalf of the given operator.
	Restore(ctx context.Context, operator string, request *RestoreRequest) (*RestoreResult, error)
}

// Joiner joins this node to an existing cluster.
type Joiner interface {
	JoinCluster(ctx context.Context, request *JoinClusterRequest) (*JoinClusterResult, error)
}

// Member handles the calls that require the node to belong to a cluster. Its methods may be called
// concurrently. An operator argument identifies the calling user, such as "uid:1000".
type Member interface {
	// Status returns the current status.
	Status() *status.Status
	// StatusOf returns the part of the status that concerns some deployments; see diagnosis.BuildPart.
	StatusOf(deployments []string) *status.Status
	// Changed returns two channels. The first is closed when the replicated state changes, and the
	// second when the node's verified desired state changes. A status that is read after this call
	// stays current until either channel is closed.
	Changed() (state, view <-chan struct{})
	// Refresh makes the node that runs the git sync poll the remote now. If a node hosts the
	// repository, that node polls. Otherwise the leader does. The boolean result reports whether
	// the head is the given revision or descends from it. The revision may be empty.
	Refresh(ctx context.Context, revision string) (head string, contains bool, err error)
	// CommitsSince returns an accepted commit and the accepted commits after it, as described for
	// verified.CommitsSince.
	CommitsSince(revision, deployment string) []verified.BranchCommit
	// Reanchor makes this node trust the given commit of a rewritten git history.
	Reanchor(ctx context.Context, operator string, commit signing.Hash) (*ReanchorResult, error)
	// MoveRepository changes the URL or the credentials of the cluster's repository. It returns
	// output lines for the operator.
	MoveRepository(ctx context.Context, operator string, request *MoveRequest) ([]string, error)
	// Recover makes this node the cluster's only voter.
	Recover(ctx context.Context, operator string, request *RecoverRequest) (*RecoverResult, error)
	// BackupKeys returns the passwords of the backup targets.
	BackupKeys(ctx context.Context, operator string) ([]BackupKey, error)
	// Trace links a container or replica to the signatures that approved it.
	Trace(ctx context.Context, id string) (*proof.TraceReport, error)
	// Receipt returns this node's signed statement that a deployment is healthy, and since when. The
	// name may have an environment, as in "shop@staging".
	Receipt(ctx context.Context, deployment string) (string, error)
	// Position returns this node's verification state. The caller must not modify its maps and slices.
	Position() Position
	// Export writes an audit bundle.
	Export(ctx context.Context, w io.Writer) error
	// Plan previews the changes that the cluster would make if the files of a working tree were
	// committed, and returns them as JSON. It does not modify the cluster.
	Plan(ctx context.Context, files []PlanFile) ([]byte, error)
}

// Log provides the audit log, and the log lines and resource usage of replicas.
type Log interface {
	// Audit passes every record that matches the filter to the callback, oldest first. If follow is
	// set, it then waits for new records until ctx is done.
	Audit(ctx context.Context, filter cluster.AuditFilter, follow bool, each func(cluster.AuditRecord) error) error
	// Lines passes every log line of the selected replicas to the callback. The callback is never
	// called concurrently.
	Lines(ctx context.Context, request LogsRequest, each func(LogLine) error) error
	// Usage returns a deployment's resource usage on all nodes over the last day.
	Usage(ctx context.Context, deployment string) (*status.Usage, error)
}

// Server implements the Control service on the local socket.
type Server struct {
	jacov1.UnimplementedControlServer
	initializer Initializer
	joiner      Joiner
	member      atomic.Pointer[attached]
	starting    atomic.Pointer[error] // the error returned before Attach; nil means ErrNotInitialized
	planBytes   atomic.Int64          // the size of the working trees that Plan calls currently hold
}

// attached holds the handlers that are available once the node belongs to a cluster.
type attached struct {
	Member
	Log
	TokenIssuer
	Recipients
}

// NewServer returns a server that handles only Init, JoinCluster and Restore until Attach is
// called.
func NewServer(initializer Initializer, joiner Joiner) *Server {
	return &Server{initializer: initializer, joiner: joiner}
}

// Attach enables the methods that require the node to belong to a cluster.
func (s *Server) Attach(member Member, log Log, issuer TokenIssuer, recipients Recipients) {
	s.member.Store(&attached{member, log, issuer, recipients})
}

// Serve serves the listener until ctx ends. It then aborts running calls and returns nil.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	server := grpc.NewServer(grpc.Creds(socketCredentials{}), grpc.MaxRecvMsgSize(maxMessage))
	jacov1.RegisterControlServer(server, s)
	return serve(ctx, server, listener, "control socket")
}

// serve runs a gRPC server until ctx ends, and then returns nil.
func serve(ctx context.Context, server *grpc.Server, listener net.Listener, what string) error {
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		server.Stop() // GracefulStop would wait forever for watches
	})
	err := server.Serve(listener)
	if stop() {
		server.Stop()
	} else {
		<-stopped
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("serve the %s: %w", what, err)
}

// maxMessage limits the size of a message in either direction. The status of 10,000 replicas is
// about 5 MiB.
const maxMessage = 64 << 20

// Init implements the Control service.
func (s *Server) Init(ctx context.Context, in *jacov1.InitRequest) (*jacov1.InitResponse, error) {
	if err := requireRoot(ctx); err != nil {
		return nil, toStatus(err)
	}
	request := &InitRequest{
		ClusterName: in.GetClusterName(), Repo: in.GetRepo(), Branch: in.GetBranch(), Anchor: in.GetAnchor(),
		SSHKey: in.GetSshKey(), Token: in.GetToken(), KnownHosts: in.GetKnownHosts(),
		Merges: Merges(in.GetMerges()), ForgeKey: in.GetForgeKey(), Environments: in.GetEnvironments(),
	}
	var err error
	if request.Pool, err = parsePool(in.GetPool()); err != nil {
		return nil, toStatus(err)
	}
	if request.Address, err = addressChoice(in.GetAddress()); err != nil {
		return nil, toStatus(err)
	}
	for _, signer := range in.GetSigners() {
		request.Signers = append(request.Signers, Signer{signer.GetName(), signer.GetKey()})
	}
	result, err := s.initializer.Init(ctx, request)
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.InitResponse{
		ClusterId: result.ClusterID, Repo: result.Repo, Branch: result.Branch, Anchor: result.Anchor, Lines: result.Lines,
	}, nil
}

// parsePool parses an address prefix. The empty string yields the zero Prefix.
func parsePool(text string) (netip.Prefix, error) {
	if text == "" {
		return netip.Prefix{}, nil
	}
	pool, err := netip.ParsePrefix(text)
	if err != nil {
		return pool, fmt.Errorf("%w: pool: %w", cluster.ErrInvalid, err)
	}
	return pool, nil
}

// poolText is the inverse of parsePool.
func poolText(pool netip.Prefix) string {
	if !pool.IsValid() {
		return ""
	}
	return pool.String()
}

// JoinCluster implements the Control service.
func (s *Server) JoinCluster(ctx context.Context, in *jacov1.JoinClusterRequest) (*jacov1.JoinClusterResponse, error) {
	if err := requireRoot(ctx); err != nil {
		return nil, toStatus(err)
	}
	token, err := parseOptionalJoinToken(in.GetToken())
	if err != nil {
		return nil, toStatus(err)
	}
	if err := CheckServer(in.GetServer()); err != nil {
		return nil, toStatus(err)
	}
	address, err := addressChoice(in.GetAddress())
	if err != nil {
		return nil, toStatus(err)
	}
	result, err := s.joiner.JoinCluster(ctx, &JoinClusterRequest{Server: in.GetServer(), Token: token, Address: address})
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.JoinClusterResponse{
		ClusterId: result.ClusterID, ClusterName: result.ClusterName, Node: result.Node, Lines: result.Lines,
	}, nil
}

// parseOptionalJoinToken parses a join token. It returns the zero Token for an empty text.
func parseOptionalJoinToken(text string) (Token, error) {
	if text == "" {
		return Token{}, nil
	}
	token, err := ParseToken(text)
	if err != nil {
		return Token{}, err
	}
	return token, token.WantKind(cluster.TokenJoin)
}

// watchPausePerByte limits a status watch to 2 MB/s. Each update fetches all nodes' heartbeats from
// the leader, which a large cluster cannot afford for every log entry.
const watchPausePerByte = 500 * time.Nanosecond

// minRecheckDelay and maxRecheckDelay bound the backoff with which a watch repeats a status that depends on heartbeats.
const (
	minRecheckDelay = 20 * time.Millisecond
	maxRecheckDelay = time.Second
)

// Status implements the Control service.
func (s *Server) Status(in *jacov1.StatusRequest, stream grpc.ServerStreamingServer[jacov1.StatusResponse]) error {
	member, err := s.attached()
	if err != nil {
		return err
	}
	var last string
	recheck := wait.Backoff{Min: minRecheckDelay, Max: maxRecheckDelay}
	for {
		state, view := member.Changed()
		current := statusFor(member, scopeOf(stream.Context()), in.GetDeployment())
		data, err := json.Marshal(current)
		if err != nil {
			return toStatus(fmt.Errorf("encode status: %w", err))
		}
		if string(data) != last {
			last = string(data)
			if err := stream.Send(&jacov1.StatusResponse{StatusJson: data}); err != nil {
				return err
			}
		}
		if !in.GetWatch() {
			return nil
		}
		wait.Sleep(stream.Context(), time.Duration(len(data))*watchPausePerByte)
		var again <-chan time.Time
		if current != nil && len(current.ProvisionalDeployments()) > 0 {
			again = time.After(recheck.Next())
		}
		select {
		case <-stream.Context().Done():
			return toStatus(stream.Context().Err()) // a watch always ends with an error
		case <-again:
		case <-state:
			recheck.Reset()
		case <-view:
			recheck.Reset()
		}
	}
}

// statusFor returns the status that a reader has requested. The deployment may be "". A reader with a
// partial scope needs the whole status, which supplies the names that must be hidden.
func statusFor(member Member, scope desired.ReadScope, deployment string) *status.Status {
	if deployment != "" && !scope.Partial() {
		return status.NewReader(scope, nil).Status(member.StatusOf([]string{deployment}))
	}
	all := member.Status()
	return status.NewReader(scope, all).Status(all)
}

// Refresh implements the Control service.
func (s *Server) Refresh(ctx context.Context, in *jacov1.RefreshRequest) (*jacov1.RefreshResponse, error) {
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	head, contains, err := member.Refresh(ctx, in.GetRevision())
	if err != nil {
		return nil, toStatus(err)
	}
	return &jacov1.RefreshResponse{Head: head, Contains: contains}, nil
}

// Audit implements the Control service.
func (s *Server) Audit(in *jacov1.AuditRequest, stream grpc.ServerStreamingServer[jacov1.AuditResponse]) error {
	member, err := s.attached()
	if err != nil {
		return err
	}
	filter := cluster.AuditFilter{
		Since: fromTimestamp(in.GetSince()), Type: in.GetType(), Deployment: in.GetDeployment(),
		Revision: in.GetRevision(), Actor: in.GetActor(), Before: in.GetBefore(), Last: int(in.GetLast()), Hide: in.GetHide(),
	}
	if number := in.GetNumber(); number > 0 {
		filter.After, filter.Limit = number-1, 1
	}
	reader, sent := member.reader(stream.Context()), uint64(0)
	if reader.Partial() {
		filter.Last = 0 // the limit would count hidden records, and the client applies it too
	}
	send := func(record cluster.AuditRecord) error {
		record, visible := reader.Record(record)
		if !visible {
			return nil
		}
		data, err := json.Marshal(record)
		if err != nil {
			return fmt.Errorf("encode audit record: %w", err)
		}
		sent = record.Number
		return stream.Send(&jacov1.AuditResponse{RecordJson: data})
	}
	if in.GetFollow() && filter.Last > 0 { // the limit does not apply to the records that follow
		if err := member.Audit(stream.Context(), filter, false, send); err != nil {
			return toStatus(err)
		}
		filter.After, filter.Last = max(filter.After, sent), 0
	}
	return toStatus(member.Audit(stream.Context(), filter, in.GetFollow(), send))
}

// Trace implements the Control service.
func (s *Server) Trace(ctx context.Context, in *jacov1.TraceRequest) (*jacov1.TraceResponse, error) {
	member, err := s.attached()
	if err != nil {
		return nil, err
	}
	report, err := member.Trace(ctx, in.GetId())
	if err != nil {
		return nil, toStatus(err)
	}
	data, err := json.Marshal(report)
	if err != nil {
		return nil, toStatus(fmt.Errorf("encode trace: %w", err))
	}
	return &jacov1.TraceResponse{TraceJson: data}, nil
}

// Export implements the Control service.
func (s *Server) Export(_ *jacov1.ExportRequest, stream grpc.ServerStreamingServer[jacov1.ExportResponse]) error {
	member, err := s.attached()
	if err != nil {
		return err
	}
	return toStatus(member.Export(stream.Context(), chunkWriter{stream}))
}

// chunkWriter is an io.Writer that sends to an Export stream.
type chunkWriter struct {
	stream grpc.ServerStreamingServer[jacov1.ExportResponse]
}

func (w chunkWriter) Write(p []byte) (int, error) {
	err := sendChunks(p, func(chunk []byte) error { return w.stream.Send(&jacov1.ExportResponse{Chunk: chunk}) })
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// InitRequest holds the arguments of `jaco bootstrap init`.
type InitRequest struct {
	ClusterName string
	Repo        string // "" creates a bare repository in the data directory
	Branch      string
	Anchor      string // a full commit hash or "tip"; with Repo only
	Signers     []Signer
	SSHKey      []byte
	Token       []byte
	KnownHosts  []byte
	// Pool is the address range for containers. Zero selects the default.
	Pool netip.Prefix
	// Merges and ForgeKey apply only if Repo is empty. ForgeKey is the public key with which the
	// git host signs merge commits, for the MergeButton workflow.
	Merges   Merges
	ForgeKey []byte
	// Environments lists the environments to pin, in order.
	Environments []string
	Address      AddressChoice
}

// Signer is a signer's name and public key material.
type Signer struct {
	Name string
	Key  []byte
}

// InitResult describes the cluster that Init created.
type InitResult struct {
	ClusterID string
	Repo      string
	Branch    string
	Anchor    string
	Lines     []string // output for the operator
}

// JoinClusterRequest holds the arguments of `jaco bootstrap join`.
type JoinClusterRequest struct {
	Server  string // host:port of any member's control port
	Token   Token  // a join token; zero on a member that announces a new address
	Address AddressChoice
}

// JoinClusterResult describes the cluster that the node joined.
type JoinClusterResult struct {
	ClusterID   string
	ClusterName string
	Node        string   // the node's name in the cluster
	Lines       []string // output for the operator
}

// Starting sets the error that the server returns until Attach is called. Use it while a node that
// belongs to a cluster is not yet ready to serve.
func (s *Server) Starting(why error) { s.starting.Store(&why) }

// Absent returns the error that calls receive before Attach, or nil if Attach has been called.
func (s *Server) Absent() error {
	if s.member.Load() != nil {
		return nil
	}
	if why := s.starting.Load(); why != nil {
		return *why
	}
	return ErrNotInitialized
}

func (s *Server) attached() (*attached, error) {
	why := s.Absent() // must come first: if it returns nil, the member below is set
	if member := s.member.Load(); member != nil {
		return member, nil
	}
	return nil, toStatus(why)
}
