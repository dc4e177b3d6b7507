package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/spool"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/signing"
)

// claimList holds the claims of a proof.BundleReport, which may not fit in memory.
type claimList = spool.List[proof.BundleClaim]

func newAuditVerify(global *cli.Flags, flags *auditFlags) *cobra.Command {
	var file, anchor, repo string
	var reanchors, environments []string
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Verify the audit log and the signatures of all accepted commits",
		Long: `Verify the hash chain of the audit log, the signature on its last entry, and the
signatures of every commit that was accepted since the anchor. Also verify and
list every accepted request tag, such as run/ and exec/.

With --bundle, no cluster, network or git is needed. The exit code is 4 if
verification fails. The command needs about as much space in the temporary
directory as the bundle has.`,
		Args:    cli.UsageArgs(cobra.NoArgs),
		PreRunE: cli.ValidOutput(&flags.output),
		RunE: func(cmd *cobra.Command, _ []string) error {
			options, err := verifyOptions(anchor)
			if err != nil {
				return err
			}
			options.Environments = environments
			for _, commit := range reanchors {
				named, err := verifyOptions(commit)
				if err != nil || named.Anchor == nil {
					return cli.Usagef("invalid --reanchor %q: must be a full commit hash", commit)
				}
				options.Reanchors = append(options.Reanchors, *named.Anchor)
			}
			claims, err := spool.NewList[proof.BundleClaim]()
			if err != nil {
				return err
			}
			defer func() { _ = claims.Close() }() // a temporary file
			report, err := verifyLog(cmd.Context(), global, file, options, claims)
			if err == nil && repo != "" {
				err = verifyClone(cmd.Context(), report, claims, repo)
			}
			if err != nil {
				return err
			}
			return showBundleReport(cmd.OutOrStdout(), report, claims, flags.output)
		},
	}
	cmd.Flags().StringVar(&file, "bundle", "", "verify the exported bundle in this `file` instead of the node's log")
	cmd.Flags().StringArrayVar(&reanchors, "reanchor", nil, "trust this manually reanchored `commit` (repeatable)")
	cmd.Flags().StringArrayVar(&environments, "environment", nil, "`name` of an environment that the cluster must have pinned, in order (repeatable)")
	cmd.Flags().StringVar(&repo, "repo", "", "compare the accepted commits with the git clone in this `directory`")
	cmd.Flags().StringVar(&anchor, "anchor", "", "trusted anchor `commit`; without it, a bundle is only checked for consistency")
	return cmd
}

// verifyOptions returns the options for verifying a bundle against anchor, which may be empty.
func verifyOptions(anchor string) (proof.BundleOptions, error) {
	options := proof.BundleOptions{}
	if anchor == "" {
		return options, nil
	}
	hash, err := signing.ParseHash(anchor)
	if err != nil {
		return options, cli.Usagef("invalid --anchor %q: must be a full commit hash", anchor)
	}
	options.Anchor = &hash
	return options, nil
}

// verifyLog verifies the bundle in file, or a node's log if file is "". It appends the result of
// each claim to claims.
func verifyLog(ctx context.Context, global *cli.Flags, file string, options proof.BundleOptions, claims *claimList) (report *proof.BundleReport, err error) {
	options.EachClaim = func(claim proof.BundleClaim) error { return errors.Join(ctx.Err(), claims.Append(claim)) }
	if options.CAHash, err = cli.ParseHash(global.CAHash); err != nil {
		return nil, err
	}
	if file != "" {
		report, err = verifyFile(ctx, file, options)
	} else {
		report, err = verifyNode(ctx, global, options)
	}
	if errors.Is(err, proof.ErrNewerFormat) {
		return nil, cli.WithHint(err, "Install the version of jaco that the cluster runs, and verify again.")
	}
	if _, failed := errors.AsType[*proof.VerificationError](err); failed {
		return nil, &cli.ExitCodeError{Code: cli.ExitVerification, Err: fmt.Errorf("verification failed: %w", err)}
	}
	return report, err
}

func verifyFile(ctx context.Context, file string, options proof.BundleOptions) (report *proof.BundleReport, err error) {
	bundle, err := os.Open(file)
	if err != nil {
		return nil, fmt.Errorf("open bundle: %w", err)
	}
	defer bundle.Close()
	return verifyStream(ctx, options, func(ctx context.Context, w io.Writer) error {
		defer context.AfterFunc(ctx, func() { bundle.Close() })() // ends a read from a pipe
		if _, err := io.Copy(w, bundle); err != nil {
			return fmt.Errorf("read bundle: %w", err)
		}
		return nil
	})
}

// verifyNode verifies a bundle while a node exports it.
//
// For the local node, options.Anchor defaults to the anchor commit in that node's trust store. A
// remote node's anchor is not used, because a node that supplies both the log and the anchor proves
// nothing.
func verifyNode(ctx context.Context, global *cli.Flags, options proof.BundleOptions) (report *proof.BundleReport, err error) {
	if global.IsLocal() { // --ca-hash then pins only the log's CA, because the socket has no certificate
		local := *global
		local.CAHash, global = "", &local
	}
	err = cli.WithClient(global, func(client *rpc.Client) (err error) {
		if options.Anchor == nil && global.IsLocal() {
			status, err := client.Status(ctx)
			if err != nil {
				return err
			}
			fromNode, err := verifyOptions(status.Sync.Anchor)
			if err != nil {
				return err
			}
			options.Anchor = fromNode.Anchor
		}
		report, err = verifyStream(ctx, options, client.Export)
		if errors.Is(err, proof.ErrNewerFormat) {
			_, _ = client.Position(ctx) // only for the warning that names both versions
		}
		return err
	})
	return report, err
}

// errExportFailed ends the reading of a bundle whose export failed. The export's own error might be
// mistaken for a truncated bundle.
var errExportFailed = errors.New("the export failed")

// verifyStream verifies the bundle that export writes.
func verifyStream(ctx context.Context, options proof.BundleOptions, export func(context.Context, io.Writer) error) (*proof.BundleReport, error) {
	exportCtx, cancel := context.WithCancel(ctx)
	reader, writer := io.Pipe()
	context.AfterFunc(exportCtx, func() { reader.Close() })
	var exporting sync.WaitGroup
	var exportErr error
	exporting.Go(func() {
		if exportErr = export(exportCtx, writer); exportErr != nil {
			writer.CloseWithError(errExportFailed)
		}
		writer.Close()
	})
	report, err := proof.VerifyBundle(reader, options)
	cancel()
	exporting.Wait()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, errExportFailed):
		return nil, exportErr
	}
	return report, err
}
