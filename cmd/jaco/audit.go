package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
)

// auditFlags holds the flags of "jaco audit".
type auditFlags struct {
	since      string
	kind       string
	deployment string
	revision   string
	actor      string
	before     uint64
	limit      int
	follow     bool
	all        bool
	output     string
}

func newAudit(global *globalFlags) *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Review changes, and list and verify the audit log",
		Args:  usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return listAudit(cmd, global, &flags)
		},
	}
	addAuditFilters(cmd, &flags)
	cmd.Flags().IntVarP(&flags.limit, "limit", "n", 0, "list only the newest `count` entries (default: all)")
	cmd.Flags().StringVar(&flags.kind, "type", "", "filter by entry `type`")
	cmd.PersistentFlags().StringVarP(&flags.output, "output", "o", "table", "output `format`: table, wide, json or yaml")
	cmd.AddCommand(newAuditReview(global, &flags), newAuditShow(global, &flags),
		newAuditTrace(global, &flags), newAuditVerify(global, &flags), newAuditExport(global))
	return cmd
}

func addAuditFilters(cmd *cobra.Command, flags *auditFlags) {
	cmd.Flags().StringVar(&flags.since, "since", "", "start at this `time` (RFC 3339, or relative like 2h)")
	cmd.Flags().StringVar(&flags.deployment, "deployment", "", "filter by deployment `name`")
	cmd.Flags().StringVar(&flags.revision, "revision", "", "filter by commit `hash` or prefix")
	cmd.Flags().StringVar(&flags.actor, "actor", "", "filter by `actor`")
	cmd.Flags().Uint64Var(&flags.before, "before", 0, "list only the entries before this entry `number`")
	cmd.Flags().BoolVarP(&flags.follow, "follow", "f", false, "follow new entries")
	cmd.Flags().BoolVarP(&flags.all, "all", "a", false, "include the cluster's routine entries in the table")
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
			if flags.since == "" && !cmd.Flags().Changed("limit") {
				flags.limit = recentEvents
			}
			return listAudit(cmd, global, &flags, cluster.KindPutObjects, cluster.KindApplyPlan, cluster.KindPutSealed,
				cluster.KindWriteCertificates, cluster.KindLockCertificates)
		},
	}
	addAuditFilters(cmd, &flags)
	cmd.Flags().IntVarP(&flags.limit, "limit", "n", 0,
		fmt.Sprintf("list only the newest `count` entries, or all for 0 (default: %d, or all with --since)", recentEvents))
	return cmd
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
		Use:     "show REVISION|NUMBER",
		Short:   "Show one audit entry, or all entries for a commit",
		Args:    usageArgs(cobra.ExactArgs(1)),
		PreRunE: validOutput(&flags.output),
		RunE: func(cmd *cobra.Command, args []string) error {
			// A commit hash has at least 7 digits. An argument that could be either is tried as a
			// commit first.
			var requests []rpc.AuditRequest
			if commitPattern.MatchString(args[0]) {
				requests = append(requests, rpc.AuditRequest{Revision: args[0]})
			}
			if number, err := strconv.ParseUint(args[0], 10, 64); err == nil && number > 0 {
				requests = append(requests, rpc.AuditRequest{Number: number})
			}
			if len(requests) == 0 {
				return usagef("invalid argument %q: must be an entry number or a commit hash of 7 to 40 digits", args[0])
			}
			return withClient(global, func(client *rpc.Client) error {
				records := []cluster.AuditRecord{}
				for ; len(requests) > 0 && len(records) == 0; requests = requests[1:] {
					err := client.Audit(cmd.Context(), requests[0], func(r cluster.AuditRecord) error {
						records = append(records, r)
						return nil
					})
					if err != nil {
						return err
					}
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
		Use:     "trace CONTAINER|REPLICA",
		Short:   "Trace a container to its commit, signers and trust policy",
		Args:    usageArgs(cobra.ExactArgs(1)),
		PreRunE: validOutput(&flags.output),
		RunE: func(cmd *cobra.Command, args []string) error {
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
					if fact.Source == proof.FactSigned {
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
