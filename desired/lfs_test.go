package desired

import (
	"strings"
	"testing"
)

var samplePointer = "version https://git-lfs.github.com/spec/v1\noid sha256:" + strings.Repeat("4d", 32) + "\nsize 20000\n"

func TestLFSPointerIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		file, service, rest string
		mounted             bool
	}{
		"file":             {"logo.png", "volumes: ['./logo.png:/logo.png:ro']", "", true},
		"folder":           {"site/img/logo.png", "volumes: ['./site:/srv']", "", true},
		"config":           {"app.db", "configs: [c]", "configs: {c: {file: app.db}}", true},
		"plaintext secret": {"key.pem", "secrets: [s]", "secrets: {s: {file: key.pem}}", true},
		"encrypted secret": {"key.sops.txt", "secrets: [s]", "secrets: {s: {file: key.sops.txt}}", false},
		"env file":         {"app.env", "env_file: app.env", "", false},
		"raw env file":     {"app.env", "env_file: [{path: app.env, format: raw, required: false}]", "", false},
		"encrypted env":    {"app.sops.env", "env_file: app.sops.env", "", false},
		"label file":       {"labels", "label_file: labels", "", false},
		"variables":        {".env", "", "", false},
		"include":          {"more.yaml", "", "include: [more.yaml]", false},
		"jaco.yaml":        {OverlayFile, "", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := files("compose.yaml", "services: {web: {image: nginx, "+c.service+"}}\n"+c.rest, c.file, samplePointer)
			_, err := CompileWith(fsys, "shop", "deployments/shop", Options{Privileges: []string{PrivilegeClearSecrets, PrivilegeEnvSecrets}})
			wantProblem(t, err, c.file, "Git LFS pointer", "git lfs untrack")
			if _, err := CompileWith(fsys, "shop", "deployments/shop", Options{Ungated: true}); c.mounted && err != nil {
				t.Errorf("a revision that was accepted earlier no longer compiles: %v", err)
			}
		})
	}
}

func TestLFSIgnoresOtherFiles(t *testing.T) {
	fsys := files("compose.yaml", "services: {web: {image: nginx, volumes: ['./docs:/srv:ro']}}",
		"unused.png", samplePointer, "docs/before.txt", "A pointer:\n"+samplePointer, "docs/after.txt", samplePointer+"is a pointer.\n")
	if _, err := Compile(fsys, "shop", "deployments/shop"); err != nil {
		t.Error(err)
	}
}
