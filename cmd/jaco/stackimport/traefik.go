package stackimport

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// containerFiles reads files as a service's container sees them.
type containerFiles struct {
	*deployment
	service *types.ServiceConfig
}

// errHidden means that a file may exist, but is in a place that cannot be read.
var errHidden = errors.New("the file is in a volume, or in an image that was built for this service")

// locate returns the path on this machine of a path in the container.
func (c containerFiles) locate(name string) (string, error) {
	if pid := c.containerOf(c.service.Name).PID; pid != 0 {
		root := filepath.Join("/proc", strconv.Itoa(pid), "root")
		if _, err := os.Stat(root + "/."); err == nil { // only root may look there
			return filepath.Join(root, name), nil
		}
	}
	sources := map[string]string{} // by target; "" if the content is not a file of this machine
	for _, v := range c.service.Volumes {
		if sources[path.Clean(v.Target)] = ""; v.Type == types.VolumeTypeBind {
			sources[path.Clean(v.Target)] = v.Source
		}
	}
	for _, s := range c.service.Secrets {
		sources[resolveTarget("/run/secrets", cmp.Or(s.Target, s.Source))] = c.model.Secrets[s.Source].File
	}
	for _, s := range c.service.Configs {
		sources[resolveTarget("/", cmp.Or(s.Target, s.Source))] = c.model.Configs[s.Source].File
	}
	for target := resolveTarget("/", name); target != "/"; target = path.Dir(target) {
		if source, mounted := sources[target]; mounted && source != "" {
			if _, err := os.Stat(source); err != nil {
				return "", errHidden
			}
			return filepath.Join(source, strings.TrimPrefix(resolveTarget("/", name), target)), nil
		} else if mounted {
			return "", errHidden
		}
	}
	if c.service.Build != nil {
		return "", errHidden
	}
	return "", fs.ErrNotExist
}

func resolveTarget(dir, name string) string {
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join(dir, name)
}

func (c containerFiles) read(name string) ([]byte, error) {
	file, err := c.locate(name)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

// readTraefik reads the configuration of a Traefik service. Traefik uses only the first source that exists: its
// file, its flags, or its variables.
func readTraefik(files containerFiles, service proxyimport.Service) *proxyimport.Traefik {
	t := &proxyimport.Traefik{Static: traefikFlags(service.Arguments), Dynamic: map[string]string{}}
	t.ReadFile = func(name string) (string, bool) {
		data, err := files.read(name)
		return string(data), err == nil
	}
	load := func(name string, into map[string]string, isTemplate bool) (found bool) {
		data, err := files.read(name)
		if errors.Is(err, fs.ErrNotExist) {
			return false
		}
		supported := err == nil && path.Ext(name) != ".toml"
		if supported && isTemplate {
			data, supported = expandTemplate(data, service.Environment)
		}
		if !supported || !flattenYAML(data, into) {
			t.Unreadable = "Traefik's file " + name + " (only readable YAML without templates is supported)"
		}
		return true
	}
	candidates := []string{t.Static["configfile"]}
	for _, base := range []string{"/etc/traefik/traefik", "/root/.config/traefik", "/traefik"} {
		candidates = append(candidates, base+".toml", base+".yaml", base+".yml")
	}
	fromFile := map[string]string{}
	if slices.ContainsFunc(candidates, func(name string) bool { return name != "" && load(name, fromFile, false) }) {
		t.Static = fromFile
	} else if len(t.Static) == 0 {
		for name, value := range service.Environment {
			if option, found := strings.CutPrefix(name, "TRAEFIK_"); found {
				t.Static[strings.ToLower(strings.ReplaceAll(option, "_", "."))] = value
			}
		}
	}
	names, err := files.configurationFiles(t.Static["providers.file.directory"])
	if err != nil {
		t.Unreadable = "Traefik's folder " + t.Static["providers.file.directory"] + ", which cannot be read on this machine"
	}
	if name := t.Static["providers.file.filename"]; name != "" && !load(name, t.Dynamic, true) {
		t.Unreadable = "Traefik's file " + name + ", which is missing"
	}
	for _, name := range names {
		load(name, t.Dynamic, true)
	}
	return t
}

// configurationFiles lists the files that Traefik's file provider reads in a folder, which may be "".
func (c containerFiles) configurationFiles(dir string) (names []string, err error) {
	if dir == "" {
		return nil, nil
	}
	roots := []string{dir}
	for _, v := range c.service.Volumes { // files and further folders may be mounted in the folder
		if strings.HasPrefix(v.Target, path.Clean(dir)+"/") {
			roots = append(roots, v.Target)
		}
	}
	for _, root := range roots {
		found, err := c.filesBelow(root)
		if onlyHoldsMounts := root == dir && len(roots) > 1 && errors.Is(err, fs.ErrNotExist); err != nil && !onlyHoldsMounts {
			return nil, err
		}
		names = append(names, found...)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !slices.Contains([]string{".yml", ".yaml", ".toml"}, path.Ext(name)) }), nil
}

// filesBelow lists the files in a folder and its subfolders, or the file itself.
func (c containerFiles) filesBelow(name string) (names []string, err error) {
	root, err := c.locate(name)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(root); err == nil && !info.IsDir() {
		return []string{name}, nil
	}
	err = fs.WalkDir(os.DirFS(root), ".", func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, path.Join(name, file))
		}
		return err
	})
	return names, err
}

// traefikFlags returns the options among Traefik's arguments.
func traefikFlags(arguments []string) map[string]string {
	options := map[string]string{}
	for i, argument := range arguments {
		name, value, hasValue := strings.Cut(strings.TrimLeft(argument, "-"), "=")
		switch name = strings.ToLower(name); {
		case !strings.HasPrefix(argument, "-"):
			continue
		case !hasValue && i+1 < len(arguments) && !strings.HasPrefix(arguments[i+1], "-"):
			value = arguments[i+1]
		case !hasValue:
			value = "true"
		}
		if strings.HasSuffix(name, ".middlewares") && options[name] != "" { // a repeated flag extends a list
			value = options[name] + "," + value
		}
		options[name] = value
	}
	return options
}

var envTemplate = regexp.MustCompile("\\{\\{\\s*env\\s+[\"`](\\w+)[\"`]\\s*\\}\\}")

// expandTemplate replaces {{ env "NAME" }} in a file of the file provider. It reports false if the file has another template.
func expandTemplate(data []byte, environment map[string]string) ([]byte, bool) {
	text := envTemplate.ReplaceAllStringFunc(string(data), func(match string) string { return environment[envTemplate.FindStringSubmatch(match)[1]] })
	return []byte(text), !strings.Contains(text, "{{")
}

// flattenYAML adds the values of a configuration file to a map, in the form of proxyimport.Traefik. It reports
// false if the file is invalid.
func flattenYAML(data []byte, into map[string]string) bool {
	var document yaml.Node
	if yaml.Unmarshal(data, &document) != nil {
		return false
	}
	values, s := map[string]string{}, newSources(nil)
	s.walk(&document, nil, func(steps []string, value string) {
		key := strings.ToLower(strings.Join(steps, "."))
		values[key] = strings.TrimPrefix(values[key]+","+value, ",")
	})
	maps.Copy(into, values)
	return s.fields <= maxFields
}
