package stackimport

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// cutover returns the commands that remove the old containers and networks, and keep all volumes. As with docker
// compose down, a service stops before its dependencies. All stacks stop together, which shortens the downtime.
// The cleanup commands run once the new replicas are healthy.
func (f *fleet) cutover() (commands, cleanup []string) {
	layers := map[int][]string{}
	var all []string
	for _, d := range f.deployments {
		switch {
		case d.swarm != nil:
			commands = append(commands, command("docker stack rm", d.project))
		case len(d.containers) == 0:
			commands = append(commands, command("docker compose --project-name", d.project)+" down")
		default:
			for _, c := range d.containers {
				n := depth(d.model, c.Service, len(d.model.Services))
				layers[n], all = append(layers[n], c.Name), append(all, c.Name)
			}
		}
	}
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(layers))) {
		commands = append(commands, command("docker stop", layers[n]...))
	}
	if len(all) > 0 { // a restart policy would start a stopped container again with the engine
		commands = append(commands, command("docker rm", all...))
	}
	for _, n := range f.shared {
		if f.Host == nil || f.Host.Networks[n.name].ID == "" {
			continue
		}
		// JACO may create a network of the same name at once, so the old network is named by its ID.
		old := f.Host.Networks[n.name]
		remove := fmt.Sprintf("docker network rm %.12s", old.ID)
		if old.Driver == "overlay" { // the tasks of a stack may still be stopping
			remove = fmt.Sprintf("while docker network inspect %.12s >/dev/null 2>&1; do %s || sleep 1; done", old.ID, remove)
		}
		commands = append(commands, remove+" # "+n.name)
	}
	for _, d := range f.deployments {
		if d.swarm == nil && len(d.services()) > 0 {
			commands = append(commands, command("docker volume create", cluster.CutoverVolume(d.project)))
			cleanup = append(cleanup, command("docker volume rm", cluster.CutoverVolume(d.project)))
		}
	}
	return commands, cleanup
}

func command(program string, arguments ...string) string {
	words := []string{program}
	for _, argument := range slices.Sorted(slices.Values(arguments)) {
		words = append(words, status.ShellQuote(argument))
	}
	return strings.Join(words, " ")
}

// depth returns the length of the longest chain of dependencies below a service, up to a limit.
func depth(project *types.Project, service string, limit int) int {
	level, n := []string{service}, 0
	for ; n < limit; n++ {
		var next []string
		for _, name := range level {
			next = slices.AppendSeq(next, maps.Keys(project.Services[name].DependsOn))
		}
		if level = slices.Compact(slices.Sorted(slices.Values(next))); len(level) == 0 {
			break
		}
	}
	return n
}
