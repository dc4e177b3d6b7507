package desired

import (
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlhint"
)

// maxAllowEntry is the maximum length of an `allow` entry in a message. A truncated entry could not
// be pasted, so a longer entry is omitted.
const maxAllowEntry = 16 << 10

// grantAdvice returns the end of a message about a missing privilege, with the `allow` entry that
// grants everything the deployment needs.
func (d *Deployment) grantAdvice(granted []string) string {
	var needed []string
	for _, n := range d.Needs {
		if n.Privilege != unpinnedImage && n.Privilege != forbidden {
			needed = append(needed, n.Privilege)
		}
	}
	return grantAdvice(d.Reference(), granted, needed...)
}

// Notes returns the deployment's notes under a trust policy that grants it the given privileges. It
// omits a note whose privilege is granted. A note whose privilege is missing ends with the complete
// `allow` entry.
func (d *Deployment) Notes(granted []string) []Note {
	var notes []Note
	for _, n := range d.Ignored {
		if n.Privilege != "" {
			if slices.Contains(granted, n.Privilege) {
				continue
			}
			n.Message += "; " + grantAdvice(d.Reference(), granted, n.Privilege)
		}
		notes = append(notes, n)
	}
	return notes
}

// addWithAdvicef adds a problem whose message ends with a result of grantAdvice. Unlike the rest of
// the message, the advice is never truncated.
func (r *report) addWithAdvicef(line int, field, advice, format string, args ...any) {
	r.addf(line, field, format, args...)
	(*r.problems)[len(*r.problems)-1].Message += "; " + advice
}

// grantAdvice explains how to grant privileges to a deployment. The `allow` entry includes the
// privileges that are already granted, because a deployment can have only one entry.
func grantAdvice(deployment string, granted []string, needed ...string) string {
	switch entry := allowEntry(deployment, slices.Concat(granted, needed)); {
	case len(entry) > maxAllowEntry:
		return "a root signer can grant it under `allow` in trust.yaml"
	case len(granted) > 0:
		return "a root signer can grant it with this `allow` entry in trust.yaml, in place of any existing entry for the deployment: " + entry
	default:
		return "a root signer can grant it with this `allow` entry in trust.yaml: " + entry
	}
}

// allowEntry formats an `allow` entry for trust.yaml. The deployment has the form of
// Deployment.Reference.
func allowEntry(deployment string, privileges []string) string {
	folder, environment, found := strings.Cut(deployment, "@")
	subject := yamlhint.Word(folder)
	if found {
		subject += ", environments: [" + yamlhint.Word(environment) + "]"
	}
	words := make([]string, len(privileges))
	for i, privilege := range privileges {
		words[i] = yamlhint.Word(privilege)
	}
	slices.Sort(words)
	return "- {deployment: " + subject + ", privileges: [" + strings.Join(slices.Compact(words), ", ") + "]}"
}
