package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
)

// cutoverFile is the script that import writes into the clone. It is not meant to be committed.
const cutoverFile = "cutover.sh"

const cutoverHeader = `#!/bin/sh
# Removes the old containers, so that JACO starts the imported deployments. All volumes are kept.
cd "$(dirname "$0")" || exit

# A container that was created after the import may have other settings, and other unnamed volumes.
unchanged() {
  ids=$(docker ps --all --quiet --filter "label=com.docker.compose.project=$1") || exit
  for id in $ids; do
    case "$2" in *"$id"*) continue ;; esac
    echo "Project $1 has changed since the import, so nothing was stopped. Remove the imported folders from deployments/, and import again." >&2
    exit 1
  done
}
`

// cutoverScript returns a script that runs the cutover once nothing else keeps the deployments from starting.
// It continues after a failed command, so that a second run can finish an interrupted one.
func cutoverScript(global *globalFlags, result *stackimport.Result) string {
	jaco := "jaco"
	if global.changed("socket") {
		jaco += " --socket " + status.ShellQuote(global.socket)
	}
	var deployments []string
	for _, s := range result.Stacks {
		if len(s.Problems) == 0 && !s.Replaced && s.Running {
			deployments = append(deployments, s.Deployment)
		}
	}
	lines := []string{
		cutoverHeader,
		"until " + jaco + " status plan --exit-code >/dev/null; do",
		`  echo "Waiting until the cluster has accepted the files in this folder; see jaco status plan" >&2`, "  sleep 2", "done",
	}
	if len(deployments) > 0 {
		lines = append(lines, "until "+jaco+" bootstrap import --check "+strings.Join(deployments, ",")+"; do sleep 2; done")
	}
	for _, project := range slices.Sorted(maps.Keys(result.Containers)) {
		lines = append(lines, fmt.Sprintf("unchanged %s '%s'", status.ShellQuote(project), strings.Join(result.Containers[project], " ")))
	}
	lines = append(lines, result.Cutover...)
	for _, name := range deployments { // other deployments may be unhealthy
		lines = append(lines, jaco+" status "+status.ShellQuote(name)+" --wait || exit")
	}
	return strings.Join(append(lines, result.Cleanup...), "\n") + "\n"
}

// checkCutover returns an error unless the named deployments wait only for the cutover, or run already.
func checkCutover(ctx context.Context, client *rpc.Client, names []string) error {
	st, err := client.Status(ctx)
	if err != nil {
		return err
	}
	for _, name := range names {
		i := slices.IndexFunc(st.Deployments, func(d status.Deployment) bool { return d.Name == name || d.Folder == name })
		if i < 0 {
			return fmt.Errorf("the cluster has no deployment %s yet", name)
		}
		if obstacle := cutoverObstacle(&st.Deployments[i]); obstacle != "" {
			return fmt.Errorf("deployment %s is not ready for the cutover: %s", name, obstacle)
		}
	}
	return nil
}

// cutoverObstacle returns what else keeps a deployment from starting, or "". A service whose dependencies have not
// started has no replicas yet, so its image and secrets are not checked.
func cutoverObstacle(d *status.Deployment) string {
	for i := range d.Services {
		s := &d.Services[i]
		depends := strings.HasPrefix(s.Reason, "waiting for dependency") || strings.HasPrefix(s.Reason, "waiting for service")
		if len(s.Replicas) == 0 && s.Desired > 0 && !depends {
			return fmt.Sprintf("service %s: %s", s.Name, cmp.Or(s.Reason, "it has no replica yet"))
		}
		for j := range s.Replicas {
			if r := &s.Replicas[j]; !r.Phase.Live() && r.Phase != cluster.Complete && !strings.Contains(r.Reason, cluster.WaitsForCutover) {
				return fmt.Sprintf("service %s: %s", s.Name, cmp.Or(r.Reason, string(r.Phase)))
			}
		}
	}
	return ""
}
