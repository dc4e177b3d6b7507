package stackexport

import (
	_ "embed" // for leave.sh
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jaco-sh/jaco/cluster/status"
)

const scriptFile = "leave.sh"

//go:embed leave.sh
var scriptTemplate string

// shellTable holds rows of quoted shell words.
type shellTable []string

func (t *shellTable) add(words ...string) {
	row := "\t\"$1\""
	for _, word := range words {
		row += " " + status.ShellQuote(word)
	}
	*t = append(*t, row+"\n")
}

// format returns a shell function that calls its argument once for each distinct row.
func (t *shellTable) format(function string) string {
	return function + "() {\n" + strings.Join(sortedSet(*t), "") + "\t:\n}\n"
}

// formatScript returns leave.sh with the facts of this export.
func formatScript(in *Input, projects []*project) string {
	var replicas, services, datasets, networks, files shellTable
	isInternal := map[string]bool{} // by the Docker name of a shared network
	for _, p := range projects {
		for _, s := range p.services {
			nodes := s.dataNodes()
			if len(nodes) > 0 {
				services.add(strings.Join(nodes, " "), p.name, s.Name, s.revision.hashes[s.Name])
			}
			for _, r := range liveReplicas(s.status) {
				if len(nodes) > 0 && !s.Job {
					replicas.add(r.Node, p.name, s.Name, r.SpecHash)
				}
			}
			for _, n := range s.networks() {
				if n.Engine != "" {
					isInternal[n.Engine] = isInternal[n.Engine] || n.Internal
				}
			}
		}
		for _, d := range p.data {
			for _, node := range d.nodes {
				datasets.add(node, d.marker, d.name, strconv.FormatBool(d.canPack()))
			}
		}
		for _, f := range p.owners {
			files.add(f.path, fmt.Sprintf("%d:%d", f.uid, f.gid), fmt.Sprintf("%o", f.mode))
		}
	}
	for _, n := range in.SharedNetworks {
		isInternal[n.Name] = n.Internal
	}
	for _, name := range slices.Sorted(maps.Keys(isInternal)) {
		networks.add(name, strconv.FormatBool(isInternal[name]))
	}
	var nodes []string
	for i := range in.Status.Nodes {
		nodes = append(nodes, in.Status.Nodes[i].Name)
	}
	facts := "nodes=" + status.ShellQuote(strings.Join(nodes, " ")) + "\nstopped=created-by-" + scriptFile + "-" + in.ID + "\n" +
		replicas.format("each_replica") + services.format("each_service") +
		datasets.format("each_dataset") + networks.format("each_network") + files.format("each_file")
	return strings.Replace(scriptTemplate, "# @FACTS@\n", facts, 1)
}
