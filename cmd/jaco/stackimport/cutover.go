package stackimport

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/cluster/status"
)

// cutover returns the commands that remove the old containers and networks, and keep all volumes. As with docker
// compose down, a service stops before its dependencies. All stacks stop together, which shortens the downtime.
func (f *fleet) cutover() (commands []string) {
	layers := map[int][]string{}
	var all, networks []string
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
		if f.Host != nil && f.Host.Networks[n.name].Driver != "" {
			networks = append(networks, n.name)
		}
	}
	for _, name := range networks { // the tasks of a stack may still be stopping
		name = status.ShellQuote(name)
		commands = append(commands, "while docker network inspect -f '{{.Labels}}' "+name+" 2>/dev/null | grep -qv sh.jaco.; do docker network rm "+name+" || sleep 1; done")
	}
	return commands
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
