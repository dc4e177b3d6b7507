package stackimport

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
)

// overrideFile is the compose file with the settings that the import adds.
const overrideFile = "compose.jaco.yaml"

// override is the content of overrideFile.
type override struct {
	Name     string                           `yaml:"name,omitempty"`
	Services map[string]*serviceOverride      `yaml:"services,omitempty"`
	Volumes  map[string]replace[existing]     `yaml:"volumes,omitempty"`
	Networks map[string]replace[existing]     `yaml:"networks,omitempty"`
	Secrets  map[string]replace[secretSource] `yaml:"secrets,omitempty"`
}

func newOverride() override {
	return override{
		Services: map[string]*serviceOverride{}, Volumes: map[string]replace[existing]{},
		Networks: map[string]replace[existing]{}, Secrets: map[string]replace[secretSource]{},
	}
}

func (o *override) service(name string) *serviceOverride {
	if o.Services[name] == nil {
		o.Services[name] = &serviceOverride{}
	}
	return o.Services[name]
}

type serviceOverride struct {
	behaviourOverride `yaml:",inline"`
	variablesOverride `yaml:",inline"`
	proxyOverride     `yaml:",inline"`
	networkOverride   `yaml:",inline"`
	DependsOn         map[string]dependency `yaml:"depends_on,omitempty"`
	Volumes           []mountOverride       `yaml:"volumes,omitempty"`
	Secrets           []secretOverride      `yaml:"secrets,omitempty"`
}

type dependency struct {
	Condition string `yaml:"condition"`
	Required  bool   `yaml:"required"`
}

func (s *serviceOverride) makeOptional(service string) {
	if s.DependsOn == nil {
		s.DependsOn = map[string]dependency{}
	}
	s.DependsOn[service] = dependency{Condition: types.ServiceConditionStarted}
}

// mountOverride replaces the mount with the same target.
type mountOverride struct {
	Type     string       `yaml:"type"`
	Source   string       `yaml:"source"`
	Target   string       `yaml:"target"`
	ReadOnly bool         `yaml:"read_only,omitempty"`
	Bind     *bindOptions `yaml:"bind,omitempty,flow"`
}

type bindOptions struct {
	CreateHostPath bool   `yaml:"create_host_path"`
	Propagation    string `yaml:"propagation,omitempty"`
	SELinux        string `yaml:"selinux,omitempty"`
}

// existing names a volume or network of the engine.
type existing struct {
	External bool   `yaml:"external"`
	Name     string `yaml:"name"`
	Home     string `yaml:"x-jaco-home,omitempty"`
	Shared   bool   `yaml:"x-jaco-shared,omitempty"`
}

type secretSource struct {
	File string `yaml:"file"`
}

// replace is a value that replaces the value of an earlier compose file, where Compose would merge the two.
// See replaceByKey for mappings.
type replace[T []string | existing | secretSource] struct{ value T }

// MarshalYAML implements yaml.Marshaler.
func (r replace[T]) MarshalYAML() (any, error) {
	var n yaml.Node
	err := n.Encode(r.value)
	n.Tag, n.Style = "!override", yaml.FlowStyle|yaml.TaggedStyle
	return &n, err
}

// settings is the content of jaco.yaml.
type settings struct {
	Files       []string    `yaml:"files,flow"`
	Environment []string    `yaml:"environment,omitempty,flow"`
	Profiles    []string    `yaml:"profiles,omitempty,flow"`
	Replaces    projectList `yaml:"replaces"`
	Services    []placement `yaml:"services,omitempty"`
	routes      []string    // as YAML
}

type placement struct {
	Name      string           `yaml:"name"`
	Placement desired.Strategy `yaml:"placement"`
	Hosts     []string         `yaml:"hosts,flow"`
}

// writeSettings adds overrideFile and jaco.yaml to the folder.
func (d *deployment) writeSettings() error {
	for _, file := range d.files {
		name, _ := d.inside(file)
		d.settings.Files = append(d.settings.Files, name)
	}
	if d.project != d.name {
		d.override.Name = d.project
	}
	if !reflect.DeepEqual(d.override, newOverride()) {
		text, err := d.override.text(declaredKeys(d.sources.compose))
		if err != nil {
			return fmt.Errorf("encode %s: %w", overrideFile, err)
		}
		const header = "# Settings that keep this stack's data and secrets. They override the compose files.\n" +
			"# To change a mount that is listed here, edit it here, or delete it here and edit the compose file.\n"
		d.out[overrideFile] = File{Data: []byte(header + strings.ReplaceAll(text, "$", "$$"))}
		d.settings.Files = append(d.settings.Files, overrideFile)
	}
	text, err := encode(d.settings)
	if err != nil {
		return fmt.Errorf("encode %s: %w", desired.OverlayFile, err)
	}
	if len(d.settings.routes) > 0 {
		text += "routes:\n  - " + strings.Join(d.settings.routes, "\n  - ") + "\n"
	}
	d.out[desired.OverlayFile] = File{Data: []byte(text)}
	return nil
}

// text returns the YAML of an override for compose files with the given declarations.
func (o *override) text(declared map[string]declarations) (string, error) {
	document := new(yaml.Node)
	if err := document.Encode(o); err != nil {
		return "", err
	}
	replaceByKey(document, declared)
	return encode(document)
}

func encode[T *yaml.Node | settings](document T) (string, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := encoder.Encode(document)
	return out.String(), err
}
