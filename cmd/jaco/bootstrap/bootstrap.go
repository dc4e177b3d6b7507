// Package bootstrap implements "jaco bootstrap", and its commands that create, join and recover a cluster.
package bootstrap

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/adopt"
	"github.com/jaco-sh/jaco/cmd/jaco/approve"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/cutover"
	"github.com/jaco-sh/jaco/cmd/jaco/environment"
	"github.com/jaco-sh/jaco/cmd/jaco/imagetags"
	"github.com/jaco-sh/jaco/cmd/jaco/restore"
	"github.com/jaco-sh/jaco/cmd/jaco/secret"
	"github.com/jaco-sh/jaco/cmd/jaco/show"
	"github.com/jaco-sh/jaco/cmd/jaco/signer"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/scaffold"
	"github.com/jaco-sh/jaco/signing"
)

// initFlags holds the flags of "jaco bootstrap init".
type initFlags struct {
	name    string
	repo    string
	anchor  string
	branch  string
	signers []string
	access  cli.CredentialFlags
	merges  mergesFlags
	pool    string
	domain  string
	address string

	environments []string
}

// Command returns the command "bootstrap".
func Command(global *cli.Flags) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bootstrap",
		Short: "Set up a cluster, and manage its secrets, signers and environments",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	signEdits := approve.EditSigner(global, show.FollowRollouts)
	addGroup(cmd, "On your computer, most of them in a clone of the repository:",
		cli.ContextCommand(global),
		environment.Command(global, signEdits),
		imagetags.Command(global),
		secret.Command(global, signEdits),
		signer.Command(global, signEdits),
	)
	addGroup(cmd, "On a node:",
		newCheck(global),
		newInit(global),
		newJoin(global),
		newToken(global),
		newRepo(global),
		newReanchor(global),
		newRecover(global),
		restore.BackupCommand(global),
	)
	addGroup(cmd, "On your computer or on a node, as each command's help describes:",
		adopt.ImportCommand(global),
		adopt.ExportCommand(global),
		adopt.ProbeCommand(global),
		restore.Command(global, signEdits),
	)
	return cmd
}

// addGroup adds commands that the parent's help lists under one title.
func addGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title})
	for _, command := range commands {
		command.GroupID = title
		parent.AddCommand(command)
	}
}

func newInit(global *cli.Flags) *cobra.Command {
	var flags initFlags
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster on this node",
		Long: `Create a cluster with this node as its first member.

With --repo and an empty repository, init signs and pushes trust.yaml, keys/
and an example deployment, and the cluster follows that repository. init signs
with the first --signer, or else with your key from git's user.signingkey, the
SSH agent or ~/.ssh. It pushes with your own git credentials, also under sudo,
so --ssh-key and --token-file need only read access.

With --repo and --anchor, the cluster follows a repository that has commits,
and pins the trust policy (trust.yaml and keys/) of the anchor. That commit is
not deployed: the next commit is verified as if all of its files were new.

Without --repo, init creates a bare repository in the data directory, with a
trust.yaml that lists each --signer. Choose its merge workflow with --merges.
Without that flag, init asks in a terminal, and otherwise uses signed-commits.

  signed-commits  People sign every commit, and merge locally.
  signed-merges   A person signs each merge, which approves all of its commits.
  merge-button    People sign their commits, and the forge merges them.

Squash and rebase buttons create commits that no person signed. They run once
people have approved them with "jaco audit review".`,
		Example: "  jaco bootstrap init --repo git@git.example.com:ops/empty.git --ssh-key deploy_key --known-hosts known_hosts --domain hello.example.com\n" +
			"  jaco bootstrap init --signer alice=/home/alice/.ssh/id_ed25519.pub\n" +
			"  jaco bootstrap init --signer alice=alice.pub --signer bob=bob.pub --merges merge-button --forge-key web-flow.asc\n" +
			"  jaco bootstrap init --repo git@git.example.com:ops/fleet.git --anchor tip --ssh-key deploy_key --known-hosts known_hosts",
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			request, err := flags.request()
			if err != nil {
				return err
			}
			if request.Address, err = addressChoice(cmd, flags.address); err != nil {
				return err
			}
			if !terminal.IsTerminal(cmd.InOrStdin()) {
				request.Address.Command = "" // a script cannot choose among several addresses
			}
			if flags.repo == "" {
				err = flags.merges.complete(cmd, request)
			} else {
				err = flags.merges.applyTo(request)
			}
			if err != nil {
				return err
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				result, err := flags.initCluster(cmd, client, request)
				if err != nil {
					return err
				}
				fmt.Fprintf(cmd.OutOrStdout(), "Cluster %s: repository %s, branch %s, anchor %s\n", result.ClusterID, result.Repo, result.Branch, result.Anchor)
				cli.PrintLines(cmd, result.Lines)
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&flags.name, "cluster", "jaco", "display `name` of the cluster")
	cmd.Flags().StringVar(&flags.repo, "repo", "", "`URL` of the fleet repository, which may be empty (HTTPS, SSH or absolute path)")
	cmd.Flags().StringVar(&flags.anchor, "anchor", "", "`commit` whose trust policy to pin, or tip for the branch head")
	cmd.Flags().StringVar(&flags.branch, "branch", "main", "`branch` to follow")
	cmd.Flags().StringArrayVar(&flags.signers, "signer", nil,
		"signer of a new repository, as `NAME=KEYFILE` with an SSH or armored OpenPGP public key (repeatable)")
	cmd.Flags().StringVar(&flags.domain, "domain", "", "`domain` on which to serve the example of an empty --repo over HTTPS")
	cmd.Flags().StringArrayVar(&flags.environments, "environment", nil,
		"`name` of an environment that this cluster runs; the first is its main environment (repeatable)")
	cmd.Flags().StringVar(&flags.address, addressFlag, "", "`IP` that other nodes connect to (default: private, or else public)")
	flags.access.AddTo(cmd)
	flags.merges.addTo(cmd)
	cmd.Flags().StringVar(&flags.pool, "pool", "", "private IPv4 `CIDR` for containers (default 10.64.0.0/10, unless it overlaps a host route)")
	return cmd
}

// request validates the flags, reads the files that they name, and returns the init request.
func (f *initFlags) request() (*rpc.InitRequest, error) {
	switch {
	case f.repo == "" && len(f.signers) == 0:
		return nil, cli.WithHint(cli.Usagef("--signer or --repo is required"),
			"Use --signer NAME=KEYFILE to create a repository, or --repo to use a repository at a git host.")
	case f.repo == "" && (f.anchor != "" || f.access != cli.CredentialFlags{}):
		return nil, cli.Usagef("--anchor, --ssh-key, --token-file and --known-hosts require --repo")
	case f.anchor != "" && len(f.signers) > 0:
		return nil, cli.WithHint(cli.Usagef("--signer cannot be combined with --anchor"), "The repository's trust.yaml lists the signers.")
	case f.anchor != "" && f.merges != mergesFlags{}:
		return nil, cli.WithHint(cli.Usagef("--merges and --forge-key cannot be combined with --anchor"),
			"Set the merge workflow in the repository's trust.yaml (docs/approve/git-hosts.md).")
	case f.domain != "" && !f.prepares():
		return nil, cli.WithHint(cli.Usagef("--domain requires an empty --repo, without --anchor"),
			"To serve a domain from another repository, add a route (docs/network/ingress.md).")
	case f.access.SSHKey != "" && f.access.TokenFile != "":
		return nil, cli.ErrTwoCredentials
	}
	request := &rpc.InitRequest{ClusterName: f.name, Repo: f.repo, Branch: f.branch, Anchor: f.anchor, Environments: f.environments}
	for i, name := range f.environments {
		if err := signing.CheckEnvironmentName(name); err != nil {
			return nil, cli.Usagef("--environment: %v", err)
		}
		if slices.Contains(f.environments[:i], name) {
			return nil, cli.Usagef("duplicate --environment %s", name)
		}
	}
	if f.pool != "" {
		var err error
		if request.Pool, err = netip.ParsePrefix(f.pool); err != nil {
			return nil, cli.Usagef("invalid --pool %q: must be a CIDR such as 10.64.0.0/10", f.pool)
		}
	}
	for _, s := range f.signers {
		name, file, found := strings.Cut(s, "=")
		if !found || name == "" || file == "" {
			return nil, cli.Usagef("invalid --signer %q: must be NAME=KEYFILE", s)
		}
		key, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("--signer %s: %w", name, err)
		}
		request.Signers = append(request.Signers, rpc.Signer{Name: name, Key: key})
	}
	var err error
	request.SSHKey, request.Token, request.KnownHosts, err = f.access.Read()
	return request, err
}

// prepares reports whether the flags ask init to prepare an empty repository.
func (f *initFlags) prepares() bool { return f.repo != "" && f.anchor == "" }

// initCluster creates the cluster. For an empty repository, it first pushes the first commits. The
// daemon then receives only their anchor and the read credential.
func (f *initFlags) initCluster(cmd *cobra.Command, client *rpc.Client, request *rpc.InitRequest) (*rpc.InitResult, error) {
	if !f.prepares() {
		return client.Init(cmd.Context(), request)
	}
	// Push nothing for a node that cannot create a cluster.
	if _, err := client.Status(cmd.Context()); err == nil {
		return nil, errors.New("this node already belongs to a cluster; run `jaco status` to see it")
	} else if !errors.Is(err, rpc.ErrNotInitialized) {
		return nil, err
	}
	account, err := scaffold.CurrentAccount()
	if err != nil {
		return nil, err
	}
	request.Branch = cmp.Or(request.Branch, "main")
	options := scaffold.Options{Request: *request, Domain: f.domain, Account: account, Now: time.Now, Progress: cmd.OutOrStdout()}
	if f.domain != "" && len(adopt.NewProber(adopt.Loopback).Listening(cmd.Context(), cutover.IngressPorts())) > 0 {
		options.Domain = "" // the route could not be served, and would conflict with an imported proxy
		fmt.Fprintf(cmd.OutOrStdout(), "Another program serves port 80 or 443, so the example gets no route for %s.\n"+
			"To move the sites of a Compose host into JACO, follow docs/start/import.md.\n", terminal.Sanitize(f.domain))
	}
	if len(f.signers) > 0 {
		_, options.SignerFile, _ = strings.Cut(f.signers[0], "=")
	}
	anchor, err := scaffold.Prepare(cmd.Context(), options)
	if errors.Is(err, scaffold.ErrNotEmpty) {
		return nil, cli.WithHint(cli.Usagef("--repo requires --anchor: %v", err),
			"Pass the full hash of the commit whose trust.yaml you trust, or `tip` for the branch head.\n"+
				"To let init write the first files, use an empty repository, without a README or license.")
	} else if err != nil {
		return nil, err
	}
	request.Anchor, request.Signers, request.Merges, request.ForgeKey = anchor.String(), nil, "", nil
	result, err := client.Init(cmd.Context(), request)
	if err != nil {
		return nil, cli.WithHint(err, "The repository is prepared. Fix the problem, and run this command again.")
	}
	result.Lines = append(result.Lines, fmt.Sprintf("To make changes, clone the repository: git clone -b %s %s", result.Branch, result.Repo))
	return result, nil
}
