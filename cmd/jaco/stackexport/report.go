package stackexport

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
)

const reportWidth = 100

const stopSteps = `
To switch, copy this folder to every node, and run these commands in it as root
(docs/operate/leave.md):
  systemctl disable --now jacod  # on every node, before you continue
  sh leave.sh stop NODE          # on every node, with its name; services stop
`

// singleNodeStopSteps takes the node's name.
const singleNodeStopSteps = `
To switch, copy this folder to %[1]s, and run these commands in it as root
(docs/operate/leave.md):
  systemctl disable --now jacod
  sh leave.sh stop %[1]s    # the services stop here
`

const startSteps = `  systemctl disable --now jacod-edge && jacod edge cleanup
  sh leave.sh prepare        # where Compose will run
  docker compose up -d       # in each deployment's folder
`

const proxyStep = `Then start your proxy. If the import replaced it, you can start it in its old
folder, but it lacks the logins and allow lists that you added since.
`

const severalNodesAdvice = `
The data is on several nodes, and Compose does not connect machines. A folder starts only where its
data is. To bring the data together, run "sh leave.sh pack" on the other nodes after "stop". Copy
the subfolder "data" that it writes to the remaining machine, before you run "prepare" there.
`

const incompleteHeading = "INCOMPLETE: do not stop JACO. These deployments could not be exported:"

const unusedDataHeading = `Older data that the export does not use or pack. It may have the only copy of some writes, for
example from before a restore. Check it before you delete it or its node:`

// report builds the text of Result.Report.
type report struct{ strings.Builder }

func formatReport(projects []*project, skipped []string, failures []leftOut, unusedData []string, nodes []status.Node) string {
	var r report
	var routes, notes, problems []string
	for _, f := range failures {
		problems = append(problems, f.name+": "+f.err.Error())
	}
	r.writeList(incompleteHeading, problems)
	if len(projects) == 0 {
		return r.String()
	}
	isComplete := len(failures) == 0
	r.writeData(projects, isComplete)
	r.writeList(unusedDataHeading, unusedData)
	for _, p := range projects {
		for i := range p.base.Routes {
			routes = append(routes, describeRoute(p, &p.base.Routes[i]))
		}
		for _, note := range slices.Concat(describeServices(p), p.notes) {
			notes = append(notes, p.name+": "+note)
		}
	}
	notes = append(notes, skipped...)
	r.writeList("These routes need a proxy, with the same protection:", routes)
	r.writeList("Differences from JACO:", append(notes, describeNameConflicts(projects)...))
	if isComplete {
		r.writeSteps(nodes, len(routes) > 0)
	}
	return r.String()
}

func (r *report) writeSteps(nodes []status.Node, hasRoutes bool) {
	if len(nodes) == 1 {
		fmt.Fprintf(r, singleNodeStopSteps, status.ShellQuote(nodes[0].Name))
	} else {
		r.WriteString(stopSteps)
	}
	r.WriteString(startSteps)
	if hasRoutes {
		r.WriteString(proxyStep)
	}
}

// startSection writes an empty line, except at the start of the report.
func (r *report) startSection() {
	if r.Len() > 0 {
		r.WriteString("\n")
	}
}

func (r *report) writeData(projects []*project, isComplete bool) {
	r.startSection()
	table := tabwriter.NewWriter(r, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "FOLDER\tREVISION\tDATA ON\tVOLUME OR HOST PATH")
	var nodes, unpackable []string
	for _, p := range projects {
		if len(p.data) == 0 {
			fmt.Fprintf(table, "%s\t%.12s\t-\t-\n", p.name, p.base.commit)
		}
		for _, d := range p.data {
			for _, node := range d.nodes {
				fmt.Fprintf(table, "%s\t%.12s\t%s\t%s\n", p.name, p.base.commit, node, d.name)
			}
			nodes = append(nodes, d.nodes...)
			if len(d.nodes) > 1 {
				unpackable = append(unpackable, d.name+" has different data on each of its nodes")
			} else if !d.canPack() {
				unpackable = append(unpackable, d.name+" has a volume driver or options")
			}
		}
	}
	_ = table.Flush() // writes to memory
	if isComplete && len(sortedSet(nodes)) > 1 {
		r.WriteString(severalNodesAdvice)
		r.writeList("This data is not packed, so start its services on a node that has it:", unpackable)
	}
}

// writeList writes a heading and its wrapped items, unless there are none.
func (r *report) writeList(heading string, items []string) {
	if len(items) > 0 {
		r.startSection()
		r.WriteString(heading + "\n")
	}
	for _, item := range items {
		line := "  -"
		for word := range strings.FieldsSeq(item) {
			if len(line)+1+len(word) > reportWidth {
				r.WriteString(line + "\n")
				line = "   "
			}
			line += " " + word
		}
		r.WriteString(line + "\n")
	}
}

func describeRoute(p *project, route *desired.Route) string {
	options := route.Options
	if options == nil {
		options = &desired.RouteOptions{}
	}
	if options.RedirectTo != "" {
		return route.Key() + " redirects to " + options.RedirectTo
	}
	parts := []string{fmt.Sprintf("%s -> %s.%s:%d", route.Key(), route.Service, p.name, route.Port)}
	if route.Listen == 0 {
		parts = append(parts, "tls: "+route.TLS.String())
	}
	if route.StripPath {
		parts = append(parts, "strips the path")
	}
	switch auth := route.Auth; {
	case auth == nil:
	case auth.Basic != "":
		parts = append(parts, "login: basic, with the secret "+auth.Basic)
	case auth.Forward != nil:
		parts = append(parts, "login: forward")
	default:
		parts = append(parts, "login: oidc")
	}
	if len(route.Allow) > 0 {
		parts = append(parts, fmt.Sprint("allow: ", route.Allow))
	}
	if limit := options.RateLimit; limit.Requests > 0 {
		parts = append(parts, fmt.Sprintf("rate limit: %d per %s", limit.Requests, limit.Period))
	}
	return strings.Join(append(parts, fmt.Sprintf("see %s:%d", route.File, route.Line)), "; ")
}

// describeServices lists the kept revisions, jobs and backups of a project.
func describeServices(p *project) (notes []string) {
	for _, s := range p.services {
		if s.revision.commit != p.base.commit {
			notes = append(notes, fmt.Sprintf("%s is exported from revision %.12s, which it runs", s.Name, s.revision.commit))
		}
		switch run := "docker compose run --rm " + s.Name; {
		case len(s.Schedules) > 0 && !p.base.NoSchedules:
			notes = append(notes, fmt.Sprintf("job %s is no longer scheduled at %v; in cron, use: %s", s.Name, s.Schedules, run))
		case s.isManual():
			notes = append(notes, "job "+s.Name+" runs only with: "+run)
		}
	}
	for _, b := range p.backups {
		notes = append(notes, cmp.Or(b.HostPath, b.Volume)+" is no longer backed up")
	}
	return notes
}

// describeNameConflicts lists the names that JACO resolves within a deployment, but Docker across deployments.
func describeNameConflicts(projects []*project) (notes []string) {
	type name struct{ network, service string }
	owners, members := map[string][]string{}, map[name][]string{}
	attached := map[string][]string{} // the folders on each network
	for _, p := range projects {
		folder := path.Base(p.base.Path())
		for _, s := range p.services {
			if !slices.Contains(owners[s.Name], folder) { // links keep a folder's environments apart
				owners[s.Name] = append(owners[s.Name], folder)
			}
			for _, n := range s.networks() {
				if n.Engine != "" {
					members[name{n.Engine, s.Name}] = append(members[name{n.Engine, s.Name}], p.name)
					attached[n.Engine] = append(attached[n.Engine], folder)
				}
			}
		}
	}
	for n := range members {
		rivals := slices.DeleteFunc(slices.Clone(owners[n.service]), func(folder string) bool { return !slices.Contains(attached[n.network], folder) })
		if len(rivals) > 1 {
			notes = append(notes, fmt.Sprintf("%s have a service %s, so that name is ambiguous on the network %s; use a name such as %s.%s",
				strings.Join(rivals, ", "), n.service, n.network, n.service, members[n][0]))
		}
	}
	return sortedSet(notes)
}
