package main

import (
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// initFlags holds the flags of "jaco bootstrap init".
type initFlags struct {
	name    string
	repo    string
	anchor  string
	branch  string
	signers []string
	access  accessFlags
	merges  mergesFlags
	pool    string
}

func newBootstrap(global *globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bootstrap",
		Short: "Make a cluster, and take nodes and readers in",
		Args:  usageArgs(cobra.NoArgs),
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(newInit(global), newToken(global), newJoin(global), newRepo(global), newReanchor(global), newRecover(global), newRestore(global), newBackup(global), newCheck(), newImages())
	return cmd
}

func newInit(global *globals) *cobra.Command {
	var flags initFlags
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Make a cluster of the local node and pin the trust it starts from",
		Long: "Without --repo, init makes a bare repository in the data directory, whose first commit holds a trust.yaml\n" +
			"made from --signer, for the way in which changes get onto the branch (--merges; a person at a terminal is asked).\n" +
			"With --repo the anchor must be named: the commit whose trust.yaml and keys/ are pinned.\n" +
			"Nothing in the anchor is deployed: the first commit after it is judged as if all of its files were new.",
		Example: "  jaco bootstrap init --signer alice=/home/alice/.ssh/id_ed25519.pub\n" +
			"  jaco bootstrap init --signer alice=alice.pub --signer bob=bob.pub --merges merge-button --forge-key web-flow.asc\n" +
			"  jaco bootstrap init --repo git@git.example.com:ops/fleet.git --anchor tip --ssh-key deploy_key --known-hosts known_hosts",
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			request, err := flags.request()
			if err != nil {
				return err
			}
			if flags.repo == "" {
				if err := flags.merges.complete(cmd, request); err != nil {
					return err
				}
			}
			return withLocal(global, func(client *rpc.Client) error {
				result, err := client.Init(cmd.Context(), request)
				if err != nil {
					return err
				}
				out := cmd.OutOrStdout()
				fmt.Fprintf(out, "Cluster %s: repository %s, branch %s, anchor %s\n", result.ClusterID, result.Repo, result.Branch, result.Anchor)
				for _, line := range result.Lines {
					fmt.Fprintln(out, line)
				}
				return nil
			})
		},
	}
	cmd.Flags().StringVar(&flags.name, "cluster", "jaco", "the cluster's name, for people")
	cmd.Flags().StringVar(&flags.repo, "repo", "", "the fleet repository: https://, ssh:// or user@host:path, or an absolute path on this node")
	cmd.Flags().StringVar(&flags.anchor, "anchor", "", "with --repo: the commit to pin, or tip")
	cmd.Flags().StringVar(&flags.branch, "branch", "main", "the branch to follow")
	cmd.Flags().StringArrayVar(&flags.signers, "signer", nil, "without --repo: NAME=KEYFILE, a public key (SSH or armored OpenPGP); may be repeated")
	flags.access.add(cmd)
	flags.merges.add(cmd)
	cmd.Flags().StringVar(&flags.pool, "pool", "", "the private IPv4 prefix that all containers' addresses come from; the default is 10.64.0.0/10, or another where this host has routes into that")
	return cmd
}

// request validates the flags, reads the files that they name, and returns the init request.
func (f *initFlags) request() (*rpc.InitRequest, error) {
	switch {
	case f.repo == "" && len(f.signers) == 0:
		return nil, usagef("name who may sign: --signer NAME=KEYFILE (or follow an existing repository with --repo and --anchor)")
	case f.repo == "" && (f.anchor != "" || f.access != accessFlags{}):
		return nil, usagef("--anchor, --ssh-key, --token-file and --known-hosts go with --repo")
	case f.repo != "" && len(f.signers) > 0:
		return nil, usagef("--signer goes without --repo: who may sign stands in that repository's trust.yaml")
	case f.repo != "" && f.merges != mergesFlags{}:
		return nil, usagef("--merges and --forge-key go without --repo: that repository's trust.yaml says how to merge; docs/forges.md has the lines")
	case f.repo != "" && f.anchor == "":
		return nil, usagef("--repo needs --anchor: the full hash of the commit whose trust.yaml is pinned, or tip to take the present one")
	case f.access.sshKey != "" && f.access.tokenFile != "":
		return nil, errTwoCredentials
	}
	request := &rpc.InitRequest{ClusterName: f.name, Repo: f.repo, Branch: f.branch, Anchor: f.anchor}
	if f.pool != "" {
		var err error
		if request.Pool, err = netip.ParsePrefix(f.pool); err != nil {
			return nil, usagef("--pool %s: want a prefix such as 10.64.0.0/10", f.pool)
		}
	}
	for _, s := range f.signers {
		name, file, found := strings.Cut(s, "=")
		if !found || name == "" || file == "" {
			return nil, usagef("--signer %s: want NAME=KEYFILE", s)
		}
		key, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("--signer %s: %w", name, err)
		}
		request.Signers = append(request.Signers, rpc.Signer{Name: name, Key: key})
	}
	var err error
	request.SSHKey, request.Token, request.KnownHosts, err = f.access.read()
	return request, err
}

// verifyOptions returns the options for verifying a bundle against anchor, which may be empty.
func verifyOptions(anchor string) (cluster.BundleOptions, error) {
	options := cluster.BundleOptions{Digest: cluster.ContentDigest}
	if anchor == "" {
		return options, nil
	}
	hash, err := signing.ParseHash(anchor)
	if err != nil {
		return options, usagef("--anchor: %v (the full hash is needed)", err)
	}
	options.Anchor = &hash
	return options, nil
}
