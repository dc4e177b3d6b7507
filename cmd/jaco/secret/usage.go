package secret

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/cmd/jaco/composeedit"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// mayUse reports whether a deployment reads an encrypted file after an edit, or is invalid.
func mayUse(result *worktree.Result, name string) bool {
	isFile := func(f desired.EncryptedFile) bool { return f.Path == name }
	return slices.ContainsFunc(result.Deployments, func(d worktree.Deployment) bool {
		return d.After == nil || slices.ContainsFunc(cmp.Or(d.After.WhenOpen, d.After).EncryptedFiles(), isFile)
	})
}

// printUsage prints the lines with which a deployment uses the files. They keep what its files already select.
func printUsage(out io.Writer, updates []*update) {
	first := updates[0] // the other files differ only in their environments
	prefix := "deployments/" + first.readers.at.Folder
	name := strings.TrimPrefix(strings.TrimPrefix(first.path, prefix+"/"), "env/"+first.readers.at.Environment+"/")
	files := first.tree.Folder(prefix)
	if environment := first.environmentFolder(); environment != "" && first.readers.at.Environment == "" {
		fmt.Fprintf(out, "No service uses it, and %s is no environment. To add it, delete the file, and see `jaco bootstrap environment add --help`.\n",
			terminal.Sanitize(environment))
		return
	}
	for _, u := range updates {
		files[strings.TrimPrefix(u.path, prefix+"/")] = nil
	}
	declared := first.readers.cluster.Trust.Environments
	if first.format == sops.Binary {
		secret, _, _ := strings.Cut(path.Base(name), ".sops.")
		fmt.Fprintf(out, "No service uses it yet. In compose.yaml, add %s to a service's `secrets`, and this entry to the top-level `secrets`:\n"+
			"  %[1]s: {file: %s}\n", terminal.Sanitize(secret), terminal.Sanitize(name))
		if lacking := environmentsWithout(files, name, declared); len(lacking) > 0 {
			fmt.Fprintf(out, "First set it in %s too, or add those lines only to the override file of %s.\n", strings.Join(lacking, ", "), first.readers.at.Environment)
		}
		return
	}
	var environments []string
	for _, u := range updates {
		for _, d := range u.readers.deployments {
			_, environment := signing.SplitQualifiedName(d.name)
			environments = append(environments, environment)
		}
	}
	overlays := variableLines(files, name, environments, declared)
	if len(overlays) == 0 {
		fmt.Fprintln(out, "No service uses it yet. To use a variable, write ${NAME} in compose.yaml.")
	}
	for _, line := range slices.Sorted(maps.Keys(overlays)) {
		fmt.Fprintf(out, "No service uses it yet. To use its variables in compose.yaml, set this in %s:\n  %s\n",
			terminal.Sanitize(strings.Join(overlays[line], ", ")), terminal.Sanitize(line))
	}
}

// environmentsWithout returns the environments of a folder in which a file does not exist.
func environmentsWithout(files composeedit.Files, name string, declared []string) []string {
	_, isShared := files[name]
	return slices.DeleteFunc(slices.Clone(declared), func(environment string) bool {
		_, isOwn := files[desired.EnvironmentPath(environment, name)]
		return isShared || isOwn || !files.HasEnvironment(environment)
	})
}

// variableLines returns the lines of jaco.yaml that add a file of variables to some environments, each with the files that
// need it. The line goes into the shared jaco.yaml only if it suits all of the folder's environments.
func variableLines(files composeedit.Files, name string, environments, declared []string) map[string][]string {
	present := slices.DeleteFunc(slices.Clone(declared), func(environment string) bool { return !files.HasEnvironment(environment) })
	overlays := map[string][]string{}
	for _, environment := range environments {
		listed, _ := files.VariableFiles(environment)
		if slices.Contains(listed, name) {
			continue
		}
		needsOwnLine := func(other string) bool {
			its, isOwn := files.VariableFiles(other)
			_, hasFile := files[desired.EnvironmentPath(other, name)]
			mayRead := hasFile || slices.Contains(environments, other)
			return isOwn || !mayRead || !slices.Equal(its, listed)
		}
		overlay := desired.OverlayFile
		if environment != "" && slices.ContainsFunc(present, needsOwnLine) {
			overlay = desired.EnvironmentPath(environment, overlay)
		}
		line := composeedit.VariablesLine(append(listed, name))
		overlays[line] = slices.Compact(append(overlays[line], overlay))
	}
	return overlays
}
