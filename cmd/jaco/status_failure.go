package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
)

// Limits for the log lines that status shows with a failed release.
const (
	failedLogLines   = 8
	failedLogWidth   = 200 // characters
	failedLogTimeout = 3 * time.Second
)

// addFailedLogs inserts the last log lines of failed replicas into the reasons of the selected deployments. It adds
// nothing to JSON and YAML output, or if the caller may not read logs.
func addFailedLogs(ctx context.Context, client *rpc.Client, st *status.Status, t target, output string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), failedLogTimeout) // --wait may have used up its time
	defer cancel()
	for i := range st.Deployments {
		d := &st.Deployments[i]
		if d.FailedReplica == nil || t.deployment != "" && t.deployment != d.Name || output == "json" || output == "yaml" {
			continue
		}
		failed := d.FailedReplica
		log := []string{fmt.Sprintf("Last log lines (jaco status logs %s/%s --replica %s):", d.DisplayName(), failed.Service, failed.ID)}
		_ = client.Logs(ctx, rpc.LogsRequest{Deployment: d.Name, Service: failed.Service, Tail: failedLogLines}, func(line rpc.LogLine) error {
			if line.Replica == failed.ID && !line.Notice {
				log = append(log, fmt.Sprintf("  | %.*s", failedLogWidth, sanitize(strings.ReplaceAll(string(line.Text), "\t", " "))))
			}
			return nil
		})
		if lines := strings.Split(d.Reason, "\n"); len(log) > 1 {
			running := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "Running now:") })
			d.Reason = strings.Join(slices.Insert(lines, max(running, 1), log...), "\n")
		}
	}
}
