package approve

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/secretguess"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// plaintextError lists the secrets, newest first, with the remedies for the first. It shows no value. The parameter
// draft is the commit of the clone's edits, or zero.
func plaintextError(found []plaintext, draft signing.Hash) error {
	lines := []string{"nothing was pushed, because these values look like secrets, and are not encrypted:"}
	for _, p := range found {
		line := "  " + p.place()
		if p.commit != draft {
			line += " in commit " + p.commit.Short()
		}
		lines = append(lines, line)
	}
	lines = append(lines, found[0].remedies()...)
	if oldest := found[len(found)-1].commit; oldest != draft {
		lines = append(lines, "A later commit does not remove a value from the history. "+
			"To turn the commits into edits first, run: git reset "+oldest.Short()+"~")
	}
	for i := range lines {
		lines[i] = review.Printable(lines[i])
	}
	return errors.New(strings.Join(slices.Compact(lines), "\n"))
}

func (p plaintext) place() string {
	place := p.file.Path
	if p.Line > 0 {
		place += fmt.Sprint(":", p.Line)
	}
	if p.Name != "" {
		place += " (" + p.Name + ")"
	}
	return place
}

// remedies explains how to encrypt the secret, and how to declare it public.
func (p plaintext) remedies() []string {
	const manual = "docs/deploy/secrets.md#a-secret-in-plaintext"
	file := p.file.Path
	folder := deploymentFolder(file)
	mark := "If a value is public, write this comment above its line: # " + secretguess.PublicMark
	if folder == "" {
		return []string{"Remove the secret, because no deployment reads that file.", mark}
	}
	if p.Line == 0 || path.Ext(file) == ".json" {
		mark = "If the file is public, grant the privilege " + desired.PrivilegeClearSecrets + " in trust.yaml."
	}
	if p.Line > 0 && desired.IsVariableName(p.Name) && p.Name == strings.ToUpper(p.Name) {
		// The folder of the file's environment, if it has one.
		own := cmp.Or(strings.TrimSuffix(file, strings.TrimPrefix(sharedPath(file), folder)), folder)
		return []string{
			"To encrypt a variable, remove its line, and run: jaco bootstrap secret " +
				status.ShellQuote(own+"/secrets.sops.env") + " " + p.Name,
			"Then add secrets.sops.env to the service's `env_file`, or to `environment` in jaco.yaml (" + manual + ").",
			mark,
		}
	}
	encrypted := file
	if _, isEncrypted := sops.FormatOf(file); !isEncrypted {
		encrypted = strings.TrimSuffix(file, path.Ext(file)) + ".sops.txt"
	}
	if p.Line > 0 {
		encrypted = path.Join(path.Dir(file), "secret.sops.txt")
	}
	return []string{
		"To encrypt a secret, move it out of the clone, and run: jaco bootstrap secret " + status.ShellQuote(encrypted),
		"Then name that file under `secrets` in the compose file (" + manual + ").",
		mark,
	}
}
