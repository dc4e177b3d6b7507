package fleet

import (
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// UnreadFiles returns the content of the files in the given folders that look like settings, but that no environment
// reads. The keys are paths in the repository. It omits invalid folders, and files that the compiler warns about.
func (t *Tree) UnreadFiles(folders []string) map[string]string {
	drafts, _ := t.AllDrafts() // an invalid tree has no drafts
	unread := map[string]string{}
	skipped := map[string]bool{} // files and whole folders
	for _, draft := range drafts {
		if draft.OnlyIfRunning || !slices.Contains(folders, draft.Folder) {
			continue
		}
		maps.Copy(unread, draft.settingsFiles())
		d, err := draft.compileWatched(skipped)
		if err != nil {
			skipped[draft.Folder] = true
			continue
		}
		for _, note := range d.Ignored {
			skipped[note.File] = skipped[note.File] || note.Warning
		}
	}
	maps.DeleteFunc(unread, func(file, _ string) bool { return skipped[file] || skipped[strings.Split(file, "/")[1]] })
	return unread
}

// notSettings matches the paths of examples, and of the configuration of tools, such as .sops.yaml.
var notSettings = regexp.MustCompile(`(^|[/._-])(example|sample|template|dist)s?[/._-]|(^|/)\.[^/]*\.ya?ml$`)

// settingsFiles returns the content of .env, of the encrypted files, and of the environment's own env and YAML files.
func (d Draft) settingsFiles() map[string]string {
	found := map[string]string{}
	own := desired.EnvironmentPath(d.Environment, "")
	_ = fs.WalkDir(d.files, ".", func(name string, _ fs.DirEntry, err error) error { // the compiler reports errors
		_, isEncrypted := sops.FormatOf(name)
		isInEnvironment := d.Environment != "" && path.Dir(name) == own
		isEnvOrYAML := slices.Contains([]string{".env", ".yaml", ".yml"}, path.Ext(name))
		isOwnSettings := isInEnvironment && isEnvOrYAML
		isSettings := name == ".env" || isEncrypted || isOwnSettings
		if isSettings && !notSettings.MatchString(name) {
			if data, _ := fs.ReadFile(d.files, name); len(data) > 0 {
				found[path.Join(d.Path(), name)] = string(data)
			}
		}
		return err
	})
	return found
}
