package node

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/identity"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/verifier"
	"github.com/jaco-sh/jaco/cmd/jacod/datadir"
	nodeaddress "github.com/jaco-sh/jaco/cmd/jacod/node/address"
	"github.com/jaco-sh/jaco/cmd/jacod/node/raftlog"
	"github.com/jaco-sh/jaco/cmd/jacod/node/reposync"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/gitsync"
	"github.com/jaco-sh/jaco/signing"
)

// genesisTimeout bounds a new cluster's first election and first log entries.
const genesisTimeout = 30 * time.Second

// Init implements rpc.Initializer.
func (d *Node) Init(ctx context.Context, request *rpc.InitRequest) (*rpc.InitResult, error) {
	if err := d.checkNoCluster(); err != nil {
		return nil, err
	}
	g := &genesis{daemon: d, request: request, result: new(rpc.InitResult)}
	if err := d.submit(ctx, g.run); err != nil {
		return nil, err
	}
	return g.result, nil
}

// run creates the cluster and starts its first member. On success, the returned function
// awaitExit blocks until the member stops, and returns the result of member.Run. On failure, all
// changes are undone.
func (g *genesis) run(ctx context.Context) (awaitExit func() error, err error) {
	d := g.daemon
	chooser, err := nodeaddress.NewChooser(d.config, d.machine.Addresses, g.request.Address)
	if err != nil {
		return nil, err
	}
	address, err := chooser.Choose("")
	if err != nil {
		return nil, err
	}
	port, notes, undo, err := d.beginBootstrap(ctx, address, nil)
	if err != nil {
		return nil, err
	}
	defer func() { err = undo(err) }()
	defer func() {
		// A failure to close the repository does not justify undoing the init.
		if err := g.close(); err != nil {
			d.logger.Warn("cannot close the repository after init", "error", err)
		}
	}()
	if err := g.prepare(ctx); err != nil {
		return nil, err
	}
	m, err := d.openMember(g.info, port)
	if err != nil {
		return nil, err
	}
	if err := m.consensus.Bootstrap(); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	runContext, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- m.Run(runContext) }()
	awaitExit = func() error {
		defer stop()
		return <-ended
	}
	if err := g.propose(runContext, m); err != nil {
		stop()
		return nil, errors.Join(err, awaitExit())
	}
	// The running member may already have changed its membership, so g.info must not overwrite it.
	if err := errors.Join(m.roster.updateSaved(func(*datadir.Membership) {}),
		datadir.EndInit(d.config.DataDir)); err != nil {
		stop()
		return nil, errors.Join(err, awaitExit())
	}
	g.result.Lines = slices.Concat(g.result.Lines, chooser.Describe(address), notes)
	d.attach(m)
	return awaitExit, nil
}

// genesis holds the intermediate results of one init.
type genesis struct {
	daemon  *Node
	request *rpc.InitRequest
	result  *rpc.InitResult

	info      datadir.Membership
	meta      cluster.Meta
	node      cluster.Node
	authority *identity.Authority
	identity  *identity.Identity
	evidence  []cluster.StoredObject
	// repository is open until the end of init.
	repository *gitsync.Opened
}

func (g *genesis) close() error {
	if g.repository == nil {
		return nil
	}
	return g.repository.Close()
}

// clusterNamePattern matches valid values of --cluster.
var clusterNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// prepare validates the request and creates everything on disk except the raft log.
func (g *genesis) prepare(ctx context.Context) error {
	d, request := g.daemon, g.request
	if !clusterNamePattern.MatchString(request.ClusterName) {
		return fmt.Errorf("invalid cluster name %q: use at most 63 letters, digits, dots, dashes and underscores, starting with a letter or digit",
			request.ClusterName)
	}
	pool, note, err := d.choosePool(ctx, request.Pool, request.Repo)
	if err != nil {
		return err
	}
	var id [8]byte
	if _, err := rand.Read(id[:]); err != nil {
		return fmt.Errorf("generate a cluster ID: %w", err)
	}
	g.info = datadir.Membership{Cluster: hex.EncodeToString(id[:]), Node: d.config.Name, Address: d.address}
	repo, src, anchor, err := g.openRepository(ctx)
	if err != nil {
		return err
	}
	g.info.Branch = repo.Branch
	trust, err := g.pin(src, anchor)
	if err != nil {
		return err
	}
	if g.authority, err = identity.NewAuthority(g.info.Cluster, d.clock(), rand.Reader); err != nil {
		return err
	}
	if g.identity, err = datadir.Identity(d.config.DataDir, d.clock).Create(g.authority, d.config.Name); err != nil {
		return err
	}
	g.meta = cluster.Meta{ID: g.info.Cluster, Name: request.ClusterName, CA: g.authority.CertificatePEM(), Repo: repo, Anchor: anchor, Pool: pool}
	g.meta.Environments = request.Environments
	g.node = cluster.Node{
		Name: d.config.Name, Address: d.address, CertificateKey: g.identity.KeyHash(), SealKey: g.identity.Recipient(),
		State: cluster.NodeNotReady, Reason: "starting", Version: d.config.Version,
	}
	*g.result = rpc.InitResult{ClusterID: g.info.Cluster, Repo: repo.URL, Branch: repo.Branch, Anchor: anchor.String()}
	g.result.Lines = slices.Concat(trustLines(trust), environmentLines(trust, request.Environments), note, g.nextSteps())
	return nil
}

// openRepository creates the embedded repository, or fetches the requested repository. It also
// returns the anchor, the commit whose trust policy the cluster will pin.
func (g *genesis) openRepository(ctx context.Context) (cluster.Repo, signing.Source, signing.Hash, error) {
	d, request := g.daemon, g.request
	repo := cluster.Repo{URL: request.Repo, Branch: request.Branch, KnownHosts: request.KnownHosts}
	if repo.Branch == "" {
		repo.Branch = "main"
	}
	if request.Repo == "" {
		files, err := scaffold.TrustFiles(request)
		if err != nil {
			return repo, nil, signing.Hash{}, err
		}
		repo.URL, repo.Owner = filepath.Join(d.config.DataDir, datadir.RepoDirectory), d.config.Name
		_, err = gitsync.CreateEmbedded(repo.URL, repo.Branch, files, "Add the initial trust policy", d.clock(), d.config.Group)
		if err != nil {
			return repo, nil, signing.Hash{}, fmt.Errorf("create the embedded repository: %w", err)
		}
	} else if filepath.IsAbs(request.Repo) {
		repo.Owner = d.config.Name
	}
	source := gitsync.Repository{
		URL: repo.URL, Branch: repo.Branch,
		Credentials: gitsync.Credentials{SSHKey: request.SSHKey, Token: request.Token, KnownHosts: request.KnownHosts},
	}
	if err := source.Validate(); err != nil { // its errors redact credentials in the URL
		return repo, nil, signing.Hash{}, err
	}
	opened, err := gitsync.OpenSource(ctx, source, filepath.Join(d.config.DataDir, datadir.MirrorDirectory))
	if err != nil {
		return repo, nil, signing.Hash{}, fmt.Errorf("open %s: %w", repo.URL, err)
	}
	g.repository = opened
	anchor, err := chooseAnchor(request, opened)
	return repo, opened, anchor, err
}

// openedSource is the part of a repository that init uses.
type openedSource interface {
	signing.Source
	Head() signing.Hash
	Contains(head signing.Hash, prefix string) (bool, error)
}

// chooseAnchor returns the commit whose trust policy the cluster will pin. That is the commit given
// with --anchor, which must be in the branch's history. For "--anchor tip" and for an embedded
// repository, it is the head of the branch.
func chooseAnchor(request *rpc.InitRequest, opened openedSource) (signing.Hash, error) {
	head := opened.Head()
	if request.Repo == "" || request.Anchor == "tip" {
		return head, nil
	}
	anchor, err := signing.ParseHash(request.Anchor)
	if err != nil {
		return anchor, fmt.Errorf("invalid --anchor: %w; pass a full commit hash, or tip", err)
	}
	found, err := opened.Contains(head, anchor.String())
	if err != nil {
		return anchor, fmt.Errorf("look up the --anchor commit: %w", err)
	}
	if !found {
		return anchor, fmt.Errorf("anchor %s is not in the history of branch %s, whose tip is %s", anchor.Short(), request.Branch, head.Short())
	}
	return anchor, nil
}

// pin creates the trust store from the trust policy at the anchor commit. It saves the git objects
// that it reads in g.evidence, for the first entries of the raft log.
func (g *genesis) pin(src signing.Source, anchor signing.Hash) (*signing.Trust, error) {
	recorder := signing.NewRecorder(src)
	trust, err := verifier.PinAnchor(filepath.Join(g.daemon.config.DataDir, datadir.TrustDirectory), g.info.Cluster, recorder, anchor, g.request.Environments...)
	if err != nil {
		return nil, err
	}
	for _, id := range recorder.IDs() {
		object, err := src.Object(id)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", id.Short(), err)
		}
		g.evidence = append(g.evidence, cluster.StoredObject{ID: id, Object: object})
	}
	return trust, nil
}

// propose writes the first entries of the log.
func (g *genesis) propose(ctx context.Context, m *member) error {
	ctx, cancel := context.WithTimeout(ctx, genesisTimeout)
	defer cancel()
	if _, _, err := m.consensus.WaitLeader(ctx); err != nil {
		return fmt.Errorf("wait for the first election: %w", err)
	}
	items, err := g.seal()
	if err != nil {
		return err
	}
	// SetFormat must precede the first claim, because verifier.PinAnchor has pinned the approval
	// rules of the newest log format.
	commands := []cluster.Command{&cluster.InitCluster{Meta: g.meta, Node: g.node}, &cluster.SetFormat{Format: cluster.FormatNewest}}
	for _, chunk := range raftlog.ChunkObjects(g.evidence) {
		commands = append(commands, &cluster.PutObjects{Objects: chunk})
	}
	commands = append(commands, &cluster.PutSealed{Items: items})
	for _, command := range commands {
		if err := m.raftLog.Propose(ctx, command); err != nil {
			return fmt.Errorf("initialize the raft log: %s: %w", command.Kind(), err)
		}
	}
	return nil
}

// seal encrypts the CA key, the cluster secret and the repository credential to this node's key. A
// leader needs these secrets, and this node is the first voter.
func (g *genesis) seal() ([]cluster.SealedItem, error) {
	recipients := map[string]string{g.node.Name: g.node.SealKey}
	key, err := g.authority.KeyPEM()
	if err != nil {
		return nil, err
	}
	item, err := identity.Seal(cluster.SealedCAKey, key, recipients)
	if err != nil {
		return nil, err
	}
	items := []cluster.SealedItem{item}
	if item, err = identity.SealUnitSecret(rand.Reader, recipients); err != nil {
		return nil, err
	}
	items = append(items, item)
	credential, err := reposync.EncodeCredential(g.request.SSHKey, g.request.Token)
	if err != nil || credential == nil {
		return items, err
	}
	if item, err = identity.Seal(cluster.SealedRepoCredential, credential, recipients); err != nil {
		return nil, err
	}
	return append(items, item), nil
}

// trustLines lists the pinned signers and keys, so that the operator sees what the cluster trusts.
func trustLines(trust *signing.Trust) []string {
	lines := []string{fmt.Sprintf("Pinned trust.yaml version %d:", trust.Version)}
	for _, signer := range trust.Signers {
		var keys []string
		for _, key := range signer.Keys {
			keys = append(keys, key.Fingerprint+" ("+key.Kind+")")
		}
		lines = append(lines, fmt.Sprintf("  %s: %s", signer.Name, strings.Join(keys, ", ")))
	}
	if !trust.HasDeploymentRule() {
		lines = append(lines,
			fmt.Sprintf("Warning: trust.yaml has no rule for deployments/, so no deployment can be approved. Set `version: %d`, and add:", trust.Version+1),
			"  rules:", `    - {paths: ["deployments/**"], approvals: 1}`)
	}
	return lines
}

// environmentLines reports the pinned environments, or warns that the cluster needs one.
func environmentLines(trust *signing.Trust, pinned []string) []string {
	switch {
	case len(pinned) > 0:
		return []string{"Pinned environments: " + strings.Join(pinned, ", ")}
	case len(trust.Environments) > 0:
		return []string{"Warning: trust.yaml declares environments, but this cluster has none, so folders with environments do not run. " +
			"List the cluster's id under clusters in trust.yaml (docs/deploy/environments.md)."}
	}
	return nil
}

func (g *genesis) nextSteps() []string {
	if g.result.Anchor != g.repository.Head().String() {
		return []string{"The cluster now verifies and deploys the branch. To wait for it, run: jaco status --wait"}
	}
	if g.request.Repo != "" {
		return []string{"Nothing is deployed yet. Push a signed commit to the branch to deploy."}
	}
	return append([]string{
		"Next: clone the repository, add deployments/NAME/compose.yaml, make a signed commit, and push:",
		"  git clone -b " + g.result.Branch + " " + g.result.Repo,
		"If you are not root, run this first: git config --global --add safe.directory " + g.result.Repo,
	}, mergeSteps(g.request.Merges)...)
}

// mergeSteps returns instructions for merge workflows that differ from git's default.
func mergeSteps(merges rpc.Merges) []string {
	switch merges {
	case rpc.SignedMerges:
		return []string{"To accept a branch from someone else, merge it with a signed merge commit: git merge -S --no-ff BRANCH"}
	case rpc.MergeButton:
		return []string{
			"Push the repository to the forge, then point the cluster at it: jaco bootstrap repo --url URL --token-file FILE",
			"Squash and rebase merges drop the authors' signatures, so authors approve them with: jaco audit review --sign",
		}
	case rpc.SignedCommits:
	}
	return nil
}
