package desired

import (
	"fmt"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/transform"
	"github.com/compose-spec/compose-go/v2/types"
)

// casts returns Compose's conversions from strings to numbers and booleans, keyed by path in the
// notation of field.path.
func casts() map[string]func(string) (any, error) {
	options := loader.ToOptions(&types.ConfigDetails{}, nil)
	out := make(map[string]func(string) (any, error), len(options.Interpolate.TypeCastMapping))
	for path, cast := range options.Interpolate.TypeCastMapping {
		out[path.String()] = cast
		if v, err := cast("true"); err == nil && v == true {
			out[path.String()] = castBool
		}
	}
	return out
}

// castBool converts a string to a boolean, and accepts the same words as compose-go. compose-go's
// own conversion cannot be used, because it prints a warning to standard error for some of those
// words.
func castBool(text string) (any, error) {
	switch strings.ToLower(text) {
	case "true", "y", "yes", "on":
		return true, nil
	case "false", "n", "no", "off":
		return false, nil
	}
	return nil, errValue
}

// loadProject converts a checked tree to compose-go's model. The tree is already parsed,
// interpolated and validated, so compose-go only expands short syntaxes and fills in defaults. Its
// file loader is never called, because that reads the host's disk and environment.
func loadProject(deployment string, plain map[string]any) (project *types.Project, err error) {
	defer func() {
		// compose-go makes unchecked type assertions that rely on its schema. If one fails, refuse
		// the file instead of crashing.
		if r := recover(); r != nil {
			project, err = nil, fmt.Errorf("compose-go cannot read the file: %v", r)
		}
	}()
	model, err := transform.Canonical(plain, false)
	if err != nil {
		return nil, err
	}
	if model, err = transform.SetDefaultValues(model); err != nil {
		return nil, err
	}
	options := &loader.Options{
		SkipConsistencyCheck:   true, // Compile does these checks, with line numbers
		SkipResolveEnvironment: true,
		SkipResolveLabels:      true,
	}
	options.SetProjectName(deployment, true)
	return loader.ModelToProject(model, options, types.ConfigDetails{Environment: types.Mapping{}})
}

// load calls loadProject and reports any error with its position. compose-go's errors have no line
// number and often no field name, and the first error that it finds varies between runs. To locate
// a failure, load therefore retries each definition (such as a service) separately, and then each
// field of the failing definitions.
func load(deployment string, tree *value, rep *report) *types.Project {
	project, err := loadProject(deployment, plainMapping(tree))
	if err == nil {
		return project
	}
	found := false
	for _, section := range []string{"networks", "volumes", "secrets", "configs", "services"} {
		for _, e := range sortedEntries(tree.child(section)) {
			alone := nest(section, nest(e.key, e.value))
			if _, err := loadProject(deployment, plainMapping(alone)); err == nil {
				continue
			}
			found = true
			loadFields(deployment, section, e, rep)
		}
	}
	if !found {
		rep.addf(0, "", "compose-go cannot read the file")
	}
	return nil
}

// loadFields reports the fields of one definition that compose-go cannot load.
func loadFields(deployment, section string, e entry, rep *report) {
	name := section + "." + e.key
	found := false
	for _, f := range sortedEntries(e.value) {
		alone := nest(section, nest(e.key, nest(f.key, f.value)))
		if _, err := loadProject(deployment, plainMapping(alone)); err != nil {
			found = true
			rep.addf(f.line, join(name, f.key), "%s", firstLine(err))
		}
	}
	if !found {
		rep.addf(e.line, name, "compose-go cannot read this definition")
	}
}

// nest returns a mapping with a single entry.
func nest(key string, v *value) *value {
	return &value{shape: mapping, line: v.line, entries: []entry{{key, v.line, v}}}
}

func plainMapping(v *value) map[string]any {
	m, _ := v.plain().(map[string]any)
	return m
}

// sortedEntries returns the entries of a mapping sorted by key. It returns nil for other values.
func sortedEntries(v *value) []entry {
	if v == nil {
		return nil
	}
	entries := slices.Clone(v.entries)
	slices.SortFunc(entries, func(a, b entry) int { return strings.Compare(a.key, b.key) })
	return entries
}

// firstLine returns the first line of a compose-go error, or the second if the first is only a
// heading.
func firstLine(err error) string {
	line, rest, _ := strings.Cut(err.Error(), "\n")
	if strings.HasSuffix(line, ":") && strings.TrimSpace(rest) != "" {
		line, _, _ = strings.Cut(strings.TrimSpace(rest), "\n")
	}
	return line
}

// dropInactive removes the services that are limited to inactive profiles. A service without
// profiles is always kept.
func (c *compilation) dropInactive(services *value, over *overlay, rep *report) {
	var active []string
	if over.profiles != nil {
		active = sortedTexts(over.profiles)
	} else {
		for name := range strings.SplitSeq(c.variables[profilesVariable], ",") {
			active = append(active, strings.TrimSpace(name))
		}
	}
	services.entries = slices.DeleteFunc(services.entries, func(e entry) bool {
		profiles := e.value.child("profiles")
		if profiles == nil || profiles.shape != list || len(profiles.items) == 0 ||
			slices.ContainsFunc(profiles.items, func(p *value) bool { return hasPlaceholder(p.text) }) { // keep the service, so that it is refused
			return false
		}
		if slices.ContainsFunc(profiles.items, func(p *value) bool { return slices.Contains(active, p.text) || slices.Contains(active, "*") }) {
			profiles.items = nil // keep compose-go from filtering by profile again
			return false
		}
		rep.notef(e.line, "services."+e.key, "not deployed: none of its profiles is active; activate one with %s in the environment file, or with profiles in %s",
			profilesVariable, OverlayFile)
		return true
	})
}
