package tests

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cmd/jacod/config"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

var (
	// blockPath matches the first line of a YAML block, such as "# cluster.yaml" or "# cluster.yaml, a remark".
	blockPath = regexp.MustCompile(`^\s*# (\S+\.ya?ml)(?:,.*)?\n`)
	// foreignFile matches the paths of files that other programs parse.
	foreignFile = regexp.MustCompile(`\.sops\.yaml$|^\.(github|gitea|forgejo)/|^\.gitlab-ci\.yml$|(^|/)prometheus\.yml$`)
	composePath = regexp.MustCompile(`^deployments/[^/]+/(env/[^/]+/)?(compose[\w.-]*|override)\.yaml$`)
	overlayPath = regexp.MustCompile(`^deployments/[^/]+/(env/[^/]+/)?jaco\.yaml$`)
	clusterPath = regexp.MustCompile(`^(cluster|clusters/[^/]+)\.yaml$`)
)

// TestManualYAML passes each YAML block of the manual to the parser of its file.
//
// A block's first line is a comment with the file's path. The block starts at the file's top level,
// and may omit whatever excerpt's methods add. In a value, "…" stands for text that the reader fills in.
func TestManualYAML(t *testing.T) {
	files := readTextFiles(t, os.DirFS(".."))
	blocks := 0
	for _, name := range slices.Sorted(maps.Keys(files)) {
		inManual := name == "README.md" || strings.HasPrefix(name, "docs/") && !strings.HasPrefix(name, "docs/develop/")
		if !inManual || path.Ext(name) != ".md" {
			continue
		}
		page := files[name]
		for _, at := range yamlBlock.FindAllStringSubmatchIndex(page, -1) {
			blocks++
			if err := compileBlock(t, page[at[2]:at[3]]); err != nil {
				t.Errorf("%s:%d: %v", name, 1+strings.Count(page[:at[2]], "\n"), err)
			}
		}
	}
	if blocks < 50 {
		t.Errorf("found only %d YAML blocks; the test does not see the manual", blocks)
	}
}

// TestManualYAMLFindsMistakes checks that completing an excerpt hides no mistake.
func TestManualYAMLFindsMistakes(t *testing.T) {
	for block, want := range map[string]string{
		"services: {}\n":                 "first line",
		"# other.yaml\na: b\n":           "no parser",
		"# .sops.yaml\na: [\n":           "yaml:",
		"# cluster.yaml\nnode: {}\n":     "unknown field",
		"# trust.yaml\nimages: pined\n":  "images",
		"# /etc/jaco/jacod.yaml\nx: y\n": "x",
		"# deployments/shop/compose.yaml\nservices: {web: {x-jaco-drain: 1h}}\n":                "x-jaco-drain",
		"# deployments/shop/compose.yaml\nvolumes: {data: {x-jaco-backup: {schedule: soon}}}\n": "schedule",
		"# deployments/shop/jaco.yaml\nroutes: [{domain: a.example.com, service: web}]\n":       "port",
	} {
		if err := compileBlock(t, block); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q for:\n%s", err, want, block)
		}
	}
}

// compileBlock completes one YAML block, and returns the error of its file's parser.
func compileBlock(t *testing.T, block string) error {
	t.Helper()
	named := blockPath.FindStringSubmatch(block)
	if named == nil {
		return errors.New(`the first line must be a comment with the file's path, such as "# deployments/shop/compose.yaml"`)
	}
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(block), &document); err != nil {
		return err
	}
	if len(document.Content) == 0 {
		return errors.New("the block is empty")
	}
	file, e := named[1], excerpt{t, document.Content[0]}
	e.fillPlaceholders("")
	var err error
	switch {
	case foreignFile.MatchString(file):
	case composePath.MatchString(file):
		deployment := strings.Split(file, "/")[1]
		_, err = desired.CompileWith(e.completeCompose(), deployment, path.Dir(file), excerptOptions)
	case overlayPath.MatchString(file):
		deployment := strings.Split(file, "/")[1]
		_, err = desired.CompileWith(e.completeOverlay(), deployment, path.Dir(file), excerptOptions)
	case clusterPath.MatchString(file):
		e.completeCluster()
		_, err = desired.ParseCluster(e.bytes())
	case file == "trust.yaml":
		e.completeTrust()
		_, err = signing.ParseTrust(e.bytes(), func(name string) ([]byte, error) { return newKeyFile(t, name), nil })
	case file == "/etc/jaco/jacod.yaml":
		name := filepath.Join(t.TempDir(), "jacod.yaml")
		if err = os.WriteFile(name, e.bytes(), 0o600); err == nil {
			_, err = config.Load(name, "node-1", true)
		}
	default:
		err = fmt.Errorf("the test has no parser for %s", file)
	}
	return err
}

// excerptOptions grants every privilege, because the grants are in another block.
var excerptOptions = desired.Options{Ungated: true, Strict: true}
