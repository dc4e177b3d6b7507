package show

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// Limits for the log lines that status shows with a failed release.
const (
	failedLogLines   = 8
	failedLogWidth   = 200 // characters
	failedLogTimeout = 3 * time.Second
)

// addFailedLogs inserts the last log lines of failed replicas into the problems of the selected deployments, and
// those of failed backups. It adds nothing to JSON and YAML output, or if the caller may not read logs.
func addFailedLogs(ctx context.Context, client *rpc.Client, st *status.Status, t cli.Target, output string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), failedLogTimeout) // --wait may have used up its time
	defer cancel()
	if t.Deployment == "" {
		defer addBackupLogs(ctx, client, st, output) // after the deployments, which matter more
	}
	for i := range st.Deployments {
		d := &st.Deployments[i]
		if d.FailedReplica == nil || t.Deployment != "" && t.Deployment != d.Name || output == "json" || output == "yaml" {
			continue
		}
		failed := d.FailedReplica
		log := []string{fmt.Sprintf("Last log lines (jaco status logs %s/%s --replica %s):", d.DisplayName(), failed.Service, failed.ID)}
		log = append(log, quoteLog(ctx, client, rpc.LogsRequest{Deployment: d.Name, Service: failed.Service}, failed.ID)...)
		if d.Problems = d.Explain(); len(log) > 1 && len(d.Problems) > 0 {
			last := &d.Problems[len(d.Problems)-1] // the failure comes after a problem with a later commit
			last.Details = append(last.Details, log...)
		}
	}
}

// addBackupLogs is like addFailedLogs, for the output of failed dump and verification commands. It extends the reason
// of each such backup, and adds a warning.
func addBackupLogs(ctx context.Context, client *rpc.Client, st *status.Status, output string) {
	ctx, cancel := context.WithTimeout(ctx, failedLogTimeout)
	defer cancel()
	for i := range st.Backups {
		b := &st.Backups[i]
		failed := b.State == status.BackupFailed || b.State == status.BackupUnproved
		if !failed || b.BeganAt == nil || b.Deployment == cluster.StateBackup || output == "json" || output == "yaml" {
			continue
		}
		name := cluster.DataName{Deployment: b.Deployment, Volume: b.Volume}
		if lines := quoteLog(ctx, client, rpc.LogsRequest{Deployment: b.Deployment, Since: *b.BeganAt}, name.LogName()); len(lines) > 0 {
			log := strings.Join(lines, "\n")
			b.Reason += "\nLast lines of its output:\n" + log
			st.Cluster.Warnings = append(st.Cluster.Warnings, "the failed command in the backup of "+st.Cluster.DisplayName(name.String())+" printed:\n"+log)
		}
	}
}

// quoteLog returns the last log lines of one replica, formatted for a reason.
func quoteLog(ctx context.Context, client *rpc.Client, request rpc.LogsRequest, replica string) (lines []string) {
	request.Tail = failedLogLines
	_ = client.Logs(ctx, request, func(line rpc.LogLine) error { // the lines are optional
		if line.Replica == replica && !line.Notice {
			lines = append(lines, fmt.Sprintf("  | %.*s", failedLogWidth, terminal.Sanitize(strings.ReplaceAll(string(line.Text), "\t", " "))))
		}
		return nil
	})
	return lines
}
