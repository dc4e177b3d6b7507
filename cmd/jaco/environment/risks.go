package environment

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/fleet"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/policyedit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/secretguess"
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
func textOf(v *desired.SetValue) string {
	switch v.Field {
	case desired.FileField:
		return v.Name + ": " + v.Value
	case "extra_hosts":
		return strings.Join(v.Words, ",")
	}
	return v.Value + strings.Join(v.Words, " ")
}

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

// check returns an error if a flag matches no value, or if a value has no flag and the input is not a terminal.
func (a *valueAnswers) check(values []*desired.SetValue) error {
	var names, missing []string
	for _, v := range values {
		names = append(names, nameOf(v), v.Service+"."+nameOf(v))
		if _, found := a.fromFlags(v); !found && !slices.Contains(missing, nameOf(v)) {
			missing = append(missing, nameOf(v))
		}
	}
	for _, flag := range slices.Concat(a.set, a.keep) {
		if slices.Contains(a.keep, flag) && slices.Contains(names, flag) { // the name of a file may contain =
			continue
		}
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
	fix := "Answer for each, as in --set " + first + "=VALUE, or --keep " + first + " to use the same value."
	if slices.ContainsFunc(values, func(v *desired.SetValue) bool { return v.Field == desired.FileField }) {
		fix = "Answer for each with --set NAME=VALUE, or with --keep NAME to use the same value. " +
			"To change a file, first put an edited copy in the new environment's folder, env/ENVIRONMENT/."
	}
	return policyedit.Refuse(
		terminal.Sanitize("production's "+strings.Join(missing, ", ")+" may give the new environment access to its systems"),
		terminal.Sanitize(fix))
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
	if answer == keepAnswer {
		return line, nil
	}
	if v.Field == desired.FileField {
		own := desired.EnvironmentPath(environment, v.Name)
		return line, policyedit.Refuse(terminal.Sanitize(environment+" needs its own copy of "+v.Name),
			terminal.Sanitize("Create "+own+" in the deployment's folder, and run the command again."))
	}
	line.Value = strings.ReplaceAll(answer, environmentPlaceholder, environment)
	line.Words = nil
	line.Hooks = nil
	return line, nil
}

func (a *valueAnswers) ask(v *desired.SetValue) (string, error) {
	if a.typed == nil {
		a.typed = map[string]string{}
		fmt.Fprintln(a.out, "These values may give access to production's systems. Enter values for the new environment.")
		fmt.Fprintln(a.out, "They are stored in plaintext, so leave a secret empty, and set it with jaco bootstrap secret.")
	}
	name := terminal.Sanitize(nameOf(v))
	shown := terminal.Sanitize(desired.HideSecrets("environment."+v.Name, textOf(v)))
	if v.Field == desired.FileField {
		fmt.Fprintf(a.out, "%s mounts %s\n", v.Service, shown)
		fmt.Fprintf(a.out, "New %s (Enter to stop and write your own copy, %s to keep it): ", name, keepAnswer)
	} else {
		fmt.Fprintf(a.out, "%s has %s=%s\n", v.Service, name, shown)
		fmt.Fprintf(a.out, "New %s (Enter for none, %s to keep it): ", name, keepAnswer)
	}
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
				err = p.writeAnswer(a, risk, edit)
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

// writeAnswer applies an edit. With --sign, it refuses a new value that looks like a secret, because the review would
// refuse that value only after it has pushed the policy.
func (p *plan) writeAnswer(a *addition, risk desired.Risk, edit desired.RiskEdit) error {
	file := desired.EnvironmentPath(a.name, p.folder.override)
	countSecrets := func() int { return len(secretguess.FindInFile(file, string(p.folder.files[file]))) }
	before := countSecrets()
	if err := p.folder.answerRisk(a, risk.Key, edit); err != nil {
		return err
	}
	line, isValue := edit.(desired.SetValue)
	isNew := isValue && line.Value != risk.Inherited.Value
	if !p.signing.Sign || !isNew || countSecrets() <= before {
		return nil
	}
	name := terminal.Sanitize(nameOf(&line))
	return policyedit.Refuse("the new value of "+name+" looks like a secret, and would be pushed in plaintext",
		"Leave it empty, as in --set "+status.ShellQuote(name)+"=, and set it with jaco bootstrap secret.\n"+
			"If the value is public, omit --sign, and write this comment above its line in "+
			p.folder.path(a.name, p.folder.override)+": # "+secretguess.PublicMark)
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
	trial := f.withPlaceholders(a.name)
	edited, err := answer.Apply(trial)
	if err != nil {
		return policyedit.Refuse(fmt.Sprintf("%s would be invalid:\n%v", a.deployment.Reference(), err), manualHint)
	}
	maps.DeleteFunc(edited, func(name string, _ []byte) bool {
		_, isInTrial := trial[name]
		return isInTrial && !f.has(name) // a placeholder
	})
	maps.Copy(f.files, edited)
	return nil
}
