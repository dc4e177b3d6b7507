package desired

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// composeSchema compiles compose-go's JSON schema once, which takes 10 to 40 ms. JACO validates
// against the schema directly, because compose-go's Validate returns only one error. That error has
// no position, and which error it is depends on map order.
var composeSchema = sync.OnceValues(func() (*jsonschema.Schema, error) {
	parsed, err := jsonschema.UnmarshalJSON(strings.NewReader(schema.Schema))
	if err != nil {
		return nil, fmt.Errorf("parse compose's schema: %w", err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("compose-spec.json", parsed); err != nil {
		return nil, fmt.Errorf("load compose's schema: %w", err)
	}
	return compiler.Compile("compose-spec.json")
})

// Prepare compiles the Compose schema in advance, so that the first Compile in a process is not
// delayed. Calling it is optional.
func Prepare() {
	_, _ = composeSchema() // the function validate reports any error later
}

// validate checks a tree against compose's schema and reports every mismatch
// with its line.
func validate(tree *value, plain map[string]any, rep *report) {
	compiled, err := composeSchema()
	if err == nil {
		err = compiled.Validate(plain)
	}
	invalid, isInvalid := errors.AsType[*jsonschema.ValidationError](err)
	switch {
	case err == nil:
		return
	case !isInvalid:
		rep.addf(0, "", "%s", err)
		return
	}
	all := leaves(invalid)
	// A field of the wrong type also causes "unevaluated properties" errors for itself and its
	// siblings. Drop them, because they are misleading.
	specific := slices.DeleteFunc(slices.Clone(all), func(e *jsonschema.ValidationError) bool {
		_, noise := e.ErrorKind.(*kind.FalseSchema)
		return noise
	})
	if len(specific) > 0 {
		all = specific
	}
	printer := message.NewPrinter(language.English)
	for _, leaf := range all {
		at := locate(tree, leaf.InstanceLocation)
		rep.addf(at.line, at.name, "%s", schemaMessage(leaf, printer))
	}
}

// leaves returns the specific errors that explain e. For oneOf and anyOf it returns only the error
// of the closest alternative.
func leaves(e *jsonschema.ValidationError) []*jsonschema.ValidationError {
	if len(e.Causes) == 0 {
		return []*jsonschema.ValidationError{e}
	}
	var all []*jsonschema.ValidationError
	for _, cause := range e.Causes {
		all = append(all, leaves(cause)...)
	}
	switch e.ErrorKind.(type) {
	case *kind.OneOf, *kind.AnyOf:
		return []*jsonschema.ValidationError{closestAlternative(all)}
	}
	return all
}

// closestAlternative picks the error that best explains why no alternative of a oneOf or anyOf
// matched. That is the most deeply nested error. If it is a type mismatch, the result lists all
// acceptable types.
func closestAlternative(all []*jsonschema.ValidationError) *jsonschema.ValidationError {
	best := slices.MinFunc(all, deepestFirst)
	if _, ok := best.ErrorKind.(*kind.Type); !ok {
		return best
	}
	merged := *best
	types := &kind.Type{}
	for _, e := range all {
		if k, ok := e.ErrorKind.(*kind.Type); ok && slices.Equal(e.InstanceLocation, best.InstanceLocation) {
			types.Got = k.Got
			types.Want = append(types.Want, k.Want...)
		}
	}
	merged.ErrorKind = types
	return &merged
}

// deepestFirst orders errors by descending depth, then by location, so that the choice does not
// depend on the order in which the schema was walked.
func deepestFirst(a, b *jsonschema.ValidationError) int {
	return cmp.Or(
		cmp.Compare(len(b.InstanceLocation), len(a.InstanceLocation)),
		slices.Compare(a.InstanceLocation, b.InstanceLocation),
		cmp.Compare(a.SchemaURL, b.SchemaURL),
	)
}

func schemaMessage(e *jsonschema.ValidationError, printer *message.Printer) string {
	switch k := e.ErrorKind.(type) {
	case *kind.Type:
		want := slices.Clone(k.Want)
		slices.Sort(want)
		want = slices.Compact(want)
		return fmt.Sprintf("must be %s, not %s", strings.Join(want, " or "), k.Got)
	case *kind.FalseSchema:
		return "unknown field"
	case *kind.AdditionalProperties:
		slices.Sort(k.Properties)
	case *kind.Required:
		slices.Sort(k.Missing)
	}
	return e.ErrorKind.LocalizedString(printer)
}

// place is the position of a field in a document.
type place struct {
	line  int
	name  string // "services.web.ports[0]"
	found bool   // false if the document lacks the field
}

// locate follows a sequence of keys and list indexes through a tree. If the field is missing, the
// result has the line of its closest existing ancestor. A key also matches a list item such as
// KEY=VALUE, because Compose allows both forms.
func locate(tree *value, steps []string) place {
	at := place{line: tree.line, found: true}
	for _, step := range steps {
		next, line, name := tree.step(step)
		if !at.found || next == nil {
			at.found = false
			at.name = join(at.name, step)
			continue
		}
		at.line, at.name, tree = line, at.name+name, next
	}
	at.name = strings.TrimPrefix(at.name, ".")
	return at
}

// step returns the child with the given key or index, its line, and the text to append to the field
// name.
func (v *value) step(step string) (next *value, line int, name string) {
	switch v.shape {
	case mapping:
		if e := v.get(step); e != nil {
			return e.value, e.line, "." + step
		}
	case scalar:
	case list:
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(v.items) {
			return v.items[i], v.items[i].line, "[" + step + "]"
		}
		for _, item := range v.items {
			if rest, ok := strings.CutPrefix(item.text, step); ok && (rest == "" || rest[0] == '=' || rest[0] == ':') {
				return item, item.line, "." + step
			}
		}
	}
	return nil, 0, ""
}
