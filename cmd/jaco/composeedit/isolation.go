package composeedit

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/proxyimport"
)

// Isolation is an override file that separates a new environment from the data and the traffic of production.
type Isolation struct {
	Text []byte
	// Differences describes each setting that the environment does not inherit.
	Differences []string
	// Replaced names the variables that get the environment's domain.
	Replaced []string
	// Copies lists the files of the nodes of which the environment mounts a copy. Each copy has the file's base name.
	Copies []string
}

// IsolationOptions holds the options of Isolate.
type IsolationOptions struct {
	HasLabelFile bool // the shared files use label_file
	Preview      bool
	Hosts        Hosts
	HostFiles    []string // the host paths that are regular files
	// WithOwnVariables is the deployment once the environment's env files have Hosts.Assignments.
	WithOwnVariables *desired.Deployment
}

// isolator builds an Isolation.
type isolator struct {
	*document
	deployment   *desired.Deployment
	hasLabelFile bool
	written      []string // the host paths with data to which a service writes
	hostFiles    []string
	copies       []string          // the hostFiles that are mounted
	volumes      map[string]string // the new relative path for each host path or volume
	differences  []string
}

// Isolate returns the override file for a deployment that was compiled from the shared files, with desired.Options.KeepProxyLabels.
func Isolate(d *desired.Deployment, options IsolationOptions) (result Isolation, err error) {
	i := &isolator{deployment: d, hasLabelFile: options.HasLabelFile, hostFiles: options.HostFiles,
		volumes: map[string]string{}}
	for _, s := range d.Services {
		for _, m := range s.Container.Mounts {
			if m.Kind == desired.BindMount && !m.ReadOnly && !isSystemPath(m.Source) {
				i.written = append(i.written, m.Source)
			}
		}
	}
	header := "# Overrides the shared compose files in " + d.Environment + ". To see the result, run: jaco status plan --config " + d.Reference() + "\n"
	result.Text, err = edit([]byte(header), func(doc *document) {
		i.document = doc
		doc.mapping(doc.root, "services")
		for at := range d.Services {
			i.removePorts(&d.Services[at])
			i.removeProxySettings(&d.Services[at])
			i.replaceMounts(&d.Services[at])
			result.Replaced = append(result.Replaced, i.replaceHosts(&d.Services[at], options)...)
			if options.Preview {
				i.limitResources(&d.Services[at])
			}
		}
		i.resetVolumes()
		i.resetNetworks()
	})
	result.Differences = i.differences
	result.Copies = slices.Compact(slices.Sorted(slices.Values(i.copies)))
	return result, err
}

// isSystemPath reports whether a host path gives access to the node, so that an empty volume cannot replace it.
func isSystemPath(hostPath string) bool {
	roots := []string{"/dev", "/proc", "/run", "/sys", "/var/run", "/etc/localtime", "/etc/timezone"}
	return hostPath == "/" || slices.ContainsFunc(roots, func(root string) bool { return desired.PathWithin(hostPath, root) })
}

func (i *isolator) notef(format string, args ...any) {
	i.differences = append(i.differences, fmt.Sprintf(format, args...))
}

// replacement returns an empty mapping that replaces the mapping of an earlier file.
func replacement() *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!override", Style: yaml.FlowStyle}
}

// verbatim returns a string in which Compose expands no variable.
func verbatim(text string) *yaml.Node { return word(strings.ReplaceAll(text, "$", "$$")) }

func (i *isolator) removePorts(s *desired.Service) {
	if len(s.Container.Ports) > 0 {
		i.set(i.service(s), "ports", reset())
		i.notef("%s publishes no host port", s.Name)
	}
}

func (i *isolator) removeProxySettings(s *desired.Service) {
	c := &s.Container
	for _, name := range proxyimport.HostVariables(c.Environment) {
		i.set(i.mapping(i.service(s), "environment"), name, word(""))
		i.notef("%s has an empty %s", s.Name, name)
	}
	keys := slices.Concat(slices.Sorted(maps.Keys(c.Labels)), slices.Sorted(maps.Keys(c.SecretFields.Labels)))
	if !slices.ContainsFunc(keys, proxyimport.IsLabel) {
		return
	}
	labels := replacement()
	i.set(labels, proxyimport.TraefikEnable, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: "false"})
	for _, key := range keys {
		if value, isPlain := c.Labels[key]; isPlain && !proxyimport.IsLabel(key) {
			labels.Content = append(labels.Content, word(key), verbatim(value))
		}
	}
	i.set(i.service(s), "labels", labels)
	if i.hasLabelFile {
		i.set(i.service(s), "label_file", reset())
	}
	i.notef("%s has no labels for other proxies", s.Name)
}

// replaceHosts overrides the variables that name a domain of production, whichever file sets them, and lists them. An encrypted
// variable stays a reference, and a value that looks like a secret is not copied.
func (i *isolator) replaceHosts(s *desired.Service, options IsolationOptions) (replaced []string) {
	values := map[string]string{} // in the syntax of a compose file
	emptied := proxyimport.HostVariables(s.Container.Environment)
	for name, value := range s.Container.Environment {
		if !desired.LooksSecret(name, value) && !slices.Contains(emptied, name) {
			values[name] = verbatim(value).Value
		}
	}
	cannotCopy := func(part desired.SecretPart) bool { return part.Operator != "" || desired.LooksSecret("", part.Text) }
	for name, text := range s.Container.SecretValues {
		if !slices.ContainsFunc(text, cannotCopy) {
			values[name] = text.String()
		}
	}
	derived := cmp.Or(options.WithOwnVariables, i.deployment).Service(s.Name).Container.Environment
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if value := options.Hosts.Replace(values[name]); value != values[name] {
			if verbatim(derived[name]).Value != value { // an override would fix the value's other variables
				i.set(i.mapping(i.service(s), "environment"), name, word(value))
			}
			replaced = append(replaced, s.Name+": "+name+"="+desired.HideSecrets("environment."+name, value))
		}
	}
	return replaced
}

// The limits of a preview's containers, unless the shared files set others.
const (
	previewMemoryMiB = 512
	previewPids      = "512"
)

// limitResources adds the missing limits, and removes the reservations. It also resets fields that the shared files do not have
// yet, because a later value under deploy.resources would conflict with these limits.
func (i *isolator) limitResources(s *desired.Service) {
	service := i.service(s)
	limits := flowMapping()
	if s.Container.Resources.MemoryLimit == 0 {
		limit := fmt.Sprintf("%dm", max(previewMemoryMiB, s.Container.Resources.MemoryReservation>>20))
		i.set(service, "mem_limit", scalar(limit))
		i.set(limits, "memory", reset())
		i.notef("%s has `mem_limit: %s`", s.Name, limit)
	}
	if s.Container.Resources.PidsLimit == 0 {
		i.set(service, "pids_limit", scalar(previewPids))
		i.set(limits, "pids", reset())
	}
	i.set(service, "mem_reservation", reset())
	if !s.Triggered() { // a job has no deploy section
		i.set(service, "ports", reset()) // a later port of a shared file belongs to production
		i.set(i.mapping(service, "deploy"), "resources", flowMapping(scalar("reservations"), reset(), scalar("limits"), limits))
	}
}

// flowMapping returns a mapping on one line. The arguments alternate between keys and values.
func flowMapping(content ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: content}
}

// replaceMounts mounts a volume in place of each host path that holds production's data, and a copy in place of
// such a file. It also removes x-jaco-backup from mounts. It writes relative paths, because only their volumes are
// given to the service's user.
func (i *isolator) replaceMounts(s *desired.Service) {
	mounts := &yaml.Node{Kind: yaml.SequenceNode}
	for _, m := range s.Container.Mounts {
		var source string
		holdsData := slices.ContainsFunc(i.written, func(written string) bool { return desired.PathsOverlap(written, m.Source) })
		isHostData := m.Kind == desired.BindMount && holdsData && !isSystemPath(m.Source)
		isFile := slices.Contains(i.hostFiles, m.Source)
		switch declared := i.deployment.Volume(m.Volume); {
		case isHostData && isFile:
			source = path.Base(m.Source)
			i.copies = append(i.copies, m.Source)
			i.notef("%s has its own copy of %s", s.Name, m.Source)
		case isHostData:
			source = i.folderFor(m.Source)
			i.notef("%s has the volume %s in place of %s", s.Name, folderPrefix+source, m.Source)
		case m.Kind == desired.VolumeMount && declared != nil && declared.Folder && declared.Backup != nil:
			source = i.folderFor(strings.TrimPrefix(m.Volume, folderPrefix))
		default:
			continue
		}
		mount := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle, Content: []*yaml.Node{
			scalar("type"), scalar("bind"), scalar("source"), word("./" + source), scalar("target"), verbatim(m.Target),
		}}
		if m.ReadOnly {
			i.set(mount, "read_only", scalar("true"))
		}
		i.set(mount, "x-jaco-backup", reset()) // a later mount inherits this key
		mounts.Content = append(mounts.Content, mount)
	}
	if len(mounts.Content) > 0 {
		i.set(i.service(s), "volumes", mounts)
	}
}

var unusableInName = regexp.MustCompile(`[^a-zA-Z0-9]+`)

// folderPrefix starts the name of the volume for a relative path that is not in the repository.
const folderPrefix = "folder-"

// folderFor returns the relative path that replaces a host path. It is named after the last element of the host path.
func (i *isolator) folderFor(hostPath string) string {
	if i.volumes[hostPath] == "" {
		const maxStem = 40
		stem := strings.Trim(unusableInName.ReplaceAllString(strings.ToLower(path.Base(hostPath)), "-"), "-")
		stem = strings.TrimSuffix("own-"+stem[:min(len(stem), maxStem)], "-")
		name, taken := stem, slices.Collect(maps.Values(i.volumes))
		for n := 2; i.deployment.Volume(folderPrefix+name) != nil || slices.Contains(taken, name); n++ {
			name = fmt.Sprint(stem, "-", n)
		}
		i.volumes[hostPath] = name
	}
	return i.volumes[hostPath]
}

// resetVolumes declares every volume without settings, so that it also ignores a backup or restore that is added to a shared file later.
func (i *isolator) resetVolumes() {
	for _, v := range i.deployment.Volumes {
		settings := replacement()
		if v.Shared {
			i.set(settings, "x-jaco-shared", scalar("true"))
		}
		i.set(i.mapping(i.root, "volumes"), v.Name, settings)
		if v.Engine != "" || v.From != "" || v.Driver != "" || len(v.Options) > 0 {
			i.notef("the volume %s is a plain volume of this environment", v.Name)
		}
	}
	for _, hostPath := range slices.Sorted(maps.Keys(i.volumes)) {
		settings := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		if i.hasSeveralWriters(hostPath) {
			i.set(settings, "x-jaco-shared", scalar("true"))
		}
		i.set(i.mapping(i.root, "volumes"), folderPrefix+i.volumes[hostPath], settings)
	}
}

// hasSeveralWriters reports whether the replicas of a service share a host path.
func (i *isolator) hasSeveralWriters(hostPath string) bool {
	return slices.ContainsFunc(i.deployment.Services, func(s desired.Service) bool {
		return s.Replicas > 1 && slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool {
			return (m.Source == hostPath || m.Volume == folderPrefix+hostPath) && !m.ReadOnly
		})
	})
}

func (i *isolator) resetNetworks() {
	for _, n := range i.deployment.Networks {
		if n.Engine == "" {
			continue
		}
		settings := replacement()
		if n.Internal {
			i.set(settings, "internal", scalar("true"))
		}
		i.set(i.mapping(i.root, "networks"), n.Name, settings)
		i.notef("the network %s is not shared with other deployments (docs/deploy/environments.md#replace-a-host-file-or-a-shared-network)", n.Name)
	}
}
