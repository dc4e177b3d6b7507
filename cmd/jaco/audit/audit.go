// Package audit implements "jaco audit" and "jaco status events", which list, export and verify the audit log.
package audit

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"time"

	"github.com/natefinch/atomic"
	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/proof"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/approve"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/show"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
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

// Command returns the command "audit".
func Command(global *cli.Flags) *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "Review changes, and list and verify the audit log",
		Example: `  jaco audit --deployment shop --since 24h
  jaco audit review shop --sign
  jaco audit review shop --rollback --hold --sign
  jaco audit verify`,
		Args: cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return listAudit(cmd, global, &flags)
		},
	}
	addAuditFilters(cmd, &flags)
	cmd.Flags().IntVarP(&flags.limit, "limit", "n", 0, "list only the newest `count` entries (default: all)")
	cmd.Flags().StringVar(&flags.kind, "type", "", "filter by entry `type`")
	cmd.PersistentFlags().StringVarP(&flags.output, "output", "o", "table", "output `format`: table, wide, json or yaml")
	cmd.AddCommand(approve.Command(global, &flags.output, show.FollowRollouts), newAuditShow(global, &flags),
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

// EventsCommand returns the command "status events", which lists the audit log without its internal
// bookkeeping entries.
func EventsCommand(global *cli.Flags) *cobra.Command {
	var flags auditFlags
	cmd := &cobra.Command{
		Use:   "events",
		Short: "List recent events, such as rollouts, refusals and failures",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags.output = cmd.Flag("output").Value.String() // inherited from "jaco status"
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

var commitPattern = regexp.MustCompile(`^[0-9a-f]{7,40}$`)

func newAuditShow(global *cli.Flags, flags *auditFlags) *cobra.Command {
	return &cobra.Command{
		Use:     "show REVISION|NUMBER",
		Short:   "Show one audit entry, or all entries for a commit",
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		PreRunE: cli.ValidOutput(&flags.output),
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
				return cli.Usagef("invalid argument %q: must be an entry number or a commit hash of 7 to 40 digits", args[0])
			}
			return cli.WithClient(global, func(client *rpc.Client) error {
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
	if encoded, err := cli.EncodeOutput(out, output, records); encoded {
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
		fmt.Fprintf(out, "%s\n", terminal.Indent(r.Message))
	}
	return nil
}

func newAuditTrace(global *cli.Flags, flags *auditFlags) *cobra.Command {
	return &cobra.Command{
		Use:     "trace CONTAINER|REPLICA",
		Short:   "Trace a container to its commit, signers and trust policy",
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		PreRunE: cli.ValidOutput(&flags.output),
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WithClient(global, func(client *rpc.Client) error {
				report, err := client.Trace(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				if encoded, err := cli.EncodeOutput(cmd.OutOrStdout(), flags.output, report); encoded {
					return err
				}
				t := terminal.NewTable(cmd.OutOrStdout(), "FACT", "VALUE", "SOURCE")
				for _, fact := range report.Facts {
					source := terminal.Cell{Text: string(fact.Source), Colour: terminal.Yellow}
					if fact.Source == proof.FactSigned {
						source.Colour = terminal.Green
					}
					t.Add(terminal.TextCell(fact.Name), terminal.TextCell(fact.Value), source)
				}
				return t.Flush()
			})
		},
	}
}

func newAuditExport(global *cli.Flags) *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "export --output FILE",
		Short: "Export the audit log as a bundle that can be verified offline",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if file == "" {
				return cli.Usagef("--output is required")
			}
			return cli.WithClient(global, func(client *rpc.Client) error {
				var bundle bytes.Buffer
				if err := client.Export(cmd.Context(), &bundle); err != nil {
					return err
				}
				if err := atomic.WriteFile(file, &bundle); err != nil {
					return fmt.Errorf("write %s: %w", file, err)
				}
				return nil
			})
		},
	}
	// This flag shadows the parent's --output, which selects a format.
	cmd.Flags().StringVarP(&file, "output", "o", "", "`file` to write")
	return cmd
}
