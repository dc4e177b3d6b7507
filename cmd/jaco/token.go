package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

func newToken(global *globals) *cobra.Command {
	var request rpc.TokenRequest
	var read bool
	var revoke string
	cmd := &cobra.Command{
		Use:   "token",
		Short: "Issue a join token or a read token, or revoke a token",
		Long: "Token prints a new token on standard output, and instructions on standard error. A join token admits one node to\n" +
			"the cluster, so treat it like a password. A read token gives remote access to status, audit and logs.\n\n" +
			"Removing the token's owner from trust.yaml revokes the token. Without --owner, the owner is the signer with your\n" +
			"login name, or else the only person in trust.yaml. If there is neither, the token has no owner.\n" +
			"`jaco status tokens` lists the tokens.",
		Example: "  jaco bootstrap token\n  jaco bootstrap token --read --name ci --owner alice --ttl 720h > ci.token\n  jaco bootstrap token --revoke ci",
		Args:    usageArgs(cobra.NoArgs),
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
	cmd.Flags().DurationVar(&request.TTL, "ttl", time.Hour, "how long the token is valid; at most 168h for a join token, 8784h for a read token")
	cmd.Flags().BoolVar(&read, "read", false, "issue a read token instead of a join token")
	cmd.Flags().StringVar(&request.Name, "name", "", "a name for the token (default: its kind and the start of its ID)")
	cmd.Flags().StringVar(&request.Owner, "owner", "", "the `SIGNER` in trust.yaml who owns the token")
	cmd.Flags().StringVar(&revoke, "revoke", "", "revoke the token with this `NAME_OR_ID` instead of issuing one")
	return cmd
}

func issueToken(cmd *cobra.Command, global *globals, request rpc.TokenRequest) error {
	if err := rpc.CheckTTL(request.Kind, request.TTL); err != nil {
		return usagef("--ttl: %v", err)
	}
	if err := cluster.CheckTokenName(request.Name); err != nil && cmd.Flags().Changed("name") {
		return usagef("--name: %v", err)
	}
	if request.Owner == "" && cmd.Flags().Changed("owner") {
		return usagef("--owner is empty: name a signer in trust.yaml")
	}
	return withLocal(global, func(client *rpc.Client) error {
		issued, err := client.IssueNamedToken(cmd.Context(), request)
		if err != nil {
			return err
		}
		explainToken(cmd.ErrOrStderr(), issued, serverOf(cmd.Context(), client))
		explainOwner(cmd.ErrOrStderr(), issued)
		_, err = fmt.Fprintln(cmd.OutOrStdout(), issued.Token.Text())
		return err
	})
}

func revokeToken(cmd *cobra.Command, global *globals, nameOrID string) error {
	if nameOrID == "" {
		return usagef("--revoke is empty: give a name or an ID from `jaco status tokens`")
	}
	for _, flag := range []string{"ttl", "read", "name", "owner"} {
		if cmd.Flags().Changed(flag) {
			return usagef("--revoke cannot be combined with --%s", flag)
		}
	}
	return withLocal(global, func(client *rpc.Client) error {
		revoked, err := client.RevokeToken(cmd.Context(), nameOrID)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "Revoked %s token %s (%s)\n", revoked.Kind, revoked.Name, revoked.ID)
		return err
	})
}

// explainOwner prints who owns a new token, and how to revoke it.
func explainOwner(out io.Writer, issued *rpc.IssuedToken) {
	if issued.Owner == "" {
		fmt.Fprintln(out, "Warning: this token has no owner, so it stays valid when a signer is removed. Use --owner SIGNER to set one.")
	} else {
		fmt.Fprintf(out, "Owner: %s. Removing this signer from trust.yaml revokes the token.\n", issued.Owner)
	}
	fmt.Fprintf(out, "To revoke it: jaco bootstrap token --revoke %s\n", cmp.Or(issued.Name, issued.Token.ID))
}

// explainToken prints how to use a new token. The commands do not contain the token, because
// other users of a machine can see command lines.
func explainToken(out io.Writer, issued *rpc.IssuedToken, server string) {
	until := issued.ExpiresAt.UTC().Format("2006-01-02 15:04:05 UTC")
	if issued.Token.Kind == cluster.TokenJoin {
		fmt.Fprintf(out, "Join token %s admits one node until %s.\n"+
			"Whoever has it can become a member: hand it over like a password.\n"+
			"On the new node, where jacod runs and belongs to no cluster, run this and paste the token:\n\n"+
			"  jaco bootstrap join --server %s --token-file -\n\n", issued.Token.ID, until, server)
		return
	}
	fmt.Fprintf(out, "Read token %s is good until %s for status, audit and logs.\n"+
		"Keep it in a file that is yours alone (chmod 600 FILE). From any machine that reaches the node:\n\n"+
		"  jaco --server %s --token-file FILE status\n\n"+
		"The cluster's authority, for --ca-hash: sha256:%x\n", issued.Token.ID, until, server, issued.Token.Authority)
}

// serverOf returns a node address for the printed example commands. It prefers the leader, then any
// ready node, and falls back to a placeholder.
func serverOf(ctx context.Context, client *rpc.Client) string {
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

func newJoin(global *globals) *cobra.Command {
	var server, text, file string
	cmd := &cobra.Command{
		Use:   "join --server HOST:PORT (--token-file FILE | --token TOKEN)",
		Short: "Make the local node a member of another node's cluster",
		Long: "Join has the local daemon ask any member to be admitted. What the token names is checked before anything secret\n" +
			"is sent. The node then verifies by itself all that the cluster accepted since the token was made, and runs nothing\n" +
			"before. Prefer --token-file: a token on the command line is visible to every user of this machine.",
		Example: "  jaco bootstrap join --server 10.0.0.1:7000 --token-file -",
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case server == "":
				return usagef("name a member: --server HOST:PORT, as `jaco bootstrap token` printed it")
			case (text == "") == (file == ""):
				return usagef("give the token once: --token-file FILE, or - for standard input (or --token TOKEN, which others on this machine see)")
			}
			if err := rpc.CheckServer(server); err != nil {
				return usagef("--server: %v", err)
			}
			token, err := joinToken(text, file, cmd.InOrStdin())
			if err != nil {
				return err
			}
			return withLocal(global, func(client *rpc.Client) error {
				result, err := client.JoinCluster(cmd.Context(), &rpc.JoinClusterRequest{Server: server, Token: token})
				if err != nil {
					return err
				}
				out := cmd.OutOrStdout()
				fmt.Fprintf(out, "Node %s joined cluster %s (%s)\n", result.Node, result.ClusterID, result.ClusterName)
				for _, line := range result.Lines {
					fmt.Fprintln(out, line)
				}
				return nil
			})
		},
	}
	// --server and --token-file shadow the global flags for remote read access.
	cmd.Flags().StringVar(&server, "server", "", "HOST:PORT of any member's control port")
	cmd.Flags().StringVar(&file, "token-file", "", "the file that holds the token, or - for a line of standard input")
	cmd.Flags().StringVar(&text, "token", "", "the token itself; every user of this machine sees it on the command line")
	return cmd
}

// joinToken returns the join token from --token-file or --token.
func joinToken(text, file string, stdin io.Reader) (rpc.Token, error) {
	if file != "" {
		return readToken(file, stdin, cluster.TokenJoin)
	}
	token, err := rpc.ParseToken(text)
	if err == nil {
		err = token.WantKind(cluster.TokenJoin)
	}
	if err != nil {
		return rpc.Token{}, fmt.Errorf("--token: %w", err)
	}
	return token, nil
}
