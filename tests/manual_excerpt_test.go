package tests

import (
	"crypto/ed25519"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"go.yaml.in/yaml/v3"
	"golang.org/x/crypto/ssh"
)

// excerpt is a value in a YAML block of the manual. Its methods add the parts that an example may omit.
// They never replace a value that the example has, except for placeholders.
type excerpt struct {
	t    *testing.T
	node *yaml.Node // nil if the value is absent
}

func parseExcerpt(t *testing.T, text string) excerpt {
	t.Helper()
	var document yaml.Node
	if err := yaml.Unmarshal([]byte(text), &document); err != nil {
		t.Fatal(err)
	}
	return excerpt{t, document.Content[0]}
}

func (e excerpt) bytes() []byte {
	data, err := yaml.Marshal(e.node)
	if err != nil {
		e.t.Fatal(err)
	}
	return data
}

func (e excerpt) is(kind yaml.Kind) bool { return e.node != nil && e.node.Kind == kind }

// get returns the value of a mapping's key.
func (e excerpt) get(key string) excerpt {
	if i := slices.Index(e.names(), key); i >= 0 && e.is(yaml.MappingNode) {
		return excerpt{e.t, e.node.Content[2*i+1]}
	}
	return excerpt{t: e.t}
}

// ensure is like get, but first adds an absent key, with the value in the YAML text.
func (e excerpt) ensure(key, text string) excerpt {
	if e.is(yaml.MappingNode) && e.get(key).node == nil {
		e.node.Content = append(e.node.Content, stringNode(key), parseExcerpt(e.t, text).node)
	}
	return e.get(key)
}

// children returns the values of a mapping, or the items of a list.
func (e excerpt) children() (all []excerpt) {
	if e.node == nil {
		return nil
	}
	for i, child := range e.node.Content {
		if e.is(yaml.SequenceNode) || i%2 == 1 {
			all = append(all, excerpt{e.t, child})
		}
	}
	return all
}

// names returns the keys of a mapping, the text of a scalar, or the scalars and sources in a list.
func (e excerpt) names() (all []string) {
	switch {
	case e.is(yaml.ScalarNode):
		all = append(all, e.node.Value)
	case e.is(yaml.MappingNode):
		for i := 0; i < len(e.node.Content); i += 2 {
			all = append(all, e.node.Content[i].Value)
		}
	case e.is(yaml.SequenceNode):
		for _, item := range e.children() {
			if item.is(yaml.MappingNode) {
				item = item.get("source")
			}
			all = append(all, item.names()...)
		}
	}
	return all
}

// find returns the names below each occurrence of the keys, at any depth.
func (e excerpt) find(keys ...string) (all []string) {
	for _, key := range keys {
		all = append(all, e.get(key).names()...)
	}
	for _, child := range e.children() {
		all = append(all, child.find(keys...)...)
	}
	return all
}

// fillPlaceholders replaces each value that contains "…" with a valid value. e is the value of key.
func (e excerpt) fillPlaceholders(key string) {
	for i, child := range e.children() {
		if e.is(yaml.MappingNode) {
			key = e.names()[i]
		}
		child.fillPlaceholders(key)
	}
	text, digest := e.node.Value, strings.Repeat("ab", 32)
	switch {
	case !strings.Contains(text, "…"):
	case strings.HasPrefix(text, "ssh-"):
		e.node.Value = newPublicKey(e.t)
	case strings.HasPrefix(text, "SHA256:"):
		e.node.Value = "SHA256:" + strings.Repeat("A", 43)
	case strings.Contains(text, "sha256:"):
		image, _, _ := strings.Cut(text, "sha256:")
		e.node.Value = image + "sha256:" + digest
	case key == "amd64" || key == "arm64":
		e.node.Value = digest
	case key == "url":
		e.node.Value = "https://example.com/jacod-{arch}"
	default:
		e.node.Value = "-----BEGIN AGE ENCRYPTED FILE-----"
	}
}

func newPublicKey(t *testing.T) string {
	t.Helper()
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

// newKeyFile returns the content of a file in keys/.
func newKeyFile(t *testing.T, name string) []byte {
	t.Helper()
	if strings.HasSuffix(name, "allowed_signers") {
		return []byte("* " + newPublicKey(t))
	}
	return []byte(newPublicKey(t))
}

// completeTrust adds the required fields of trust.yaml, and the usual signers and environments.
func (e excerpt) completeTrust() {
	e.ensure("version", "1")
	e.ensure("root", "{signers: [alice]}")
	e.ensure("environments", "[staging, qa, prod]")
	signers := e.ensure("signers", "{}")
	for _, name := range []string{"alice", "bob", "carol"} {
		signers.ensure(name, "{keys: [keys/"+name+".pub]}")
	}
	signers.ensure("ci", "{class: bot, keys: [keys/ci.pub]}")
}

// completeCluster adds a backup target to a section of cluster.yaml that needs one.
func (e excerpt) completeCluster() {
	e.get("backup").ensure("targets", "{nas: {path: /mnt/nas/jaco}}")
}

// completeOverlay returns a deployment's folder with e as its jaco.yaml.
func (e excerpt) completeOverlay() fstest.MapFS {
	compose := parseExcerpt(e.t, "services: {web: {}}")
	for _, name := range e.find("service", "name") {
		compose.get("services").ensure(name, "{}")
	}
	for _, name := range e.find("networks") {
		compose.ensure("networks", "{}").ensure(name, "{}")
	}
	for _, name := range e.find("basic") {
		compose.ensure("secrets", "{}").ensure(name, "{file: "+name+".sops.txt}")
	}
	for _, name := range e.find("tls") {
		if !slices.Contains([]string{"auto", "internal", "off"}, name) {
			compose.ensure("secrets", "{}").ensure(name, "{file: "+name+".sops.yaml}")
		}
	}
	folder := compose.completeCompose()
	folder["jaco.yaml"] = &fstest.MapFile{Data: e.bytes()}
	for _, name := range e.get("files").names() {
		folder[name] = folder["compose.yaml"]
	}
	addNamedFiles(e.t, folder, e.find("environment", "unavailable_page"))
	return folder
}

// unsetVariable matches a variable without a default.
var unsetVariable = regexp.MustCompile(`\$\{(\w+)(?:\}|:?\?)`)

// completeCompose returns a deployment's folder with e as its compose.yaml.
func (e excerpt) completeCompose() fstest.MapFS {
	services := e.ensure("services", "{}")
	for _, name := range e.find("depends_on", "service") {
		services.ensure(name, `{healthcheck: {test: [CMD, "true"]}}`)
	}
	e.completeVolumes()
	if len(services.names()) == 0 {
		services.ensure("web", "{}")
	}
	var tags string
	for _, service := range append(services.children(), e.get("jobs").children()...) {
		if service.get("x-jaco-update").node != nil {
			tags += variablesOf(service.ensure("image", `"example/app:${TAG}"`).bytes())
		}
		service.ensure("image", "example/app:1")
		for _, name := range service.get("networks").names() {
			e.ensure("networks", "{}").ensure(name, "{}")
		}
		for _, name := range service.get("secrets").names() {
			e.ensure("secrets", "{}").ensure(name, "{file: "+name+".sops.txt}")
		}
	}
	values := variablesOf(e.bytes())
	for line := range strings.Lines(tags) {
		values = strings.ReplaceAll(values, line, "")
	}
	folder := fstest.MapFS{"compose.yaml": {Data: e.bytes()}, ".env": {Data: []byte(values)}, "images.env": {Data: []byte(tags)}}
	addNamedFiles(e.t, folder, e.find("file", "env_file"))
	return folder
}

// completeVolumes declares each mounted volume, and mounts each declared volume.
func (e excerpt) completeVolumes() {
	var mounted []string
	for _, mount := range slices.Concat(e.get("services").find("volumes"), e.get("jobs").find("volumes")) {
		if name, _, _ := strings.Cut(mount, ":"); !strings.ContainsAny(name, "/.$") {
			mounted = append(mounted, name)
			e.ensure("volumes", "{}").ensure(name, "{}")
		}
	}
	for _, name := range e.get("volumes").names() {
		if !slices.Contains(mounted, name) {
			e.get("services").ensure("user-of-"+name, `{volumes: ["`+name+`:/data"]}`)
		}
	}
}

// variablesOf returns an env file that sets the variables of a YAML text.
func variablesOf(text []byte) string {
	var lines []string
	for _, match := range unsetVariable.FindAllSubmatch(text, -1) {
		lines = append(lines, string(match[1])+"=1.4.0\n")
	}
	return strings.Join(lines, "")
}

// encryptedSamples holds a file that sops has encrypted, for each extension.
var encryptedSamples = map[string]string{
	".env": "dotenv/db.sops.env", ".json": "json/all.sops.json", ".txt": "binary/token.sops.txt", ".yaml": "yaml/all.sops.yaml",
}

// addNamedFiles adds the files that the folder lacks.
func addNamedFiles(t *testing.T, folder fstest.MapFS, names []string) {
	t.Helper()
	for _, name := range names {
		data := []byte("NAME=value\n")
		if strings.Contains(name, ".sops.") {
			var err error
			if data, err = os.ReadFile("../desired/sops/testdata/good/" + encryptedSamples[path.Ext(name)]); err != nil {
				t.Fatalf("no sample for %s: %v", name, err)
			}
		}
		if name = path.Clean(name); folder[name] == nil {
			folder[name] = &fstest.MapFile{Data: data}
		}
	}
}
