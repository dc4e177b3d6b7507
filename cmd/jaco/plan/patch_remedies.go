package plan

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/scheduler/dryrun"
)

// resetValue is the value with which a remedy cancels a key of an earlier compose file.
const resetValue = "!reset null"

var errNoChoice = errors.New("no patch: choose a remedy for each problem that has no default")

// remedyMenu holds the remedies for each wait for data, and for each risk.
type remedyMenu []*remedyQuestion

// remedyQuestion is one problem, with its remedies.
type remedyQuestion struct {
	problem  string
	options  []*remedyOption
	manual   []string      // the remedies that are no edit
	fallback *remedyOption // applies without a choice; may be nil
}

// remedyOption is a remedy that a patch can write.
type remedyOption struct {
	number       int
	edit         remedyEdit
	unit         fleet.Draft
	environments []string
}

// remedyEdit changes the files of one deployment's folder.
type remedyEdit interface {
	// subject names the edited part, and describe returns the purpose and the lines of the edit.
	subject() string
	describe() string
	apply(files composeedit.Files) (composeedit.Files, error)
}

// dataRemedy is the validated edit for a wait.
type dataRemedy struct {
	remedy verified.Remedy
	edit   composeedit.VolumeEdit
}

// newRemedyMenu numbers the edits. It ignores the files that a remedy names, and finds the deployment in the clone.
func newRemedyMenu(tree *patchTree, clusters []patchProblems, otherWaits []dryrun.DataWait) (menu remedyMenu, err error) {
	seen, count := map[string]bool{}, 0
	for _, p := range clusters {
		questions, err := waitQuestions(tree, p, otherWaits)
		if err != nil {
			return nil, err
		}
		for _, risk := range p.risks {
			questions = append(questions, risk.question())
		}
		for _, q := range questions {
			if seen[q.problem] { // several clusters run a deployment without environments
				continue
			}
			seen[q.problem] = true
			menu = append(menu, q)
			for _, o := range q.options {
				count++
				o.number = count
				o.environments = p.environments
			}
		}
	}
	return menu, nil
}

// waitQuestions returns the remedies for the waits of one cluster, without numbers.
func waitQuestions(tree *patchTree, p patchProblems, otherWaits []dryrun.DataWait) ([]*remedyQuestion, error) {
	if len(p.waits) == 0 {
		return nil, nil
	}
	units, err := tree.drafts(p.environments)
	if err != nil {
		return nil, err
	}
	var questions []*remedyQuestion
	for _, wait := range p.waits {
		unit, found := units[wait.Deployment]
		if !found {
			return nil, fmt.Errorf("no patch: this clone has no deployment %q", wait.Deployment)
		}
		q := &remedyQuestion{problem: unit.String() + ": " + wait.Problem}
		isFirstSafe := false
		for _, r := range wait.Remedies {
			if !status.IsEdit(r) {
				q.manual = append(q.manual, r.String())
				continue
			}
			edit := &dataRemedy{r, volumeEditOf(r, unit)}
			if err := edit.edit.Validate(); err != nil {
				return nil, fmt.Errorf("no patch: the remedy for %s is invalid: %w", unit, err)
			}
			if len(q.options) == 0 {
				isFirstSafe = !edit.hidesData() || isNewWriter(wait, p)
			}
			q.options = append(q.options, &remedyOption{unit: unit, edit: edit})
		}
		if isFirstSafe && hasDefault(wait, slices.Concat(p.waits, otherWaits)) {
			q.fallback = q.options[0]
		}
		questions = append(questions, q)
	}
	return questions, nil
}

// volumeEditOf converts a remedy. It drops the tags for merging, because the clone's files determine whether they are needed.
func volumeEditOf(r verified.Remedy, unit fleet.Draft) composeedit.VolumeEdit {
	e := composeedit.VolumeEdit{
		Deployment: unit.Name, Prefix: unit.Path(), Environment: unit.Environment, Volume: r.Volume,
		Set: map[string]string{}, Remove: slices.Clone(r.Remove),
	}
	for _, s := range r.Set {
		if s.Value == resetValue {
			e.Remove = append(e.Remove, s.Key)
		} else {
			e.Set[s.Key] = strings.TrimPrefix(s.Value, "!override ")
		}
	}
	return e
}

// hasDefault reports whether the first remedy of a wait is a complete edit, no other remedy keeps the data too, and no other
// volume is offered the same data. The parameter all includes the wait.
func hasDefault(wait dryrun.DataWait, all []dryrun.DataWait) bool {
	if len(wait.Remedies) == 0 {
		return false
	}
	first := wait.Remedies[0]
	keepsData := func(r verified.Remedy) bool { return status.IsEdit(r) && !r.HidesWrites }
	if !keepsData(first) || first.Note != "" || slices.ContainsFunc(wait.Remedies[1:], keepsData) {
		return false
	}
	return !slices.ContainsFunc(all, func(other dryrun.DataWait) bool {
		return slices.ContainsFunc(other.Remedies, func(r verified.Remedy) bool {
			isOtherVolume := other.Deployment != wait.Deployment || r.Volume != first.Volume
			return isOtherVolume && len(first.Set) > 0 && first.Set[0].Value != resetValue && slices.Contains(r.Set, first.Set[0])
		})
	})
}

// isNewWriter reports whether the clone itself has shown that a deployment would write to another deployment's host path.
func isNewWriter(wait dryrun.DataWait, p patchProblems) bool {
	return wait.Code == verified.WouldShareData && len(p.withheld[wait.Deployment]) > 0
}

// hidesData reports whether the service may stop seeing some of its data. It does not rely on the node's flag only.
func (o *dataRemedy) hidesData() bool {
	_, restores := o.edit.Set[verified.KeyRestore]
	_, picksCopy := o.edit.Set[verified.KeyHome]
	startsEmpty := o.edit.Set[verified.KeyFrom] == "none" || o.remedy.LeaveData != ""
	return o.remedy.HidesWrites || restores || picksCopy || startsEmpty || slices.Contains(o.edit.Remove, "driver_opts")
}

// choose returns the remedy of each problem that has an edit.
func (m remedyMenu) choose(numbers []int) (chosen []*remedyOption, err error) {
	unused := slices.Clone(numbers)
	for _, q := range m {
		picked := slices.DeleteFunc(slices.Clone(q.options), func(o *remedyOption) bool { return !slices.Contains(numbers, o.number) })
		switch {
		case len(picked) > 1:
			return nil, cli.Usagef("--choose: %d and %d are remedies for the same problem", picked[0].number, picked[1].number)
		case len(picked) == 1:
			chosen = append(chosen, picked[0])
			unused = slices.DeleteFunc(unused, func(n int) bool { return n == picked[0].number })
		case q.fallback != nil:
			chosen = append(chosen, q.fallback)
		case len(q.options) > 0:
			err = errNoChoice
		}
	}
	if len(unused) > 0 {
		return nil, cli.Usagef("--choose: no remedy has the number %d", unused[0])
	}
	return chosen, err
}

func (m remedyMenu) print(out io.Writer) {
	for _, q := range m {
		printWrapped(out, "", q.problem)
		for _, o := range q.options {
			text := o.edit.describe()
			if o == q.fallback {
				text += " This is the default."
			}
			printWrapped(out, fmt.Sprintf("  %d. ", o.number), text)
		}
		for _, text := range q.manual {
			printWrapped(out, "  -  ", "Without a patch: "+text)
		}
	}
}

func (o *dataRemedy) describe() string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(o.edit.Set)) {
		lines = append(lines, "sets `"+key+": "+o.edit.Set[key]+"`")
	}
	for _, key := range o.edit.Remove {
		lines = append(lines, "removes "+key)
	}
	if o.remedy.Replaces != "" {
		lines = append(lines, "mounts the volume "+o.remedy.Volume+" in place of "+o.remedy.Replaces)
	}
	if o.remedy.LeaveData != "" {
		lines = append(lines, "adds "+o.remedy.LeaveData+" to "+desired.LeaveDataField)
	}
	text := fmt.Sprintf("To %s: %s.", o.remedy.Purpose, strings.Join(lines, ", "))
	if o.hidesData() {
		text += " The service may no longer see data that it has written."
	}
	if o.remedy.Note != "" {
		text += " Note: " + o.remedy.Note + "."
	}
	return text
}

func (o *dataRemedy) subject() string {
	if o.remedy.LeaveData != "" {
		return "service " + o.remedy.Service
	}
	return "volume " + o.edit.Volume
}

func (o *dataRemedy) apply(files composeedit.Files) (composeedit.Files, error) {
	services := composeedit.ServiceEdit{
		Deployment:  o.edit.Deployment,
		Prefix:      o.edit.Prefix,
		Environment: o.edit.Environment,
		HostPath:    o.remedy.Replaces,
		Volume:      o.remedy.Volume,
		Service:     o.remedy.Service,
		LeaveData:   o.remedy.LeaveData,
	}
	files, err := services.Apply(files)
	if err != nil || len(o.edit.Set)+len(o.edit.Remove) == 0 {
		return files, err
	}
	return o.edit.Apply(files)
}

// apply edits the tree, and returns a description of the edit.
func (o *remedyOption) apply(tree *patchTree) ([]string, error) {
	files, err := o.edit.apply(tree.folder(o.unit.Path()))
	if err != nil {
		return nil, fmt.Errorf("no patch for %s: %w", o.unit, err)
	}
	for name, data := range files {
		tree.write(o.unit.Path()+"/"+name, data)
	}
	steps := []string{fmt.Sprintf("Edits %s of %s (remedy %d). %s", o.edit.subject(), o.unit, o.number, o.edit.describe())}
	units, err := tree.drafts(o.environments)
	if err != nil {
		return nil, err
	}
	if missing := units[o.unit.Name].MissingPrivileges(); len(missing) > 0 {
		steps = append(steps, fmt.Sprintf("%s then needs the privilege %s. After you apply this patch, `jaco status plan --patch` prints the grant.",
			o.unit, strings.Join(missing, ", ")))
	}
	return steps, nil
}

// printWrapped prints untrusted text as one paragraph. It indents the later lines.
func printWrapped(out io.Writer, prefix, text string) {
	terminal.Println(out, prefix+strings.Join(strings.Fields(terminal.Sanitize(text)), " "), strings.Repeat(" ", max(len(prefix), 2)))
}
