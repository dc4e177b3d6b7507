package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
)

// maxFinishedActions is the number of finished actions that status prints for each deployment.
const maxFinishedActions = 5

// renderActions prints the pending and the last finished exec, restart and retry tags. If service is
// not empty, it omits the tags for other services.
func renderActions(out io.Writer, deployments []status.Deployment, service string) {
	prefix := "\n"
	for i := range deployments {
		finished := 0
		for _, a := range deployments[i].Actions {
			if service != "" && a.Service != "" && a.Service != service {
				continue
			}
			if a.State != status.TagPending {
				if finished++; finished > maxFinishedActions {
					continue
				}
			}
			text := fmt.Sprintf("%s by %s: %s", a.Tag, strings.Join(a.Signers, ", "), a.State)
			if a.Reason != "" {
				text += ": " + a.Reason
			}
			fmt.Fprintf(out, "%sTag      %s\n", prefix, text)
			prefix = ""
			for _, line := range [][2]string{{"Command", a.Command}, {"Approve", a.Approve}, {"Logs", a.Logs}} {
				if line[1] != "" {
					fmt.Fprintf(out, "  %-8s %s\n", line[0]+":", line[1])
				}
			}
		}
	}
}
