package desired

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/secretguess"
)

// The texts that all risks of inherited values share.
const (
	inheritsFormat = "%s inherits %s, which may give access to the systems of production"
	sharePurpose   = "share it with production"
)

// ownMark replaces the value of each variable that the environment's own files set.
const ownMark = "${own}"

// testEnvironment matches the names of environments that are not production, even on a cluster of their own.
var testEnvironment = regexp.MustCompile(`^(stag(e|ing)|test(ing)?|dev(elopment)?|qa|uat|sandbox|pre-?prod)(-|\d|$)`)

// inheritanceFinder finds the outside addresses and the credentials that an environment takes from the shared files.
// It expands each suspicious value again, with ownMark in place of the environment's own variables.
type inheritanceFinder struct {
	riskFinder
	hosts    ownHosts
	expander *expander                    // has no budget, because the compilation has paid for the same texts
	masked   map[string]string            // the values for ${VAR}
	files    map[string]map[string]string // the result of maskedFile, by name
	public   map[string]bool              // the values that have secretguess.PublicMark
}

// findInheritedRisks records the values through which an environment may reach the systems of production.
func (b riskFinder) findInheritedRisks() {
	if !b.inFurtherEnvironment() && !testEnvironment.MatchString(b.environmentName) {
		return
	}
	f := &inheritanceFinder{riskFinder: b, hosts: b.ownHosts(), expander: &expander{}}
	f.files = map[string]map[string]string{}
	f.public = map[string]bool{}
	f.findPublicLiterals()
	f.maskVariables()
	for i := range b.d.Services {
		s := &b.d.Services[i]
		f.checkVariables(s)
		f.checkCommand(s, "entrypoint", s.Container.Entrypoint)
		f.checkCommand(s, "command", s.Container.Command)
		f.checkHooks(s, "post_start")
		f.checkHooks(s, "pre_stop")
		f.checkExtraHosts(s)
	}
	f.checkMountedFiles()
}

// findPublicLiterals records the values that the compose files mark as public.
func (f *inheritanceFinder) findPublicLiterals() {
	isRead := map[string]bool{}
	for _, source := range *f.rep.sources {
		if isRead[source.file] {
			continue
		}
		isRead[source.file] = true
		data, _ := readFile(f.fsys.folder, strings.TrimPrefix(source.file, f.prefix+"/")) // it was read before
		if !strings.Contains(string(data), secretguess.PublicMark) {
			continue
		}
		for _, literal := range secretguess.FindInFile(source.file, string(data)) {
			f.public[literal.Value] = f.public[literal.Value] || literal.IsPublic
		}
	}
}

func (f *inheritanceFinder) maskVariables() {
	f.masked = maps.Clone(f.variables)
	names := f.variablesFiles
	if f.overlay.environment == nil {
		names = []string{defaultEnvironment}
	}
	for _, name := range names {
		maps.Copy(f.masked, f.maskedFile(name, false))
	}
}

// maskedFile returns the variables of a plain env file, with ownMark for each value of the environment's own file.
func (f *inheritanceFinder) maskedFile(name string, isRaw bool) map[string]string {
	if values, known := f.files[name]; known {
		return values
	}
	values := map[string]string{}
	own := map[string]string{}
	from := envSource{raw: isRaw, before: f.masked, overrides: own}
	from.outer = func(string) (string, bool) { return "", false }
	for _, layer := range slices.Backward(f.envLayers(name)) {
		parsed := parseEnv(f.envFiles[layer], newReport(""), f.expander, from)
		if !strings.HasPrefix(layer, f.fsys.dir+"/") {
			values = parsed
			for _, variable := range secretguess.PublicVariables(string(f.envFiles[layer])) {
				f.public[parsed[variable]] = true
			}
			continue
		}
		for variable, value := range parsed {
			own[variable] = ownMark
			if value == "" { // the default in ${VAR:-default} still applies
				own[variable] = ""
			}
		}
	}
	maps.Copy(values, own)
	f.files[name] = values
	return values
}

// isOwnLine reports whether a value is written in one of the environment's own compose files.
func (f *inheritanceFinder) isOwnLine(v *value) bool {
	return strings.HasPrefix(f.sourceOf(v.line).file, path.Join(f.prefix, f.fsys.dir)+"/")
}

// maskedText expands a scalar of a compose file again.
func (f *inheritanceFinder) maskedText(v *value) string {
	text, _, err := f.expander.expand(v.unexpanded, func(name string) (string, bool) {
		if value, found := f.masked[name]; found {
			return value, true
		}
		value, found := f.sourceOf(v.line).variables[name]
		return value, found
	})
	if v.unexpanded == "" || err != nil {
		return v.text
	}
	return text
}

// maskedEnvironment returns the masked variables of a service, and the entries of its environment field.
func (f *inheritanceFinder) maskedEnvironment(s *Service) (values map[string]string, entries map[string]*value) {
	values = map[string]string{}
	entries = map[string]*value{}
	for i, file := range f.project.Services[s.Name].EnvFiles {
		at := locate(f.tree, f.itemSteps(s.Name, "env_file", i))
		if !isEncrypted(file.Path) {
			maps.Copy(values, f.maskedFile(path.Clean(f.resolvePath(at.line, file.Path)), file.Format == rawFormat))
		}
	}
	field := f.tree.child("services").child(s.Name).child("environment")
	for _, item := range keyValues(cmp.Or(field, &value{shape: list})).items {
		name, text := f.maskedEntry(item)
		values[name] = text
		entries[name] = item
	}
	return values, entries
}

// maskedEntry returns the name and the masked value of an entry of `environment`.
func (f *inheritanceFinder) maskedEntry(item *value) (name, text string) {
	name, text, hasValue := strings.Cut(f.maskedText(item), "=")
	switch {
	case f.isOwnLine(item):
		text = ownMark
	case !hasValue:
		text = cmp.Or(f.masked[name], f.sourceOf(item.line).variables[name])
	}
	return name, text
}

func (f *inheritanceFinder) checkVariables(s *Service) {
	values := map[string]string{} // in the syntax of a compose file
	for name, text := range s.Container.Environment {
		values[name] = strings.ReplaceAll(text, "$", "$$")
	}
	for name, text := range s.Container.SecretValues {
		values[name] = text.String()
	}
	masked, entries := f.maskedEnvironment(s)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		text := f.compilation.expander.display(masked[name])
		plain, isPlain := s.Container.Environment[name]
		isPrivate := isPlain && !f.public[plain]
		isSecret := isPrivate && LooksSecret(name, plain) && !hasOwnSecret(text)
		hosts := f.hosts.outside(name, text)
		if len(hosts) == 0 && !isSecret {
			continue
		}
		keep := SetValue{Service: s.Name, Field: "environment", Name: name, Value: values[name]}
		empty := keep
		empty.Value = ""
		identity := strings.Join(hosts, " ")
		if isSecret {
			identity = plain
			keep.Value = cmp.Or(f.referenceIn(entries[name]), keep.Value)
		}
		f.record([]string{"services", s.Name, "environment", name}, identity, keep,
			name+"="+quoted(HideSecrets("environment."+name, values[name])), RiskChoice{
				Step: "set " + name + " to an empty or another value", Edit: empty, IsDefault: true,
			})
	}
}

// hasOwnSecret reports whether the environment supplies the secret part of a masked value.
func hasOwnSecret(text string) bool {
	withoutOwnPassword := strings.ReplaceAll(text, ":"+ownMark+"@", "@")
	return strings.Contains(text, ownMark) && !LooksSecret("", withoutOwnPassword)
}

// referenceIn returns the unexpanded value of an entry of `environment`, so that an edit does not copy a secret. It
// returns "" if the entry is nil, or refers to no variable.
func (f *inheritanceFinder) referenceIn(entry *value) string {
	if entry == nil {
		return ""
	}
	if !strings.Contains(entry.text, "=") {
		return "${" + entry.text + "}"
	}
	_, text, _ := strings.Cut(entry.unexpanded, "=")
	return text
}

// record adds the risk of an inherited value in a compose file. The risk counts as new whenever its identity changes.
func (f *inheritanceFinder) record(steps []string, identity string, keep SetValue, shown string, avoid RiskChoice) {
	place := f.overridePlace()
	avoid.Purpose = "keep it out"
	avoid.Step += " in " + place
	repeat := "repeat the value"
	if keep.IsList() {
		repeat = "repeat the list with !override"
	}
	f.addf(steps, Risk{
		Key:       "inherits " + strings.Join(steps, " ") + " " + identity,
		Inherited: &keep,
		Choices:   []RiskChoice{avoid, {Purpose: sharePurpose, Step: repeat + " in " + place, Edit: keep}},
	}, inheritsFormat, f.d.Reference(), shown)
}

// overridePlace names the environment's override file, in which a line replaces any inherited value.
func (f *inheritanceFinder) overridePlace() string {
	for _, source := range slices.Backward(*f.rep.sources) {
		name := strings.TrimPrefix(source.file, f.prefix+"/")
		if source.override && strings.HasPrefix(name, f.fsys.dir+"/") {
			return name
		}
	}
	return path.Join(f.fsys.dir, "override.yaml") + " (add it to `files` in " + path.Join(f.fsys.dir, OverlayFile) + ")"
}
