package adopt

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/stackimport"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// summaryItems limits each list of the summary, so that the summary fits on one screen.
const summaryItems = 4

// importReport is the output of an import: first the details, then a summary of one screen.
type importReport struct {
	*stackimport.Result
	clone  string
	script string // the name of the cutover's script
	// hasEditedTrust is set if trust.yaml had uncommitted changes, such as the grants of an earlier import.
	hasEditedTrust bool
	// plan is nil if no deployment was written.
	plan *dryrun.Plan
}

// summaryList is a section of the summary. A long one is also printed in full among the details.
type summaryList struct {
	title  string
	marker string // precedes each item
	items  []string
}

func (r *importReport) print(out io.Writer) error {
	if err := errors.Join(r.printStacks(out), r.printGrants(out)); err != nil {
		return err
	}
	printList(out, "Shared networks added to cluster.yaml:", r.Networks)
	r.printPlanProblems(out)
	private := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Files)), func(name string) bool { return !r.Files[name].Private })
	printList(out, "These files are not encrypted and were not in git. Check them for secrets before you commit:", private)
	printList(out, "Before the cutover:", r.Todo)
	lists := []summaryList{r.leftOut(), r.losses(), r.withoutBackup()}
	for _, list := range lists {
		if len(list.items) > summaryItems {
			list.print(out, len(list.items))
		}
	}
	fmt.Fprintln(out, "\n"+r.headline())
	for _, list := range lists {
		list.print(out, summaryItems)
	}
	if r.plan != nil {
		printList(out, "Review the files in "+terminal.Sanitize(r.clone)+", and run these commands there:", r.nextCommands())
	}
	return nil
}

func (l *summaryList) print(out io.Writer, limit int) {
	if len(l.items) == 0 {
		return
	}
	fmt.Fprintln(out, "\n"+l.title)
	for _, item := range l.items[:min(len(l.items), limit)] {
		terminal.Println(out, l.marker+item, "    ")
	}
	if more := len(l.items) - limit; more > 0 {
		fmt.Fprintf(out, "  and %d more, listed above\n", more)
	}
}

func printList(out io.Writer, title string, lines []string) {
	list := summaryList{title: title, marker: "  ", items: lines}
	list.print(out, len(lines))
}

func (r *importReport) printStacks(out io.Writer) error {
	t := terminal.NewTable(out, "DEPLOYMENT", "RESULT", "SOURCE")
	for _, s := range r.Stacks {
		result := terminal.TextCell("imported")
		switch {
		case len(s.Problems) > 0:
			result = terminal.Cell{Text: "left out", Colour: terminal.Red}
		case r.losesDomain(s.Deployment):
			result = terminal.Cell{Text: "loses a domain", Colour: terminal.Red}
		case s.Replaced:
			result = terminal.TextCell("replaced by routes")
		}
		t.Add(terminal.TextCell(s.Deployment), result, terminal.TextCell(s.Source))
	}
	return t.Flush()
}

func (r *importReport) losesDomain(deployment string) bool {
	return slices.ContainsFunc(r.Losses, func(l stackimport.Loss) bool { return l.Deployment == deployment && l.Domain != "" })
}

func (r *importReport) printGrants(out io.Writer) error {
	if len(r.Grants) == 0 {
		return nil
	}
	fmt.Fprintln(out, "\nPrivileges added to trust.yaml (review them before you sign):")
	t := terminal.NewTable(out, "DEPLOYMENT", "EFFECT", "PRIVILEGE")
	for _, g := range r.Grants {
		t.Add(terminal.TextCell(g.Deployment), terminal.TextCell(g.Effect()), terminal.TextCell(g.Privilege))
	}
	return t.Flush()
}

func (r *importReport) printPlanProblems(out io.Writer) {
	if r.plan == nil {
		return
	}
	warnings := summaryList{title: "Warnings of the plan (jaco status plan prints all of it):", marker: "! ", items: r.plan.Warnings}
	warnings.print(out, len(warnings.items))
	var refusals []string
	for _, refusal := range r.plan.Refused {
		refusals = append(refusals, cli.EnvironmentPrefix(refusal.Environment)+refusal.String())
	}
	printList(out, "Refused:", refusals)
}

func (r *importReport) countLeftOut() (n int) {
	for _, s := range r.Stacks {
		if len(s.Problems) > 0 {
			n++
		}
	}
	return n
}

func (r *importReport) headline() string {
	text := fmt.Sprintf("Imported %d of %d %s.", len(r.Stacks)-r.countLeftOut(), len(r.Stacks), cluster.OneOrMany(len(r.Stacks), "stack", "stacks"))
	if r.plan != nil {
		text += " The old containers serve until you run " + r.script + "."
	}
	return text
}

func (r *importReport) leftOut() summaryList {
	list := summaryList{title: "Left out:", marker: "  "}
	for _, s := range r.Stacks {
		for _, problem := range s.Problems {
			list.items = append(list.items, s.Deployment+": "+problem)
		}
	}
	return list
}

// losses lists the lost domains first.
func (r *importReport) losses() summaryList {
	var domains, others []string
	for _, loss := range r.Losses {
		line := strings.TrimPrefix(loss.Deployment+": ", ": ") + loss.Text
		switch {
		case slices.Contains(domains, line), slices.Contains(others, line):
		case loss.Domain != "":
			domains = append(domains, line)
		default:
			others = append(others, line)
		}
	}
	return summaryList{title: "Stops working with the cutover:", marker: "! ", items: append(domains, others...)}
}

func (r *importReport) withoutBackup() summaryList {
	list := summaryList{title: "Has no backup until you add a target (docs/data/backups.md):", marker: "  "}
	for _, s := range r.Stacks {
		if len(s.WithoutBackup) > 0 {
			list.items = append(list.items, s.Deployment+": "+strings.Join(s.WithoutBackup, ", "))
		}
	}
	return list
}

// nextCommands returns the commands of docs/start/import.md that follow the import.
func (r *importReport) nextCommands() (commands []string) {
	if _, changed := r.Files[stackimport.TrustFile]; changed || r.hasEditedTrust {
		commands = append(commands, `git commit -S -m "Grant privileges to the imported stacks" trust.yaml`)
	}
	return append(commands, "git add --all", `git commit -S -m "Import the stacks"`, status.PushCommand, "sh "+r.script)
}

// importAgainHint sets the written files aside. The import does not overwrite them, because they may have been edited.
const importAgainHint = "To import again with other flags or files, first run: git stash --include-untracked"

// failure returns an error if a stack was left out or a domain is lost.
func (r *importReport) failure() error {
	var reasons []string
	if n := r.countLeftOut(); n > 0 {
		reasons = append(reasons, fmt.Sprintf("%d of %d stacks %s left out", n, len(r.Stacks), cluster.OneOrMany(n, "was", "were")))
	}
	domains := map[string]bool{}
	for _, loss := range r.Losses {
		if loss.Domain != "" {
			domains[loss.Domain] = true
		}
	}
	if n := len(domains); n > 0 {
		reasons = append(reasons, fmt.Sprintf("%d %s would lose a route", n, cluster.OneOrMany(n, "domain", "domains")))
	}
	if len(reasons) == 0 {
		return nil
	}
	err := errors.New(strings.Join(reasons, ", and "))
	if r.plan == nil {
		return err
	}
	return cli.WithHint(err, importAgainHint)
}
