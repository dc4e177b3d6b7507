package show

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
)

func newLogs(global *cli.Flags, status *statusFlags) *cobra.Command {
	var request rpc.LogsRequest
	var since string
	var printer logPrinter
	cmd := &cobra.Command{
		Use:               "logs DEPLOYMENT[/SERVICE]",
		ValidArgsFunction: cli.CompleteDeployment(global, cli.Services),
		Short:             "Show the container logs of a deployment or service",
		Long: `Show the logs of all replicas of a deployment or service in time order,
including the saved logs of containers that were removed in the last 24 hours.

A container's stderr goes to stderr. With -o json, each line is an object with
time, service, slot, replica, stream and text. If a line is not valid UTF-8, raw
has its bytes in base64. Docker's default log driver replaces such bytes, so use
the driver "local" to keep them.`,
		Example: "  jaco status logs shop -f\n  jaco status logs shop/web --slot 1 --merge-streams --no-prefix | jq .",
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		PreRunE: cli.ValidOutput(&status.output),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if request.Deployment, request.Service, err = cli.SplitTarget(args[0]); err != nil {
				return err
			}
			if request.Since, err = cli.ParseSince(since, time.Now()); err != nil {
				return err
			}
			if _, err := request.Matcher(); err != nil {
				return cli.Usagef("--grep: %v", err)
			}
			if cmd.Flags().Changed("slot") && printer.slot < 1 {
				return cli.Usagef("--slot: must be 1 or more, as in the prefix web.1")
			}
			printer.stdout, printer.stderr, printer.output = cmd.OutOrStdout(), cmd.ErrOrStderr(), status.output
			return cli.WithDeployment(cmd.Context(), global, &request.Deployment, func(client *rpc.Client) error {
				return client.Logs(cmd.Context(), request, printer.printLine)
			})
		},
	}
	cmd.Flags().BoolVarP(&request.Follow, "follow", "f", false, "follow new lines")
	cmd.Flags().StringVar(&since, "since", "", "start at this `time` (RFC 3339, or relative like 10m)")
	cmd.Flags().IntVar(&request.Tail, "tail", -1, "show the last `N` matching lines of each replica, or all for -1")
	cmd.Flags().StringVar(&request.Grep, "grep", "", "filter by `regex` (RE2); start it with (?i) to ignore case")
	cmd.Flags().IntVar(&printer.slot, "slot", 0, "show only the replicas in slot `N`")
	cmd.Flags().StringVar(&printer.replica, "replica", "", "show only the replica with this `ID`")
	cmd.Flags().BoolVar(&printer.merge, "merge-streams", false, "write the containers' stderr to stdout too")
	cmd.Flags().BoolVar(&printer.noPrefix, "no-prefix", false, "print only the text of each line")
	return cmd
}

// jsonLine is a log line in JSON or YAML output. Each is printed on its own line.
type jsonLine struct {
	Time    time.Time `json:"time"`
	Service string    `json:"service"`
	Slot    int       `json:"slot"`
	Replica string    `json:"replica"`
	Stream  string    `json:"stream"` // "stdout" or "stderr"
	Text    string    `json:"text"`
	// Raw holds the line in base64 if the line is not valid UTF-8, which Text cannot represent.
	Raw []byte `json:"raw,omitempty"`
}

// logPrinter prints log lines.
type logPrinter struct {
	stdout, stderr io.Writer
	output         string // output format
	slot           int    // the only slot to print; 0 means all
	replica        string // the only replica to print; "" means all
	merge          bool   // write both of a container's streams to stdout
	noPrefix       bool
	replicas       map[string][]string // the replicas whose lines were printed, by prefix
}

// printLine prints a log line. In text formats, a container's stderr is written to stderr unless
// the streams are merged. In JSON and YAML, both streams are written to stdout. Notices about
// missing logs always go to stderr.
func (p *logPrinter) printLine(line rpc.LogLine) (err error) {
	out := p.stdout
	if line.Stderr && !p.merge {
		out = p.stderr
	}
	switch {
	case line.Notice && line.Slot == 0:
		_, err = fmt.Fprintf(p.stderr, "jaco: %s: %s\n", line.Service, line.Text)
	case p.slot != 0 && line.Slot != p.slot, p.replica != "" && line.Replica != p.replica:
	case line.Notice:
		_, err = fmt.Fprintf(p.stderr, "jaco: %s.%d: %s\n", line.Service, line.Slot, line.Text)
	case p.output == "json" || p.output == "yaml":
		err = p.printJSON(&line)
	case p.noPrefix:
		_, err = fmt.Fprintf(out, "%s\n", line.Text)
	case p.output == "wide":
		_, err = fmt.Fprintf(out, "%s  %s.%d  %s  %s\n", line.Time.Local().Format("2006-01-02 15:04:05.000"), line.Service, line.Slot, line.Replica, line.Text)
	default:
		prefix := fmt.Sprintf("%s.%d", line.Service, line.Slot)
		p.announceReplica(prefix, line.Replica)
		_, err = fmt.Fprintf(out, "%s  %s\n", prefix, line.Text)
	}
	return err
}

// announceReplica prints a notice before the first line of a replica whose prefix another replica has used.
func (p *logPrinter) announceReplica(prefix, replica string) {
	earlier := p.replicas[prefix]
	if slices.Contains(earlier, replica) {
		return
	}
	if len(earlier) > 0 {
		fmt.Fprintf(p.stderr, "jaco: %s: replica %s replaces %s here\n", prefix, replica, earlier[len(earlier)-1])
	}
	if p.replicas == nil {
		p.replicas = map[string][]string{}
	}
	p.replicas[prefix] = append(earlier, replica)
}

// printJSON prints a log line as one line of JSON, which is also a YAML document.
func (p *logPrinter) printJSON(line *rpc.LogLine) error {
	object := jsonLine{Time: line.Time, Service: line.Service, Slot: line.Slot, Replica: line.Replica, Stream: "stdout", Text: string(line.Text)}
	if line.Stderr {
		object.Stream = "stderr"
	}
	if !utf8.Valid(line.Text) {
		object.Text, object.Raw = string(bytes.ToValidUTF8(line.Text, []byte("\uFFFD"))), line.Text
	}
	data, err := json.Marshal(object)
	if err != nil {
		return fmt.Errorf("encode output: %w", err)
	}
	if p.output == "yaml" {
		data = append([]byte("--- "), data...)
	}
	_, err = fmt.Fprintf(p.stdout, "%s\n", data)
	return err
}
