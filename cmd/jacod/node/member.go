package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/checkout"
	"github.com/jaco-sh/jaco/agent/credhelper"
	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/backfill"
	"github.com/jaco-sh/jaco/cluster/consensus"
	"github.com/jaco-sh/jaco/cluster/diskstore"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	"github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/cmd/jacod/node/agentstore"
	"github.com/jaco-sh/jaco/cmd/jacod/node/backupstore"
	"github.com/jaco-sh/jaco/cmd/jacod/node/certstore"
	"github.com/jaco-sh/jaco/cmd/jacod/node/edgefeed"
	"github.com/jaco-sh/jaco/cmd/jacod/node/fence"
	"github.com/jaco-sh/jaco/cmd/jacod/node/logs"
	"github.com/jaco-sh/jaco/cmd/jacod/node/metrics"
	"github.com/jaco-sh/jaco/cmd/jacod/node/quota"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/cmd/jacod/node/reposync"
	"github.com/jaco-sh/jaco/cmd/jacod/node/resources"
	"github.com/jaco-sh/jaco/cmd/jacod/node/secrets"
	"github.com/jaco-sh/jaco/cmd/jacod/node/tokens"
	"github.com/jaco-sh/jaco/cmd/jacod/upgrade"
	"github.com/jaco-sh/jaco/desired"
)

// member is this node as part of a cluster. It owns the stores and the background loops.
type member struct {
	config   config.Config
	info     datadir.Membership
	saved    atomic.Pointer[datadir.Membership] // the membership file, with the last known members
	saving   sync.Mutex                         // held by updateSaved
	members  atomic.Pointer[memberList]         // the last result of memberList
	logger   *slog.Logger
	clock    func() time.Time
	instance uint32 // see liveness.Heartbeat.Instance

	identity  *identity.Identity
	objects   *diskstore.DiskObjects
	segments  *diskstore.DiskSegments
	backfill  *backfill.Keeper
	state     *cluster.State
	guard     *stateGuard // shields the agent, edge and scheduler from a bad cluster state
	consensus *consensus.Consensus
	raftLog   *raftlog.Client
	verifier  *verifier.Verifier
	agent     *agent.Agent
	engine    Engine
	feed      *edgefeed.Feed    // connection to the edge
	usage     *logs.UsageRecord // resource usage of this node's replicas and routes
	upgrader  *upgrade.Upgrader // nil if Machine.Process is nil
	// certificates serves the certificate storage to the edge.
	certificates *certstore.Store
	tokens       *tokens.Service
	repo         *reposync.Service
	secrets      *secrets.Keeper
	control      *rpc.Listener
	peers        *rpc.Peers
	operator     *rpc.Server // the local socket's server; its read-only part is also served remotely
	machine      Machine
	findings     *atomic.Pointer[string] // points to Node.findings

	metricsSources metrics.Sources
	metricsProblem atomic.Pointer[string] // why the metrics listener cannot start; nil or "" if there is no problem

	// lastTransfer is when this node last transferred the leadership (transferIfUnfit). Only the
	// leader's reconcile loop uses it.
	lastTransfer time.Time
	// term is set while this node is the leader and has applied all entries of earlier terms.
	term atomic.Pointer[term]
	// quotas limits what other nodes add to the log while this node leads.
	quotas quota.Tracker
	// alerts and upgradeTurn cache parts of the soft state while this node leads.
	alerts      summary[map[string]liveness.LastHeartbeat]
	upgradeTurn summary[*liveness.UpgradeTurn]
	// engineStatus is the agent's latest report on the engine.
	engineStatus atomic.Pointer[agent.NodeStatus]
	// prefetch is the agent's latest report on image prefetching.
	prefetch  atomic.Pointer[liveness.PrefetchStatus]
	pressure  agent.PressureGauge
	resources resources.Gauge
	reserve   *resources.ReserveKeeper
	beatNow   chan struct{}             // triggers an immediate heartbeat
	beatAt    atomic.Pointer[time.Time] // time of the last heartbeat
	stopping  atomic.Bool
	shutdown  atomic.Bool // jacod is stopping because the machine is shutting down
	catchUp   catchUp
	contact   *fence.Contact
	replay    *replayGuard
	// current is closed by awaitCurrent once the state is safe to act on and holds all entries that
	// were committed when this node started. Until then, no container is started or removed as a
	// stray.
	current      chan struct{}
	isolation    isolation
	misbehaved   chan struct{}
	planning     chan struct{} // semaphore that allows one plan preview at a time
	admitting    chan struct{} // semaphore; see lockAdmission
	reopen       chan struct{} // stops this member, so that Node opens a new one
	activeMember func() *member

	recovery    *recovery
	addresses   *address.Keeper
	addressBook address.Book
	refusedRaft atomic.Pointer[refusedPeer]
}

// openMember opens a member's stores and creates its components. Nothing runs until Run is called.
// The member takes ownership of the control port.
func (d *Node) openMember(info datadir.Membership, port net.Listener) (*member, error) {
	m := &member{
		config: d.config, info: info, logger: d.logger, clock: d.clock, operator: d.control, machine: d.machine, findings: &d.findings,
		usage: logs.NewUsageRecord(), current: make(chan struct{}), misbehaved: make(chan struct{}, 1), beatNow: make(chan struct{}, 1), catchUp: newCatchUp(),
		planning: make(chan struct{}, 1), reopen: make(chan struct{}, 1), activeMember: d.member.Load,
		admitting: make(chan struct{}, 1), isolation: isolation{first: make(chan struct{})},
		metricsSources: d.metricsSources(), instance: uint32(d.machine.Random()*math.MaxUint32) | 1,
	}
	m.contact = fence.NewContact(fence.Deps{
		Cluster: info.Cluster, Node: info.Node, Directory: filepath.Dir(m.config.Socket), Proc: m.machine.Proc, Beat: m.triggerHeartbeat, Logger: m.logger,
		// m.open sets m.state and m.raftLog later.
		State:     func() *cluster.Snapshot { return m.state.Read() },
		ReadIndex: func(ctx context.Context, leader string) (uint64, error) { return m.raftLog.ReadIndexFrom(ctx, leader) },
	})
	m.replay = newReplayGuard(m.info.Node, m.machine.Proc, m.clock)
	m.reserve = newReserveKeeper(m)
	m.saved.Store(&info)
	m.peers = rpc.NewPeers(m.peerConfig, m.logger.With("component", "peers"))
	m.peers.Dial = m.machine.Dial
	if err := m.open(port); err != nil {
		_ = port.Close() // the member may not own it yet
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

func (m *member) open(port net.Listener) (err error) {
	dir := func(name string) string { return filepath.Join(m.config.DataDir, name) }
	if m.identity, err = datadir.Identity(m.config.DataDir, m.clock).Load(); err != nil {
		return err
	}
	if m.objects, err = diskstore.OpenObjects(dir(datadir.ObjectsFile)); err != nil {
		return err
	}
	if m.segments, err = diskstore.OpenSegments(dir(datadir.AuditDirectory)); err != nil {
		return err
	}
	m.state = cluster.NewState(m.objects, m.segments)
	m.backfill = m.newBackfill()
	m.verifier, err = verifier.Open(verifier.Config{
		Directory: dir(datadir.TrustDirectory), Disk: m.machine.Disk, State: m.state, Objects: m.objects, Branch: m.info.Branch,
		Now: m.clock, Uptime: newUptime(), Logger: m.logger.With("component", "verifier"),
		Misbehaviour: func(cluster.Event) { wait.Wake(m.misbehaved) }, // the event is already in the verifier's journal
	})
	if err != nil {
		return err
	}
	m.control = rpc.NewListener(port, m.identity.ServerConfig(m.memberName), m.logger.With("component", "control"))
	if err := m.openConsensus(dir(datadir.RaftDirectory)); err != nil {
		return err
	}
	m.openServices()
	m.guard = &stateGuard{state: m.state, views: m.verifier, halted: m.consensus.Halted, follows: m.verifier.Follows}
	m.openUpgrader()
	if err := m.openFeed(); err != nil {
		return err
	}
	m.openCertificates()
	return m.openAgent()
}

// openServices creates the components that write to the raft log on this node's behalf.
func (m *member) openServices() {
	m.raftLog = &raftlog.Client{Deps: raftlog.Deps{
		Node: m.info.Node, State: m.state, Consensus: m.consensus, Peers: m.peers, Leading: func() bool { return m.term.Load() != nil },
		Permit: m.permit, OwnReadIndex: peerLogService{m}.ReadIndex, Clock: m.clock, Random: m.machine.Random, Logger: m.logger,
	}}
	m.secrets = secrets.New(secrets.Deps{
		Node: m.info.Node, Files: m.config.SecretFiles, State: m.state, Objects: m.objects, Verifier: m.verifier, Identity: m.identity,
		Peers: m.peers, RaftLog: m.raftLog, Clock: m.clock, Logger: m.logger,
	})
	m.tokens = tokens.New(tokens.Deps{
		Node: m.info.Node, DataDir: m.config.DataDir, State: m.state, Verifier: m.verifier, Identity: m.identity, Consensus: m.consensus,
		Peers: m.peers, RaftLog: m.raftLog, Current: m.current, Clock: m.clock, Logger: m.logger,
	})
	m.repo = reposync.New(reposync.Deps{
		Node: m.info.Node, DataDir: m.config.DataDir, PollOnly: m.machine.PollOnly, State: m.state, Objects: m.objects, Verifier: m.verifier,
		Identity: m.identity, Consensus: m.consensus, Peers: m.peers, RaftLog: m.raftLog, LeaderStatus: m.leaderStatus,
		Recipients: m.secrets, CheckReplay: m.replay.check, Clock: m.clock, Logger: m.logger,
	})
	m.addresses = address.NewKeeper(address.Deps{
		Node: m.info.Node, Cluster: m.info.Cluster, Instance: m.instance, Config: m.config, Identity: m.identity, State: m.state,
		Consensus: m.consensus, RaftLog: m.raftLog, Peers: m.peers, Book: &m.addressBook, Saved: m.saved.Load, UpdateSaved: m.updateSaved,
		Members: m.knownMembers, MemberName: m.memberName, IsCurrent: m.isCurrent, Dial: m.machine.Dial, Interfaces: m.machine.Addresses, Logger: m.logger,
		Reports: func() *address.Reports {
			if t := m.term.Load(); t != nil {
				return &t.addresses
			}
			return nil
		},
	})
	m.recovery = newRecovery(recoveryDeps{
		node: m.info.Node, address: m.info.Address, dataDir: m.config.DataDir, identity: m.identity, state: m.state, consensus: m.consensus,
		raftLog: m.raftLog, verifier: m.verifier, peers: m.peers, saved: m.saved.Load, updateSaved: m.updateSaved, knownMembers: m.knownMembers,
		pollingNode: m.repo.PollingNode, reopen: m.reopen, dial: m.machine.Dial, clock: m.clock, logger: m.logger,
	})
}

func (m *member) openConsensus(directory string) (err error) {
	settings := consensus.DefaultConfig()
	settings.Dir, settings.Node, settings.Address = directory, m.info.Node, m.info.Address
	settings.Clock, settings.Logger, settings.Disk = m.clock, m.logger, m.machine.LogDisk
	setTimers(&settings, m.config.Raft)
	settings.Join, settings.RaiseFormat, settings.Pulse = m.info.Joining, m.raiseFormat, m.onRaftHeartbeat
	dialer := address.RaftDialer{
		Servers: func() []consensus.Server { return m.consensus.Servers() }, Members: m.knownMembers, DialTCP: m.machine.Dial,
		Config: func(node string) *tls.Config {
			return m.identity.ClientConfig(node, identity.ProtocolRaft, m.memberName)
		},
	}
	m.consensus, err = consensus.New(settings, m.state, consensus.Stream{Listener: m.control.Raft(), Dial: dialer.Dial, Authorize: m.authorizeRaft})
	if err != nil {
		return err
	}
	if cut := m.info.CutOff; cut != nil {
		m.consensus.CutOff(cutOffText(cut, m.config.DataDir))
	}
	return applyRecovery(m.consensus, &m.info)
}

// setTimers applies the configured raft timers. If the heartbeat timeout is not configured, its
// default is capped at the election timeout. If the lease is not configured, its default is capped
// at the heartbeat timeout.
func setTimers(settings *consensus.Config, timers config.Raft) {
	settings.Election = cmp.Or(timers.Election, settings.Election)
	settings.Heartbeat = cmp.Or(timers.Heartbeat, min(settings.Heartbeat, settings.Election))
	settings.Lease = cmp.Or(timers.Lease, min(settings.Lease, settings.Heartbeat))
	settings.CommitTimeout = cmp.Or(timers.Commit, settings.CommitTimeout)
}

func (m *member) openAgent() (err error) {
	m.prefetch.Store(new(liveness.PrefetchStatus)) // empty until the agent's first report
	if m.engine, err = m.machine.Engine(m.config.Engine, m.info.Cluster); err != nil {
		return err
	}
	dataDir, helpers := m.config.DataDir, m.credentialHelpers()
	m.agent, err = agent.New(agent.Deps{
		Engine: m.engine, State: agentState{m.guard}, Views: guardedViews{m.guard}, Reporter: reporter{m},
		Ready: m.current, Log: m.logger.With("component", "agent"), Jitter: m.machine.Random,
		ContainerDeps: agent.ContainerDeps{
			Gate:              m.feed,
			Traffic:           releaser{m},
			Keys:              m.secrets.Units,
			SecretFiles:       m.machine.Memory(m.runtimeDirectory("secrets")),
			Files:             checkout.New(filepath.Join(dataDir, "files")),
			LastLines:         m.machine.Memory(m.runtimeDirectory("lines")),
			SavedLogs:         m.savedLogs(),
			AwaitedProjects:   agentstore.AwaitedProjects{DataDir: dataDir},
			HostNames:         agentstore.HostNames{DataDir: dataDir},
			StoppedAtShutdown: m.stoppedAtShutdown,
			Isolation:         &m.isolation,
			RouteLocally:      m.feed.SetLocal,
		},
		RequestDeps: agent.RequestDeps{
			VerifyTag:       m.checkRequest,
			VerifyCommand:   m.verifyCommand,
			StartedCommands: agentstore.StartedCommands{DataDir: dataDir},
			Misbehaviour:    m.recordBadAssignment,
		},
		ImageDeps: agent.ImageDeps{
			Images:        m.engine,
			Pulled:        agentstore.PulledImages{DataDir: dataDir},
			Digests:       m.engine,
			SpecImages:    agentstore.SpecImages{DataDir: dataDir},
			HelperAccount: helpers.Account,
			HelperHint:    helpers.Hint,
			ReportPrefetch: func(beat *liveness.PrefetchStatus) {
				m.prefetch.Store(beat)
				m.triggerHeartbeat()
			},
		},
		DataDeps: agent.DataDeps{
			Data:            m.engine,
			Inspector:       m.engine,
			SyncMarks:       m.engine,
			HostPaths:       m.engine.HostPaths(m.mountPointsDirectory()),
			Directories:     m.engine,
			Archive:         m.machine.Archive(m.archiveConfig()),
			Cluster:         stateKeeper{m},
			ConfirmedCopies: agentstore.ConfirmedCopies{DataDir: dataDir},
			Fetch:           m.fetchNewest,
			Copies:          copies{m.peers},
			Contact:         m.contact,
		},
	}, agent.DefaultConfig(m.info.Node, m.info.Cluster))
	return err
}

// after delays a component until start is closed or signalled.
func after(start <-chan struct{}, run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		select {
		case <-ctx.Done():
			return nil
		case <-start:
			return run(ctx)
		}
	}
}

// Close releases the resources that member.open acquired. Run calls Close before returning.
func (m *member) Close() error {
	var errs []error
	if m.control != nil {
		errs = append(errs, m.control.Close())
	}
	if m.engine != nil {
		errs = append(errs, m.engine.Close())
	}
	if m.objects != nil {
		errs = append(errs, m.objects.Close())
	}
	return errors.Join(errs...)
}

// Run runs the member until ctx ends or an essential component fails. Containers keep running,
// unless the machine is shutting down.
func (m *member) Run(ctx context.Context) error {
	// The components use their own context, so that they still run after ctx is canceled, until the
	// stop has been announced to the cluster.
	partsContext, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	group, partsContext := errgroup.WithContext(partsContext)
	for _, part := range []func(context.Context) error{
		m.control.Run, m.peers.Run, m.consensus.Run, m.verifier.Run, m.agent.Run, m.serveMembers, m.lead, (&heartbeatSender{member: m}).run,
		m.watchMembers, m.repo.ForwardPokes, m.backfill.Run, m.maintainKeys, m.feed.Run, m.certificates.Serve, m.certificates.MaintainRecipients,
		m.upgrade, m.recordUsage, m.adoptHostMounts, m.auditExecs, m.serveMetrics, m.reserve.Run, m.replay.run,
		m.recovery.sendCutOffs, m.recovery.confirmContinuity, m.addresses.Watch, m.addresses.Exchange,
		// The copy of a cluster's only voter elects itself, and would start the node's replicas a second time.
		after(m.addresses.Original(), m.awaitCurrent),
		after(m.addresses.Original(), func(ctx context.Context) error { return m.isolation.run(ctx, m.consensus, m.prepareAlone, m.logger) }),
		after(m.current, m.repo.SyncOwn), after(m.current, m.reportMisbehaviour), after(m.current, m.tokens.Run),
		after(m.reopen, func(context.Context) error { return errReopen }),
	} {
		group.Go(func() error { return part(partsContext) })
	}
	select {
	case <-ctx.Done():
		m.announceStop(context.WithoutCancel(ctx))
		stop()
	case <-partsContext.Done():
	}
	err := group.Wait()
	// Components stop in any order, so one may call another that has already stopped.
	if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, consensus.ErrNotRunning)) {
		err = nil
	}
	if ctx.Err() != nil {
		m.stopWithMachine(context.WithoutCancel(ctx))
	}
	return errors.Join(err, m.Close())
}

// notReady returns why this node cannot run replicas, or "".
func (m *member) notReady() string {
	if err := m.consensus.Halted(); err != nil {
		return err.Error()
	}
	if !m.isCurrent() {
		return "this node has not caught up with the cluster state yet"
	}
	if err := m.guard.problem(m.state.Read()); err != nil {
		return err.Error()
	}
	if fault := m.diskFault(); fault != nil {
		return fault.Error()
	}
	if m.verifier.View() == nil {
		return "this node has not loaded the accepted commit yet"
	}
	node, found := m.state.Read().Node(m.info.Node)
	switch {
	case !found:
		return "this node is not a member of the cluster"
	case node.State != cluster.NodeReady:
		return fmt.Sprintf("%s: %s", node.State, node.Reason)
	}
	if problem := startProblem(m.engineStatus.Load(), m.feed.Problem()); problem != "" { // only a leader updates the record
		return fmt.Sprintf("%s: %s", cluster.NodeNotReady, problem)
	}
	return ""
}

// newUptime returns a monotonic clock that starts at zero.
func newUptime() func() time.Duration {
	begun := time.Now()
	return func() time.Duration { return time.Since(begun) }
}

// credentialHelpers returns the Docker credential helpers that jacod.yaml names.
func (m *member) credentialHelpers() credhelper.Helpers {
	return credhelper.Helpers{Names: m.config.CredentialHelpers, Home: filepath.Join(m.config.DataDir, "credential-helpers"), Timeout: credhelper.DefaultTimeout}
}

// newReserveKeeper returns the keeper of a member's reserve.
func newReserveKeeper(m *member) *resources.ReserveKeeper {
	deps := resources.ReserveDeps{Fault: m.diskFault, Logger: m.logger}
	if m.machine.Reserve != nil {
		deps.Reserve = m.machine.Reserve(m.config.DataDir)
	}
	var seen cluster.Version
	var sending bool
	deps.Wanted = func() bool {
		if snapshot := m.state.Read(); snapshot.VolumesVersion() != seen {
			seen = snapshot.VolumesVersion()
			sending = slices.ContainsFunc(snapshot.Volumes(), func(v cluster.Volume) bool { return v.IsFollowing() && v.Source == m.info.Node })
		}
		syncer, engine := m.repo.Syncer(), m.engineStatus.Load()
		return sending || engine != nil && engine.EngineLost || syncer != nil && errors.Is(syncer.Status().LastError, syscall.ENOSPC)
	}
	return resources.NewReserveKeeper(deps)
}

// runtimeDirectory returns this node's directory for one kind of file that must not reach the disk. It
// is next to the socket, which is normally on the tmpfs at /run.
func (m *member) runtimeDirectory(kind string) string {
	return filepath.Join(filepath.Dir(m.config.Socket), kind, m.info.Cluster+"."+m.info.Node)
}

func (m *member) archiveConfig() backupstore.Config {
	return backupstore.Config{
		Cluster: m.info.Cluster, Directory: filepath.Join(m.config.DataDir, "backup"),
		Secrets: m.secrets, Isolated: m.secrets.Isolated, AskVoters: m.secrets.AskVotersForBackups,
		Records:   func() []cluster.Backup { return m.guard.read().Backups() },
		Node:      m.info.Node,
		Settings:  func() *desired.Cluster { return &cmp.Or(m.verifier.View(), new(verified.View)).Cluster },
		HasQuorum: func() bool { return m.consensus.Quorum() },
	}
}
