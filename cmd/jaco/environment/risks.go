package environment

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
)

// keepAnswer is the answer at a terminal that keeps production's value.
const keepAnswer = "="

// valueAnswers supplies a new environment's own values, from the flags or from the terminal.
type valueAnswers struct {
	set, keep []string // the flags
	in        io.Reader
	out       io.Writer
	typed     map[string]string // the answers at the terminal, by production's value
}

// nameOf returns the name of a value in the flags, without its service.
func nameOf(v *desired.SetValue) string {
	if v.Name == "" {
		return v.Field
	}
	return v.Name
}

// textOf returns production's value.
func textOf(v *desired.SetValue) string { return v.Value + strings.Join(v.Words, " ") }

// fromFlags returns the answer that the flags give for a value.
func (a *valueAnswers) fromFlags(v *desired.SetValue) (answer string, found bool) {
	for _, name := range []string{v.Service + "." + nameOf(v), nameOf(v)} {
		if slices.Contains(a.keep, name) {
			return keepAnswer, true
		}
		for _, assignment := range a.set {
			if answer, found = strings.CutPrefix(assignment, name+"="); found {
				return answer, true
			}
		}
	}
	return "", false
}

// check returns an error if a flag matches no value, or if a value has no answer and nothing can be asked.
func (a *valueAnswers) check(values []*desired.SetValue) error {
	var names, missing []string
	for _, v := range values {
		names = append(names, nameOf(v), v.Service+"."+nameOf(v))
		if _, found := a.fromFlags(v); !found && !slices.Contains(missing, nameOf(v)) {
			missing = append(missing, nameOf(v))
		}
	}
	for _, flag := range slices.Concat(a.set, a.keep) {
		name, _, hasValue := strings.Cut(flag, "=")
		if !slices.Contains(names, name) {
			return cli.Usagef("the new environment inherits no address or credential %q; remove that flag", name)
		}
		if hasValue != slices.Contains(a.set, flag) {
			return cli.Usagef("invalid flag for %q: write --set NAME=VALUE, or --keep NAME", name)
		}
	}
	if len(missing) == 0 || terminal.IsTerminal(a.in) {
		return nil
	}
	first := status.ShellQuote(missing[0])
	return policyedit.Refuse(
		terminal.Sanitize("production's "+strings.Join(missing, ", ")+" may give the new environment access to its systems"),
		terminal.Sanitize("Answer for each, as in --set "+first+"=VALUE, or --keep "+first+" to use the same value."))
}

// answer returns the line for an environment. It asks once for each value of production.
func (a *valueAnswers) answer(v *desired.SetValue, environment string) (desired.SetValue, error) {
	answer, found := a.fromFlags(v)
	if !found {
		answer, found = a.typed[textOf(v)]
	}
	if !found {
		var err error
		if answer, err = a.ask(v); err != nil {
			return *v, err
		}
	}
	line := *v
	if answer != keepAnswer {
		line.Value = strings.ReplaceAll(answer, environmentPlaceholder, environment)
		line.Words = nil
	}
	return line, nil
}

func (a *valueAnswers) ask(v *desired.SetValue) (string, error) {
	if a.typed == nil {
		a.typed = map[string]string{}
		fmt.Fprintln(a.out, "These values may give access to production's systems. Enter values for the new environment.")
		fmt.Fprintln(a.out, "They are stored in plaintext, so leave a secret empty, and set it with jaco bootstrap secret.")
	}
	fmt.Fprintf(a.out, "%s has %s\n", v.Service,
		terminal.Sanitize(nameOf(v)+"="+desired.HideSecrets("environment."+v.Name, textOf(v))))
	fmt.Fprintf(a.out, "New %s (Enter for none, %s to keep it): ", terminal.Sanitize(nameOf(v)), keepAnswer)
	answer, err := readLine(a.in)
	if err != nil {
		return "", fmt.Errorf("read the value of %s: %w", nameOf(v), err)
	}
	a.typed[textOf(v)] = answer
	return answer, nil
}

// readLine reads a line without buffering, because the review reads the following lines.
func readLine(in io.Reader) (string, error) {
	var line []byte
	next := make([]byte, 1)
	for next[0] != '\n' {
		if _, err := io.ReadFull(in, next); err != nil {
			return "", err
		}
		line = append(line, next[0])
	}
	return strings.TrimSpace(string(line)), nil
}

// answerRisks writes the lines without which the new environments would be refused.
func (p *plan) answerRisks() error {
	var values []*desired.SetValue
	for _, a := range p.additions {
		for _, risk := range a.deployment.Risks {
			if risk.Inherited != nil {
				values = append(values, risk.Inherited)
			}
		}
	}
	if err := p.values.check(values); err != nil {
		return err
	}
	for _, a := range p.additions {
		for _, risk := range a.deployment.Risks {
			edit, err := p.editFor(a, risk)
			if err == nil && edit != nil {
				err = p.folder.answerRisk(a, risk.Key, edit)
			}
			if err != nil {
				return err
			}
		}
		var err error
		if a.deployment, err = p.folder.compileTrial(a.name, fleet.Draft.Compile); err != nil {
			return err
		}
	}
	return nil
}

// editFor returns the edit for a risk of a new environment, or nil if the environment may share it with production.
func (p *plan) editFor(a *addition, risk desired.Risk) (desired.RiskEdit, error) {
	if risk.Inherited != nil {
		return p.values.answer(risk.Inherited, a.name)
	}
	for _, choice := range risk.Choices { // the choice that protects a route comes first
		switch choice.Edit.(type) {
		case desired.ProtectRoute, desired.OpenRoute:
			a.differences = append(a.differences, "its jaco.yaml answers a risk: "+risk.Problem.Message)
			return choice.Edit, nil
		}
	}
	return nil, nil
}

// answerRisk applies an edit to the files of a new environment.
func (f *folderEdit) answerRisk(a *addition, key string, edit desired.RiskEdit) error {
	answer := composeedit.RiskAnswer{
		Deployment: a.deployment.Name, Prefix: f.production.Path(), Environment: a.name, Key: key, Edit: edit,
	}
	edited, err := answer.Apply(f.withPlaceholders(a.name))
	if err != nil {
		return policyedit.Refuse(fmt.Sprintf("%s would be invalid:\n%v", a.deployment.Reference(), err), manualHint)
	}
	for name := range f.files {
		f.files[name] = edited[name]
	}
	return nil
}
