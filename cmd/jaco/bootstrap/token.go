package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/desired"
)

func newToken(global *cli.Flags) *cobra.Command {
	var request rpc.TokenRequest
	var read bool
	var revoke string
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Issue or revoke a join token or a read token",
		Long: `Print a new token on standard output, and instructions on standard error.

A join token admits one node to the cluster, so treat it like a password. A read
token gives remote access to the status, the audit log and container logs.
Limit it with --deployment and --no-logs.

Removing the token's owner from trust.yaml revokes the token. Without --owner,
the owner is the signer with your login name, or else the only person in
trust.yaml. If there is neither, the token has no owner.

To list the tokens, run "jaco status tokens".`,
		Example: "  jaco bootstrap token\n  jaco bootstrap token --read --name ci --owner alice --deployment shop@staging --no-logs --ttl 720h > ci.token\n  jaco bootstrap token --revoke ci",
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("revoke") {
				return revokeToken(cmd, global, revoke)
			}
			request.Kind, request.Login = cluster.TokenJoin, cmp.Or(os.Getenv("SUDO_USER"), os.Getenv("USER"))
			if read {
				request.Kind = cluster.TokenRead
			}
			return issueToken(cmd, global, request)
		},
	}
	cmd.Flags().DurationVar(&request.TTL, "ttl", time.Hour, "lifetime, at most 168h for a join token and 8784h for a read token")
	cmd.Flags().BoolVar(&read, "read", false, "issue a read token instead of a join token")
	cmd.Flags().StringVar(&request.Name, "name", "", "`name` of the token (default: its kind and ID prefix)")
	cmd.Flags().StringVar(&request.Owner, "owner", "", "`signer` in trust.yaml who owns the token")
	cmd.Flags().StringSliceVar(&request.Scope.Deployments, "deployment", nil,
		"with --read, allow only this `deployment`, such as shop, shop@staging or 'team-*' (repeatable)")
	cmd.Flags().BoolVar(&request.Scope.NoLogs, "no-logs", false, "with --read, do not allow container logs")
	cmd.Flags().StringVar(&revoke, "revoke", "", "revoke the token with this `name` or ID")
	return cmd
}

func issueToken(cmd *cobra.Command, global *cli.Flags, request rpc.TokenRequest) error {
	if err := rpc.CheckTTL(request.Kind, request.TTL); err != nil {
		return cli.Usagef("--ttl: %v", err)
	}
	if err := cluster.CheckTokenName(request.Name); err != nil && cmd.Flags().Changed("name") {
		return cli.Usagef("--name: %v", err)
	}
	switch err := request.Scope.Check(); {
	case err != nil:
		return cli.Usagef("--deployment: %v", err)
	case cmd.Flags().Changed("deployment") && !request.Scope.Partial():
		return cli.Usagef("--deployment is empty: it must be a deployment or a pattern")
	case request.Scope.Limited() && request.Kind != cluster.TokenRead:
		return cli.Usagef("--deployment and --no-logs require --read")
	}
	if request.Owner == "" && cmd.Flags().Changed("owner") {
		return cli.Usagef("--owner is empty: it must be a signer in trust.yaml")
	}
	return cli.WithLocalClient(global, func(client *rpc.Client) error {
		if request.Owner != "" {
			cli.AwaitHeadBriefly(cmd.Context(), client) // the owner may be in a policy that was just pushed
		}
		issued, err := client.IssueNamedToken(cmd.Context(), request)
		if err != nil {
			return err
		}
		printTokenInstructions(cmd.ErrOrStderr(), issued, request.Scope, exampleServer(cmd.Context(), client))
		printTokenOwner(cmd.ErrOrStderr(), issued)
		_, err = fmt.Fprintln(cmd.OutOrStdout(), issued.Token.Text())
		return err
	})
}

func revokeToken(cmd *cobra.Command, global *cli.Flags, nameOrID string) error {
	if nameOrID == "" {
		return cli.Usagef("--revoke is empty: it must be a name or an ID from `jaco status tokens`")
	}
	for _, flag := range []string{"ttl", "read", "name", "owner", "deployment", "no-logs"} {
		if cmd.Flags().Changed(flag) {
			return cli.Usagef("--revoke cannot be combined with --%s", flag)
		}
	}
	return cli.WithLocalClient(global, func(client *rpc.Client) error {
		revoked, err := client.RevokeToken(cmd.Context(), nameOrID)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Revoked %s token %s (%s)\n", revoked.Kind, revoked.Name, revoked.ID)
		return err
	})
}

// printTokenOwner prints who owns a new token, and how to revoke it.
func printTokenOwner(out io.Writer, issued *rpc.IssuedToken) {
	if issued.Owner == "" {
		fmt.Fprintln(out, "Warning: this token has no owner, so it stays valid when a signer is removed. Use --owner SIGNER to set one.")
	} else {
		fmt.Fprintf(out, "Owner: %s. The token is valid only while trust.yaml lists its owner.\n", issued.Owner)
	}
	fmt.Fprintf(out, "To revoke it: jaco bootstrap token --revoke %s\n", cmp.Or(issued.Name, issued.Token.ID))
}

// printTokenInstructions prints how to use a new token. The commands do not contain the token,
// because other users of a machine can see command lines.
func printTokenInstructions(out io.Writer, issued *rpc.IssuedToken, scope desired.ReadScope, server string) {
	until := issued.ExpiresAt.UTC().Format("2006-01-02 15:04:05 UTC")
	if issued.Token.Kind == cluster.TokenJoin {
		fmt.Fprintf(out, "Join token %s admits one node until %s.\n"+
			"Anyone who has the token can add a node to the cluster, so treat it like a password.\n"+
			"Start jacod on the new node, then run this command there and paste the token:\n\n"+
			"  jaco bootstrap join --server %s --token-file -\n\n", issued.Token.ID, until, server)
		return
	}
	access := "the status, audit log and container logs"
	if scope.Limited() {
		access = scope.String() + ","
	}
	fmt.Fprintf(out, "Read token %s gives access to %s until %s.\n"+
		"To store it on another machine, pipe or paste it into this command there:\n\n"+
		"  jaco bootstrap context create prod --server %s --token-file -\n\n"+
		"CA hash, for --ca-hash: sha256:%x\n", issued.Token.ID, access, until, server, issued.Token.Authority)
}

// exampleServer returns a node address for the printed example commands. It prefers the leader,
// then any ready node, and falls back to a placeholder.
func exampleServer(ctx context.Context, client *rpc.Client) string {
	server := "HOST:7000"
	status, err := client.Status(ctx)
	if err != nil {
		return server
	}
	for _, node := range status.Nodes {
		switch {
		case node.Name == status.Cluster.Leader:
			return node.Address
		case node.State == cluster.NodeReady:
			server = node.Address
		}
	}
	return server
}

func newJoin(global *cli.Flags) *cobra.Command {
	var server, text, file, address string
	cmd := &cobra.Command{
		Use:   "join --server HOST:PORT [--token-file FILE | --token TOKEN]",
		Short: "Join this node to an existing cluster",
		Long: `Join this node to the cluster of the node at --server. To get a token, run "jaco
bootstrap token" on a voter.

The node sends the token's secret only after the server has proved that it
belongs to the token's cluster. Before it runs anything, the node verifies every
commit that the cluster has accepted since the token was issued.

join tests the connections to and from the members before it uses up the token.

On a member, join needs no token, and makes the cluster use the new address.

Prefer --token-file: other users of this machine can see command lines.`,
		Example: "  jaco bootstrap join --server 10.0.0.1:7000 --token-file -",
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case server == "":
				return cli.WithHint(cli.Usagef("--server is required"), "Use the HOST:PORT that `jaco bootstrap token` printed.")
			case text != "" && file != "":
				return cli.Usagef("--token-file and --token cannot be combined")
			}
			if err := rpc.CheckServer(server); err != nil {
				return cli.Usagef("--server: %v", err)
			}
			choice, err := addressChoice(cmd, address)
			if err != nil {
				return err
			}
			token, err := joinToken(text, file, cmd.InOrStdin())
			if err != nil {
				return err
			}
			return cli.WithLocalClient(global, func(client *rpc.Client) error {
				result, err := client.JoinCluster(cmd.Context(), &rpc.JoinClusterRequest{Server: server, Token: token, Address: choice})
				switch {
				case token.ID == "" && errors.Is(err, rpc.ErrNotInitialized):
					return cli.WithHint(cli.Usagef("this node is not a member yet, so --token-file or --token is required"),
						"Use `--token-file -` to paste the token on standard input.")
				case err != nil:
					return err
				case token.ID != "":
					fmt.Fprintf(cmd.OutOrStdout(), "Node %s joined cluster %s (%s)\n", result.Node, result.ClusterID, result.ClusterName)
				}
				cli.PrintLines(cmd, result.Lines)
				return nil
			})
		},
	}
	// --server and --token-file shadow the global flags for remote read access.
	cmd.Flags().StringVar(&server, "server", "", "control address `HOST:PORT` of any node in the cluster")
	cmd.Flags().StringVar(&file, "token-file", "", "join token `file`, or - for stdin")
	cmd.Flags().StringVar(&text, "token", "", "join `token` (visible to other local users)")
	cmd.Flags().StringVar(&address, addressFlag, "", "`IP` that other nodes connect to (default: as seen by --server)")
	return cmd
}

// joinToken returns the join token from --token-file or --token, or the zero Token without them.
func joinToken(text, file string, stdin io.Reader) (rpc.Token, error) {
	if text == "" && file == "" {
		return rpc.Token{}, nil
	}
	if file != "" {
		return cli.ReadToken(file, stdin, cluster.TokenJoin)
	}
	return cli.ParseToken(text, "--token", cluster.TokenJoin)
}
