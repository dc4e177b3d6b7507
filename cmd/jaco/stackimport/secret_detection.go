package stackimport

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired/secretguess"
)

// This file decides which values are encrypted. The guesses can be wrong, so Options.Plain and Options.Secret overrule
// them, and the import lists what it writes in plaintext.

// looksSecret reports whether the name or the value of a variable suggests a secret.
func looksSecret(name, value string) bool {
	return secretguess.Rate(name, value) >= secretguess.Possible
}

// treatment is what the import does with a variable.
type treatment int

const (
	writePlain    treatment = iota
	writeDoubtful           // in plaintext, with a note
	writeEncrypted
	refuseSecret // the variable is a secret, but a field that uses it must be readable
)

// chooseTreatment decides whether a variable is encrypted. A variable of a file that is not in git is encrypted unless it
// is clearly ordinary, or a field that uses it must be readable.
func chooseTreatment(o *Options, name, value string, inGit bool, u fieldUse) treatment {
	rating, chosen := secretguess.Rate(name, value), slices.Contains(o.Secret, name)
	switch {
	case chosen && u.readable != "":
		return refuseSecret
	case chosen:
		return writeEncrypted
	case slices.Contains(o.Plain, name), strings.HasPrefix(name, "COMPOSE_"), value == "":
		return writePlain
	case u.readable == "" && (u.password || rating >= secretguess.Likely):
		return writeEncrypted
	case u.readable != "" && isEvidentSecret(rating, u) && !inGit && !o.AllowPlaintext:
		return refuseSecret
	}
	isDoubtful := rating >= secretguess.Possible || rating == secretguess.Unknown && !inGit
	switch {
	case !isDoubtful:
		return writePlain
	case u.readable == "" && !u.dropped:
		return writeEncrypted
	case rating >= secretguess.Possible || u.freeText:
		return writeDoubtful
	}
	return writePlain
}

// minEmbeddedSecret is the length below which a secret may be part of another value by chance.
const minEmbeddedSecret = 5

// likelySecrets returns the values that no plain file may contain.
func likelySecrets(o *Options, variables map[string]string) (values []string) {
	for name, value := range variables {
		isSecret := slices.Contains(o.Secret, name) || secretguess.Rate(name, value) >= secretguess.Likely && !slices.Contains(o.Plain, name)
		if isSecret && len(value) >= minEmbeddedSecret {
			values = append(values, value)
		}
	}
	return values
}

// isEvidentSecret reports whether more than its name shows that a variable is a secret.
func isEvidentSecret(rating secretguess.Rating, u fieldUse) bool {
	return rating == secretguess.Certain || u.password && rating > secretguess.Ordinary || u.secretKey && rating == secretguess.Likely
}

// checkOverrules returns an error if a name is both plain and secret.
func checkOverrules(o *Options) error {
	for _, name := range o.Plain {
		if slices.Contains(o.Secret, name) {
			return fmt.Errorf("both --plain and --secret name %s; remove it from one of them", name)
		}
	}
	return nil
}

// unknownOverrules returns a note for each name in Options.Plain and Options.Secret that no stack has.
func unknownOverrules(o *Options, stacks []*stack) (notes []string) {
	note := func(flag string, names []string) {
		for _, name := range names {
			if !slices.ContainsFunc(stacks, func(s *stack) bool { return s.hasName(name) }) {
				notes = append(notes, fmt.Sprintf("%s %s has no effect, because no stack has that variable; check its spelling", flag, name))
			}
		}
	}
	note("--plain", o.Plain)
	note("--secret", o.Secret)
	return notes
}

// hasName reports whether the stack has a variable, label or literal with the given name.
func (s *stack) hasName(name string) bool {
	if s.model == nil {
		return false
	}
	_, isSet := s.variables[name]
	_, isUsed := s.sources.uses[name]
	isLiteral := slices.ContainsFunc(slices.Concat(slices.Collect(maps.Values(s.sources.literals))...), func(l literal) bool { return l.name == name })
	inService := slices.ContainsFunc(slices.Collect(maps.Values(s.model.Services)), func(service types.ServiceConfig) bool {
		return service.Environment[name] != nil || service.Labels[name] != ""
	})
	return isSet || isUsed || isLiteral || inService
}

// literal is a text in a compose file that seems to be a secret.
type literal struct {
	name  string // for Options.Plain: a variable, a label, or a field such as db.command
	place string
}

var (
	withDefault  = regexp.MustCompile(`\$\{(\w+):?-([^${}]+)\}`)
	commentedOut = regexp.MustCompile(`^\s*#[\s-]*["']?([\w.]+)(?:=|: +)["']?([^\s"'$]+)["']?\s*$`)
)

// secretLiterals returns the secrets that one value of a compose file seems to contain, also as a variable's default.
func secretLiterals(steps []string, value string) (found []literal) {
	if len(steps) == 0 {
		return nil
	}
	place, key := strings.Join(steps, "."), literalKey(steps)
	for _, m := range withDefault.FindAllStringSubmatch(value, -1) {
		if secretguess.Rate(m[1], m[2]) >= secretguess.Likely {
			found = append(found, literal{name: m[1], place: place})
		}
	}
	value = withDefault.ReplaceAllString(value, "$2")
	isSecret := secretguess.HasPasswordArgument(value) || !hasVariable(value) && secretguess.Rate(key, value) >= secretguess.Likely
	if len(found) > 0 || !isSecret {
		return found
	}
	if key == "" {
		key = strings.TrimPrefix(place, "services.")
	}
	return []literal{{name: key, place: place}}
}

// literalKey returns the name of the variable, label or extension field that the keys lead to, or "".
func literalKey(steps []string) string {
	isNamed := len(steps) > 1 && slices.Contains([]string{"environment", "labels", "args"}, steps[len(steps)-2])
	if isNamed || len(steps) > 0 && strings.HasPrefix(steps[0], "x-") {
		return steps[len(steps)-1]
	}
	return ""
}

func hasVariable(value string) bool {
	return strings.Contains(strings.ReplaceAll(value, "$$", ""), "$")
}

// secretComments returns the comments of a compose file that seem to set a secret.
func secretComments(data []byte) (found []literal) {
	for i, line := range strings.Split(string(data), "\n") {
		if m := commentedOut.FindStringSubmatch(line); m != nil && secretguess.Rate(m[1], m[2]) >= secretguess.Likely {
			found = append(found, literal{name: m[1], place: fmt.Sprintf("the comment in line %d", i+1)})
		}
	}
	return found
}

// checkLiterals reports the secrets that are written in a compose file, which is copied unchanged.
func (d *deployment) checkLiterals(file string) {
	walkValues(d.sources.compose[file], func(steps []string, value string) {
		if key := literalKey(steps); slices.Contains(d.options.Secret, key) && value != "" && !hasVariable(value) {
			d.failf("--secret names %s, but its value is written in %s; move the value to .env, and write ${%[1]s} in its place", key, file)
		}
	})
	var names, places []string
	for _, l := range d.sources.literals[file] {
		if !slices.Contains(d.options.Plain, l.name) {
			names, places = append(names, l.name), append(places, l.place)
		}
	}
	where := strings.Join(slices.Compact(places), ", ")
	switch {
	case len(names) == 0:
	case d.options.AllowPlaintext || d.git.has(file):
		d.todof("%s may be a secret in plaintext; move it to an encrypted variable", where)
	default:
		d.failf("%s may have a secret in %s; move it to .env and write ${NAME} in its place, or pass %s", file, where, plainFlag(names...))
	}
}

// plainFlag returns the flag that accepts the given names in plaintext.
func plainFlag(names ...string) string {
	return "--plain " + strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ",")
}
