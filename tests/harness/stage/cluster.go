package stage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/tests/harness/rig"
)

// Image is the repository name of the test web server's images. Its tags are ImageTags.
const Image = "jaco-stage/web"

// ImageTags are the tags of Image that are loaded into every engine.
var ImageTags = []string{"1", "2", "3"}

// ClusterConfig holds the options of a Cluster.
type ClusterConfig struct {
	// Nodes is the number of members; 0 means 3.
	Nodes     int
	Transport Transport
	// TrustFile replaces the default policy of the first commit, unless the transport is Embedded.
	TrustFile string
	// Registry starts an image registry and pushes all tags of Image to it.
	Registry bool
	// Images are additional images to load into every engine.
	Images []rig.Image
	// Engine adjusts the engine configuration of one node. Nodes are numbered from 1.
	Engine func(number int, config *rig.EngineConfig)
	// Settings are added to every jacod.yaml.
	Settings map[string]any
	// Daemon adjusts one node's jacod configuration, such as its binary, disk size or settings.
	// Each node has its own Settings map. Daemon is also called for nodes that are added later.
	Daemon func(node *rig.Node, config *rig.DaemonConfig)
	// NoInit starts the daemons but does not initialize a cluster.
	NoInit bool
}

// Cluster is a JACO cluster under test. Call its methods only from the test's goroutine.
type Cluster struct {
	T      rig.TB
	Rig    *rig.Rig
	Git    *rig.Git
	Alice  *rig.Key
	Repo   *rig.Repo // alice's clone, which signs with her key
	Anchor string
	// Registry is nil unless ClusterConfig.Registry is set. Digests maps each tag of Image to its
	// reference by digest in that registry.
	Registry *rig.Registry
	Digests  map[string]string

	config  ClusterConfig
	daemons []*rig.Daemon
	http    *rig.GitHTTP
	ssh     *rig.GitSSH
}

// NewCluster creates a cluster and, unless NoInit is set, waits until every node has joined and is
// ready.
func NewCluster(t rig.TB, config ClusterConfig) *Cluster {
	t.Helper()
	if config.Nodes == 0 {
		config.Nodes = 3
	}
	// The first call registers the removal of all the test's directories, which must follow the stop of the nodes,
	// because a backup may write to one.
	t.TempDir()
	c := newCluster(t, config)
	if config.NoInit {
		return c
	}
	for _, m := range c.Members()[1:] {
		c.Join(m)
	}
	// The first node may become ready after the nodes that joined it. A ready node also needs a
	// moment to join the mesh, and receives no replicas until then.
	c.Eventually(joinTimeout, "all nodes to be ready", func(st *status.Status) (bool, string) {
		outside := slices.ContainsFunc(st.Nodes, func(n status.Node) bool { return n.Firewall == nil || !n.Firewall.Ready })
		return st.Cluster.Ready == config.Nodes && !outside, Summary(st)
	})
	return c
}

// newCluster starts all daemons and, unless NoInit is set, initializes the first node.
func newCluster(t rig.TB, config ClusterConfig) *Cluster {
	t.Helper()
	if config.Transport == "" {
		config.Transport = Embedded
	}
	c := &Cluster{T: t, config: config, Digests: map[string]string{}}
	c.Rig = rig.Start(t, rig.Config{Nodes: config.Nodes, EngineOf: config.Engine})
	c.buildImages()
	c.Git = rig.StartGit(t)
	c.Alice = c.NewKey("alice")
	c.serveRepository()
	for _, node := range c.Rig.Nodes {
		c.startDaemon(node)
	}
	if !config.NoInit {
		c.Init()
	}
	return c
}

// Check fails the test if err is not nil.
func (c *Cluster) Check(err error) {
	c.T.Helper()
	if err != nil {
		c.T.Fatal(err)
	}
}

// imageRefs returns the images that are loaded into every engine.
func (c *Cluster) imageRefs() []string {
	var refs []string
	for _, tag := range ImageTags {
		refs = append(refs, Image+":"+tag)
	}
	for _, image := range c.config.Images {
		refs = append(refs, image.Ref)
	}
	return refs
}

// buildImages builds the images on the first engine and copies them to the others, so that they
// have the same IDs everywhere.
func (c *Cluster) buildImages() {
	c.T.Helper()
	binary := rig.Must[string](c.T)(rig.Bin("web"))
	engine := c.Rig.Node().Engine
	if c.config.Registry {
		c.Registry = rig.StartRegistry(c.T, &c.Rig.LAN.Space)
	}
	for _, tag := range ImageTags {
		ref := Image + ":" + tag
		rig.Must[string](c.T)(engine.Build(c.T.Context(), rig.WebImage(ref, tag, binary)))
		if c.Registry != nil {
			c.Digests[tag] = rig.Must[string](c.T)(c.Registry.Push(c.T.Context(), engine.Docker, ref))
		}
	}
	for _, image := range c.config.Images {
		rig.Must[string](c.T)(engine.Build(c.T.Context(), image))
	}
	c.copyImages(c.Rig.Nodes[1:]...)
}

func (c *Cluster) copyImages(nodes ...*rig.Node) {
	c.T.Helper()
	if len(nodes) == 0 {
		return
	}
	var engines []*rig.Docker
	for _, node := range nodes {
		engines = append(engines, node.Engine.Docker)
	}
	for _, source := range c.Rig.Nodes {
		if !source.Off() && source != nodes[0] {
			c.Check(source.Engine.CopyImages(c.T.Context(), c.imageRefs(), engines...))
			return
		}
	}
	c.T.Fatal("no node is left to copy images from")
}

// startDaemon starts jacod on a new node.
func (c *Cluster) startDaemon(node *rig.Node) Member {
	c.T.Helper()
	config := rig.DaemonConfig{Settings: map[string]any{"log": map[string]string{"format": "text", "level": "debug"}}}
	if c.config.Transport == HTTP {
		secret := filepath.Join(node.Dir, "webhook.secret")
		c.Check(os.WriteFile(secret, []byte(WebhookSecret+"\n"), 0o600))
		config.Settings["webhook"] = map[string]string{"listen": webhookAddress(node), "secret_file": secret}
	}
	maps.Copy(config.Settings, c.config.Settings)
	if c.config.Daemon != nil {
		c.config.Daemon(node, &config)
	}
	c.daemons = append(c.daemons, rig.StartDaemon(c.T, node, config))
	return c.Member(len(c.daemons) - 1)
}

// Member returns the node at index i, counting from 0. Added nodes come last.
func (c *Cluster) Member(i int) Member { return Member{T: c.T, Daemon: c.daemons[i]} }

// Members returns all nodes, including those that are stopped or have not joined the cluster.
func (c *Cluster) Members() []Member {
	var all []Member
	for i := range c.daemons {
		all = append(all, c.Member(i))
	}
	return all
}

// Running returns the nodes on which jacod is running.
func (c *Cluster) Running() []Member {
	var running []Member
	for _, m := range c.Members() {
		if m.Running() {
			running = append(running, m)
		}
	}
	return running
}

// Any returns a node on which jacod is running.
func (c *Cluster) Any() Member {
	c.T.Helper()
	running := c.Running()
	if len(running) == 0 {
		c.T.Fatal("jacod is not running on any node")
	}
	return running[0]
}

// Named returns the node with the given name.
func (c *Cluster) Named(name string) Member {
	c.T.Helper()
	for _, m := range c.Members() {
		if m.Name() == name {
			return m
		}
	}
	c.T.Fatal("there is no node " + name)
	return Member{}
}

// statusResult is one node's response to a status request.
type statusResult struct {
	member Member
	status *status.Status // nil if err is set
	err    error
}

// fetchStatuses requests the status from all given nodes in parallel.
func fetchStatuses(ctx context.Context, members []Member) []statusResult {
	answers := make([]statusResult, len(members))
	done := make(chan struct{})
	for i, m := range members {
		go func() {
			status, err := m.TryStatus(ctx)
			answers[i] = statusResult{member: m, status: status, err: err}
			done <- struct{}{}
		}()
	}
	for range members {
		<-done
	}
	return answers
}

// leaderTimeout limits the wait for an election, with a wide margin.
const leaderTimeout = 30 * time.Second

// Leader waits for a leader and returns it. The node must report itself as the leader, in the
// highest term that any running node reports.
func (c *Cluster) Leader() Member {
	c.T.Helper()
	leader := ""
	rig.Eventually(c.T, leaderTimeout, "a leader", func(ctx context.Context) (ok bool, state string) {
		leader, state = leaderOf(fetchStatuses(ctx, c.Running()))
		return leader != "", state
	}, c)
	return c.Named(leader)
}

// leaderOf returns the leader's name, or "" if there is no leader, and a summary of the answers.
func leaderOf(answers []statusResult) (leader, state string) {
	var saw []string
	var newest uint64
	for _, a := range answers {
		if a.err != nil {
			saw = append(saw, fmt.Sprintf("%s: %v", a.member.Name(), a.err))
			continue
		}
		said := a.status.Cluster
		saw = append(saw, fmt.Sprintf("%s: leader %q in term %d", a.member.Name(), said.Leader, said.Term))
		if said.Term > newest {
			leader, newest = "", said.Term
		}
		if said.Term == newest && said.Leader != "" && said.Leader == said.Node { // a new machine may have taken over a node's name
			leader = a.member.Name()
		}
	}
	return leader, strings.Join(saw, "; ")
}

// Eventually waits until cond holds for the statuses of all the given nodes at the same time. The
// default is all running nodes.
func (c *Cluster) Eventually(within time.Duration, desc string, cond func(*status.Status) (bool, string), on ...Member) {
	c.T.Helper()
	c.eventually(within, desc, cond, on, func(holds, of int) bool { return holds == of })
}

// EventuallyAny waits until cond holds for the status of at least one of the given nodes. The
// default is all running nodes.
func (c *Cluster) EventuallyAny(within time.Duration, desc string, cond func(*status.Status) (bool, string), on ...Member) {
	c.T.Helper()
	c.eventually(within, desc, cond, on, func(holds, _ int) bool { return holds > 0 })
}

func (c *Cluster) eventually(within time.Duration, desc string, cond func(*status.Status) (bool, string), on []Member, enough func(holds, of int) bool) {
	c.T.Helper()
	rig.Eventually(c.T, within, desc, func(ctx context.Context) (bool, string) {
		members := on
		if len(members) == 0 {
			members = c.Running()
		}
		holds, missing := 0, []string{fmt.Sprintf("of %d nodes", len(members))}
		for _, a := range fetchStatuses(ctx, members) {
			ok, state := false, fmt.Sprint(a.err)
			if a.err == nil {
				ok, state = cond(a.status)
			}
			if ok {
				holds++
			} else {
				missing = append(missing, a.member.Name()+": "+state)
			}
		}
		return holds > 0 && enough(holds, len(members)), strings.Join(missing, "\n")
	}, c)
}

// Placed is a container and the node that runs it.
type Placed struct {
	Node string
	rig.Container
}

// Containers lists the cluster's containers on every powered-on node. It queries the engines
// directly.
func (c *Cluster) Containers() []Placed {
	c.T.Helper()
	placed, err := c.TryContainers(c.T.Context())
	c.Check(err)
	return placed
}

// TryContainers is like Containers, but if an engine is down it returns an error along with the
// containers of the other engines.
func (c *Cluster) TryContainers(ctx context.Context) ([]Placed, error) {
	var placed []Placed
	var errs error
	for _, node := range c.Rig.Nodes {
		if node.Off() || node.Engine == nil {
			continue
		}
		containers, err := node.Engine.Containers(ctx, containerLabel)
		errs = errors.Join(errs, err)
		for _, container := range containers {
			placed = append(placed, Placed{node.Name, container})
		}
	}
	return placed, errs
}

// Kill sends SIGKILL to the given daemons in parallel. The default is all running daemons.
func (c *Cluster) Kill(members ...Member) {
	c.T.Helper()
	if len(members) == 0 {
		members = c.Running()
	}
	c.inParallel(members, func(m Member) error { return m.Kill(c.T.Context()) })
}

// Start starts the given daemons in parallel. The default is all stopped daemons on powered-on
// nodes.
func (c *Cluster) Start(members ...Member) {
	c.T.Helper()
	if len(members) == 0 {
		for _, m := range c.Members() {
			if !m.Running() && !m.Node.Off() {
				members = append(members, m)
			}
		}
	}
	c.inParallel(members, func(m Member) error { return m.Start(c.T.Context()) })
}

// StopAll stops all running daemons gracefully, with SIGTERM.
func (c *Cluster) StopAll() {
	c.T.Helper()
	c.inParallel(c.Running(), func(m Member) error { return m.Stop(c.T.Context()) })
}

func (c *Cluster) inParallel(members []Member, do func(Member) error) {
	c.T.Helper()
	done := make(chan error)
	for _, m := range members {
		go func() { done <- do(m) }()
	}
	var errs error
	for range members {
		errs = errors.Join(errs, <-done)
	}
	c.Check(errs)
}
