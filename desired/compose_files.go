package desired

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// composeFiles returns the default names of a compose file, in Docker Compose's order. The first
// that exists is used.
func composeFiles() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}
}

// overrideFiles returns the names of the files that Docker Compose merges automatically. JACO reads
// them only if they are listed, because they usually hold development settings.
func overrideFiles() []string {
	return []string{"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"}
}

// findCompose returns the names of the compose files. If a file is missing, it reports a problem
// and returns nil.
func (c *compilation) findCompose(over *overlay) []string {
	if over.files != nil {
		return c.listedFiles(over.files, "files", c.overlayReport(over, over.files))
	}
	if text := c.variables[fileVariable]; text != "" && !c.legacy {
		files := &value{shape: list}
		for name := range strings.SplitSeq(text, cmp.Or(c.variables[separatorVariable], ":")) {
			files.items = append(files.items, &value{text: name})
		}
		return c.listedFiles(files, fileVariable, c.fileReport(c.variableOrigins[fileVariable]))
	}
	found := slices.DeleteFunc(composeFiles(), func(name string) bool { return !c.exists(name) })
	if len(found) == 0 {
		c.rep.addf(0, "", "no compose file: add one of %s", strings.Join(composeFiles(), ", "))
		return nil
	}
	for _, name := range found[1:] {
		c.fileReport(name).notef(0, "", "ignored: %s takes precedence, as in docker compose", found[0])
	}
	for _, name := range overrideFiles() {
		if c.exists(name) {
			c.fileReport(name).warnf(0, "", "ignored, although docker compose merges it; in %s, set `files: [%s, %s]` to use it, or `files: [%[2]s]` to leave it out",
				OverlayFile, found[0], name)
		}
	}
	return found[:1]
}

// listedFiles returns the compose files in a list, or nil if any entry is invalid.
func (c *compilation) listedFiles(files *value, field string, rep *report) (names []string) {
	for i, file := range files.items {
		field := fmt.Sprintf("%s[%d]", field, i)
		switch {
		case !c.checkInsideFolder(file.text, file.line, field, rep):
		case !c.exists(path.Clean(file.text)):
			rep.addf(file.line, field, "%s: no such file%s", quoted(file.text), c.onlyInEnvironments(file.text))
		default:
			names = append(names, path.Clean(file.text))
		}
	}
	if len(files.items) == 0 {
		rep.addf(files.line, field, "at least one file is needed")
	}
	if len(files.items) == 0 || len(names) < len(files.items) {
		return nil
	}
	// Compose's base folder cannot be adopted, because the names of existing volumes depend on these paths.
	if folder := path.Dir(names[0]); folder != "." {
		rep.warnf(files.line, field, "relative paths and .env start at the deployment's folder, but docker compose looks in %s; "+
			"to get that behaviour, replace the list with a compose.yaml that has `include: [{path: [%s]}]`", quoted(folder), strings.Join(names, ", "))
	}
	return names
}

// onlyInEnvironments returns the end of a message about a missing file that folders in env/ have, or "".
func (c *compilation) onlyInEnvironments(name string) string {
	folders, _ := fs.ReadDir(c.fsys.folder, environmentsFolder) // the folder is optional
	hasFile := func(folder fs.DirEntry) bool { return c.exists(EnvironmentPath(folder.Name(), name)) }
	if c.environmentName != "" || !slices.ContainsFunc(folders, hasFile) {
		return ""
	}
	return " outside of env/; first push and approve the trust.yaml that gives this cluster its environments"
}
