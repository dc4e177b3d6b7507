package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/signing"
)

// auditFlags holds the flags of "jaco audit".
type auditFlags struct {
	since      string
	kind       string
	deployment string
	revision   string
	actor      string
	follow     bool
	output     string
}

func newAudit(global *globalFlags) *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "List and verify the audit log",
		Args:  usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return listAudit(cmd, global, &flags)
		},
	}
	addAuditFilters(cmd, &flags)
	cmd.Flags().StringVar(&flags.kind, "type", "", "filter by entry `type`")
	cmd.PersistentFlags().StringVarP(&flags.output, "output", "o", "table", "output `format`: table, wide, json or yaml")
	cmd.AddCommand(newAuditShow(global, &flags), newAuditTrace(global, &flags), newAuditVerify(global, &flags), newAuditExport(global))
	return cmd
}

func addAuditFilters(cmd *cobra.Command, flags *auditFlags) {
	cmd.Flags().StringVar(&flags.since, "since", "", "start at this `time` (RFC 3339, or relative like 2h)")
	cmd.Flags().StringVar(&flags.deployment, "deployment", "", "filter by deployment `name`")
	cmd.Flags().StringVar(&flags.revision, "revision", "", "filter by commit `hash` or prefix")
	cmd.Flags().StringVar(&flags.actor, "actor", "", "filter by `actor`")
	cmd.Flags().BoolVarP(&flags.follow, "follow", "f", false, "follow new entries")
}

// newEvents returns the command "status events", which lists the audit log without its internal
// bookkeeping entries.
func newEvents(global *globalFlags, status *statusFlags) *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use:   "events",
		Short: "List recent events, such as rollouts, refusals and failures",
		Args:  usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.output = status.output
			return listAudit(cmd, global, &flags, cluster.KindPutObjects, cluster.KindApplyPlan, cluster.KindPutSealed,
				cluster.KindWriteCertificates, cluster.KindLockCertificates)
		},
	}
	addAuditFilters(cmd, &flags)
	return cmd
}

func listAudit(cmd *cobra.Command, global *globalFlags, flags *auditFlags, hide ...cluster.CommandKind) error {
	if err := checkOutput(flags.output); err != nil {
		return err
	}
	since, err := parseSince(flags.since, time.Now())
	if err != nil {
		return err
	}
	request := rpc.AuditRequest{
		Since: since, Type: flags.kind, Deployment: flags.deployment,
		Revision: flags.revision, Actor: flags.actor, Follow: flags.follow,
	}
	out := cmd.OutOrStdout()
	return withDeployment(cmd.Context(), global, &request.Deployment, func(client *rpc.Client) error {
		var records []cluster.AuditRecord
		err := client.Audit(cmd.Context(), request, func(r cluster.AuditRecord) error {
			for _, kind := range hide {
				if r.Type == string(kind) {
					return nil
				}
			}
			if flags.follow {
				return printRecords(out, []cluster.AuditRecord{r}, flags.output, false)
			}
			records = append(records, r)
			return nil
		})
		if err != nil || flags.follow {
			return err
		}
		return printRecords(out, records, flags.output, true)
	})
}

func printRecords(out io.Writer, records []cluster.AuditRecord, output string, header bool) error {
	if records == nil {
		records = []cluster.AuditRecord{}
	}
	if encoded, err := encodeOutput(out, output, records); encoded {
		return err
	}
	t := newTable(out, "NUMBER", "TIME", "TYPE", "ACTOR", "DEPLOYMENT", "REVISION", "MESSAGE")
	if !header {
		t.rows = nil
	}
	for _, r := range records {
		message := r.Message
		if r.Outcome != "" {
			message += " (refused: " + r.Outcome + ")"
		}
		last := reasonCell(message, output == "wide")
		t.add(textCell(strconv.FormatUint(r.Number, 10)), textCell(r.Time.Local().Format("2006-01-02 15:04:05")), textCell(r.Type),
			textCell(r.Actor), textCell(r.Deployment), textCell(revisionText(r.Revision, output == "wide")), last)
	}
	return t.flush()
}

// parseSince parses --since, which is an RFC 3339 time or a duration before now. It returns the
// zero time for "".
func parseSince(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if ago, err := time.ParseDuration(s); err == nil {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, s)
	if err != nil {
		return time.Time{}, usagef("invalid --since %q: must be a time like 2026-11-23T15:04:05Z or a duration like 2h", s)
	}
	return at, nil
}

var commitPattern = regexp.MustCompile(`^[0-9a-f]{7,40}$`)

func newAuditShow(global *globalFlags, flags *auditFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "show REVISION|NUMBER",
		Short: "Show one audit entry, or all entries for a commit",
		Args:  usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkOutput(flags.output); err != nil {
				return err
			}
			var request rpc.AuditRequest
			// A commit hash has at least 7 digits, so a shorter number is an entry number.
			if number, err := strconv.ParseUint(args[0], 10, 64); err == nil && number > 0 && len(args[0]) < 7 {
				request.Number = number
			} else if commitPattern.MatchString(args[0]) {
				request.Revision = args[0]
			} else {
				return usagef("invalid argument %q: must be an entry number or a commit hash of 7 to 40 digits", args[0])
			}
			return withClient(global, func(client *rpc.Client) error {
				records := []cluster.AuditRecord{}
				err := client.Audit(cmd.Context(), request, func(r cluster.AuditRecord) error {
					records = append(records, r)
					return nil
				})
				if err != nil {
					return err
				}
				if len(records) == 0 {
					return fmt.Errorf("no audit entries match %s", args[0])
				}
				return showRecords(cmd.OutOrStdout(), records, flags.output)
			})
		},
	}
}

func showRecords(out io.Writer, records []cluster.AuditRecord, output string) error {
	if encoded, err := encodeOutput(out, output, records); encoded {
		return err
	}
	for i, r := range records {
		if i > 0 {
			fmt.Fprintln(out)
		}
		fmt.Fprintf(out, "entry %d  %s  %s\n", r.Number, r.Type, r.Time.UTC().Format(time.RFC3339))
		for _, field := range [][2]string{
			{"actor", r.Actor}, {"node", r.Node}, {"deployment", r.Deployment}, {"service", r.Service},
			{"revision", r.Revision}, {"raft index", strconv.FormatUint(r.Index, 10)}, {"refused", r.Outcome},
		} {
			if field[1] != "" {
				fmt.Fprintf(out, "  %-11s %s\n", field[0], field[1])
			}
		}
		fmt.Fprintf(out, "%s\n", indent(r.Message))
	}
	return nil
}

func newAuditTrace(global *globalFlags, flags *auditFlags) *cobra.Command {
	return &cobra.Command{
		Use:   "trace CONTAINER|REPLICA",
		Short: "Trace a container to its commit, signers and trust policy",
		Args:  usageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkOutput(flags.output); err != nil {
				return err
			}
			return withClient(global, func(client *rpc.Client) error {
				report, err := client.Trace(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if encoded, err := encodeOutput(cmd.OutOrStdout(), flags.output, report); encoded {
					return err
				}
				t := newTable(cmd.OutOrStdout(), "FACT", "VALUE", "SOURCE")
				for _, fact := range report.Facts {
					source := cell{string(fact.Source), yellow}
					if fact.Source == cluster.FactSigned {
						source.colour = green
					}
					t.add(textCell(fact.Name), textCell(fact.Value), source)
				}
				return t.flush()
			})
		},
	}
}

func newAuditExport(global *globalFlags) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "export --output FILE",
		Short: "Export the audit log as a bundle that can be verified offline",
		Args:  usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return usagef("--output is required")
			}
			return withClient(global, func(client *rpc.Client) error {
				return writeFileAtomically(file, func(w io.Writer) error { return client.Export(cmd.Context(), w) })
			})
		},
	}
	// This flag shadows the parent's --output, which selects a format.
	cmd.Flags().StringVarP(&file, "output", "o", "", "`file` to write")
	return cmd
}

// writeFileAtomically creates or replaces a file atomically.
func writeFileAtomically(path string, write func(io.Writer) error) error {
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	defer os.Remove(file.Name())
	if err := errors.Join(write(file), file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if err := os.Rename(file.Name(), path); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

func newAuditVerify(global *globalFlags, flags *auditFlags) *cobra.Command {
	var file, anchor, repo string
	var reanchors, environments []string
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Verify the audit log and the signatures of all accepted commits",
		Long: `Verify the hash chain of the audit log, the signature on its last entry, and the
signatures of every commit that was accepted since the anchor.

With --bundle, no cluster, network or git is needed. The exit code is 4 if
verification fails.`,
		Args: usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(flags.output); err != nil {
				return err
			}
			options, err := verifyOptions(anchor)
			if err != nil {
				return err
			}
			options.Environments = environments
			for _, commit := range reanchors {
				named, err := verifyOptions(commit)
				if err != nil || named.Anchor == nil {
					return usagef("invalid --reanchor %q: must be a full commit hash", commit)
				}
				options.Reanchors = append(options.Reanchors, *named.Anchor)
			}
			bundle, err := openBundle(cmd, global, file, &options)
			if err != nil {
				return err
			}
			defer bundle.Close()
			report, err := cluster.VerifyBundle(bundle, options)
			if _, failed := errors.AsType[*cluster.VerificationError](err); failed {
				return &exitCodeError{exitVerification, fmt.Errorf("verification failed: %w", err)}
			}
			if err != nil {
				return err
			}
			if repo != "" {
				if err := verifyClone(cmd.Context(), report, repo); err != nil {
					return err
				}
			}
			return showBundleReport(cmd.OutOrStdout(), report, flags.output)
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
func verifyOptions(anchor string) (cluster.BundleOptions, error) {
	options := cluster.BundleOptions{Digest: cluster.ContentDigest}
	if anchor == "" {
		return options, nil
	}
	hash, err := signing.ParseHash(anchor)
	if err != nil {
		return options, usagef("invalid --anchor %q: must be a full commit hash", anchor)
	}
	options.Anchor = &hash
	return options, nil
}

// openBundle opens an exported audit log (a bundle). If the parameter file is "", it exports a
// bundle from a node instead.
//
// For the local node, options.Anchor defaults to the anchor commit in that node's trust store. A
// remote node's anchor is not used, because a node that supplies both the log and the anchor proves
// nothing.
func openBundle(cmd *cobra.Command, global *globalFlags, file string, options *cluster.BundleOptions) (io.ReadCloser, error) {
	if file != "" {
		var err error
		if options.CAHash, err = parseHash(global.caHash); err != nil {
			return nil, err
		}
		bundle, err := os.Open(file)
		if err != nil {
			return nil, fmt.Errorf("open bundle: %w", err)
		}
		return bundle, nil
	}
	var buffer bytes.Buffer
	err := withClient(global, func(client *rpc.Client) error {
		if options.Anchor == nil && global.isLocal() {
			status, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			fromNode, err := verifyOptions(status.Sync.Anchor)
			if err != nil {
				return err
			}
			options.Anchor = fromNode.Anchor
		}
		return client.Export(cmd.Context(), &buffer)
	})
	return io.NopCloser(&buffer), err
}

func showBundleReport(out io.Writer, report *cluster.BundleReport, output string) error {
	if encoded, err := encodeOutput(out, output, report); encoded {
		return err
	}
	verdict := "verified"
	if !report.RootChecked {
		verdict = "consistent, but the anchor was not checked (use --anchor)"
	}
	fmt.Fprintf(out, "%s: %d entries, %d claims, %d objects, up to raft index %d\n", verdict, report.Entries, len(report.Claims), report.Objects, report.Index)
	fmt.Fprintf(out, "cluster %s, anchor %s, accepted %s\n", report.Cluster, report.Anchor.Short(), report.Accepted.Short())
	if len(report.Environments) > 0 {
		fmt.Fprintf(out, "environments %s\n", strings.Join(report.Environments, ", "))
	}
	for _, s := range report.Signatures {
		fmt.Fprintf(out, "last entry signed by node %s (key %s)\n", s.Node, s.Key)
	}
	for _, w := range report.Warnings {
		fmt.Fprintf(out, "warning: %s\n", w)
	}
	t := newTable(out, "CLAIM", "RAFT INDEX", "COMMIT", "COMMITS", "SIGNED BY")
	for _, c := range report.Claims {
		signed := textCell(strings.Join(c.Signers, ", "))
		if len(c.Reapproved) > 0 {
			signed = textCell(strings.TrimSpace(strings.Join(c.Signers, ", ") + " (reapproved: " + strings.Join(c.Reapproved, ", ") + ")"))
		}
		if c.Refused != "" {
			signed = cell{"refused: " + c.Refused, red}
		}
		t.add(textCell(strconv.FormatUint(c.Number, 10)), textCell(strconv.FormatUint(c.Index, 10)), textCell(c.Commit.Short()),
			textCell(strconv.Itoa(c.Commits)), signed)
	}
	if err := t.flush(); err != nil {
		return err
	}
	for _, c := range report.Claims {
		for _, p := range c.Promotions {
			fmt.Fprintf(out, "claim %d promoted %s to %s: %s\n", c.Number, sanitize(p.Unit), p.Revision.Short(), sanitize(strings.Join(p.Describe(), "; ")))
		}
	}
	return nil
}
