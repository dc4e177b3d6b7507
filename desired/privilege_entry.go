package desired

import (
	"cmp"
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
		if n.Privilege != UnpinnedImage && n.Privilege != forbidden {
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

// AssumedGrants returns the privileges and HostRoots of a revision that was accepted by an older
// release, which did not record privileges. Because the revision was accepted, it is assumed to
// have every privilege that it needs. The argument holds the HostRoots that the older release
// stored.
func (d *Deployment) AssumedGrants(recorded map[string]string) (privileges []string, roots map[string]string) {
	roots = map[string]string{}
	for _, n := range d.Needs {
		privilege := n.Privilege
		if source := strings.TrimPrefix(privilege, privilegeBind); n.Below {
			// Older releases stored a root directory under the sanitized source path. They stored
			// no root if the source path was itself the granted pattern.
			root := cmp.Or(recorded[source], recorded[strings.TrimPrefix(sanitize(privilege), privilegeBind)], patternRoot([]string{privilege}, source))
			if root != "" {
				roots[source], privilege = root, privilegeBind+strings.TrimSuffix(root, "/")+everythingBelow
			}
		}
		if privilege != UnpinnedImage && privilege != forbidden {
			privileges = append(privileges, privilege)
		}
	}
	slices.Sort(privileges)
	return slices.Compact(privileges), roots
}

// TakeOverGrants returns a volume: privilege for each volume that the deployment takes over with
// x-jaco-from. Approvals grant these, so trust.yaml need not list them.
func (d *Deployment) TakeOverGrants() []string {
	var privileges []string
	for i := range d.Volumes {
		if v := &d.Volumes[i]; v.takesOver() {
			privileges = append(privileges, privilegeVolume+v.Engine)
		}
	}
	return privileges
}
