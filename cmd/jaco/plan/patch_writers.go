package plan

import (
	"fmt"
	"io"
	"slices"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
	"github.com/jaco-sh/jaco/signing"
)

// addSecondWriters finds the refused deployments that lack the privilege for another deployment's data. The patch gives
// them a volume of their own instead of the privilege.
func (j *patchJob) addSecondWriters() error {
	for i := 0; j.tree != nil && i < len(j.clusters); i++ {
		p := &j.clusters[i]
		if len(p.refused) == 0 {
			continue
		}
		drafts, err := j.tree.drafts(p.environments)
		if err != nil {
			return err
		}
		p.addSecondWriters(drafts)
	}
	return nil
}

// printSecondWriters prints the conflicts that addSecondWriters has found. The plan itself shows only their missing
// privileges.
func (j *patchJob) printSecondWriters(out io.Writer) {
	var conflicts []string
	for _, p := range j.clusters {
		for _, wait := range p.waits {
			if isNewWriter(wait, p) && !slices.Contains(conflicts, wait.Problem) {
				conflicts = append(conflicts, wait.Problem)
				fmt.Fprintln(out)
				printWrapped(out, "Conflict: ",
					signing.QualifiedName(signing.SplitUnitName(p.environments, wait.Deployment))+": "+wait.Problem)
			}
		}
	}
}

func (p *patchProblems) addSecondWriters(drafts map[string]fleet.Draft) {
	refused := slices.DeleteFunc(slices.Clone(p.refused), func(name string) bool {
		draft, found := drafts[name]
		return !found || len(draft.MissingPrivileges()) == 0
	})
	if len(refused) == 0 {
		return
	}
	// If two refused deployments want a path, the deployment of the first environment gets it.
	isFurther := func(name string) bool {
		folder, _ := signing.SplitUnitName(p.environments, name)
		return folder != name
	}
	slices.Sort(refused)
	refused = slices.Compact(refused)
	further := slices.DeleteFunc(slices.Clone(refused), func(name string) bool { return !isFurther(name) })
	refused = append(slices.DeleteFunc(refused, isFurther), further...)

	writers := claimcheck.SecondWriters{Environments: p.environments, Others: map[string]*desired.Deployment{}}
	for name, draft := range drafts {
		if d, err := draft.Compile(); err == nil && !slices.Contains(refused, name) {
			writers.Others[name] = d
		}
	}
	p.withheld = map[string][]string{}
	for _, name := range refused {
		d, err := drafts[name].Compile()
		if err != nil {
			continue
		}
		for _, c := range writers.Conflicts(d, drafts[name].Granted) {
			p.withheld[name] = append(p.withheld[name], d.MissingMount(c.Own.Volume, c.Own.HostPath, drafts[name].Granted).Privilege)
			p.waits = append(p.waits, dryrun.DataWait{Deployment: name, Verdict: c.Verdict(p.environments, d)})
		}
		if len(p.withheld[name]) == 0 {
			writers.Others[name] = d
		}
	}
}
