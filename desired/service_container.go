package desired

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
)

// reservedLabelPrefix starts the labels by which JACO identifies its containers.
const reservedLabelPrefix = "sh.jaco."

// The engine's defaults for a healthcheck that defines a test.
const (
	defaultInterval = 30 * time.Second
	defaultTimeout  = 30 * time.Second
	defaultRetries  = 3
)

// defaultStopGrace matches the default of Compose and the engine.
const defaultStopGrace = 10 * time.Second

func (b *builder) container(svc types.ServiceConfig, over *overlayService) Container {
	place := []string{"services", svc.Name}
	c := Container{
		Image:       b.image(svc),
		Command:     svc.Command,
		Entrypoint:  svc.Entrypoint,
		Labels:      b.labels(b.allLabels(svc), append(place, "labels")),
		User:        svc.User,
		WorkingDir:  svc.WorkingDir,
		Hostname:    svc.Hostname,
		Ports:       b.ports(svc),
		Networks:    b.attachments(svc, over),
		Mounts:      b.mounts(svc),
		Healthcheck: b.healthcheck(svc),
		Resources:   b.resources(svc),
		StopSignal:  svc.StopSignal,
		StopGrace:   defaultStopGrace,
		Init:        svc.Init != nil && *svc.Init,
		ReadOnly:    svc.ReadOnly,
		CapDrop:     slices.Compact(slices.Sorted(slices.Values(svc.CapDrop))),
		Ulimits:     b.ulimits(svc),
		Sysctls:     svc.Sysctls,
		ExtraHosts:  b.extraHosts(svc),
		PullPolicy:  b.pullPolicy(svc),
		ShmSize:     int64(svc.ShmSize),
		Isolation:   b.isolation(svc),
		DNS:         b.resolvers(svc),
		DNSSearch:   b.searchDomains(svc),
		Logging:     b.logging(svc),
		TTY:         svc.Tty,
		StdinOpen:   svc.StdinOpen,
		GroupAdd:    svc.GroupAdd,
		DomainName:  svc.DomainName,
		DNSOptions:  svc.DNSOpts,
		Annotations: b.annotations(svc),
		StorageOpt:  svc.StorageOpt,
		Runtime:     b.runtime(svc),
		PostStart:   b.hooks(svc.Name, "post_start", svc.PostStart),
		PreStop:     b.hooks(svc.Name, "pre_stop", svc.PreStop),
	}
	c.Environment, c.SecretEnvironment = b.environment(svc)
	b.configs(svc, &c.Mounts)
	c.Secrets = b.secrets(svc, &c.Mounts)
	b.secretChecks.separateSecretValues(svc.Name, &c)
	slices.SortFunc(c.Mounts, func(a, b Mount) int { return cmp.Compare(a.Target, b.Target) })
	if svc.StopGracePeriod != nil {
		c.StopGrace = time.Duration(*svc.StopGracePeriod)
	}
	return c
}

func (b *builder) image(svc types.ServiceConfig) string {
	place := []string{"services", svc.Name, "image"}
	if svc.Image == "" {
		if b.tree.child("services").child(svc.Name).get("image") != nil || !b.refusedBuild(svc.Name) {
			b.failf(place, "an image is missing")
		}
		return ""
	}
	if _, err := reference.ParseNormalizedNamed(svc.Image); err != nil {
		b.failf(place, "%s is not a valid image reference: %s", quoted(svc.Image), err)
	}
	b.checkPinned(svc)
	return svc.Image
}

// refusedBuild reports whether the service's build field was already refused, which makes a
// separate problem about the missing image redundant.
func (b *builder) refusedBuild(service string) bool {
	field := "services." + service + ".build"
	return slices.ContainsFunc(*b.rep.problems, func(p Problem) bool { return p.Field == field })
}

// environment merges a service's env_file and environment fields as Compose does. Later files
// override earlier files, and the environment field overrides all files. Encrypted files contribute
// only their variable names.
func (b *builder) environment(svc types.ServiceConfig) (map[string]string, []SecretEnvironment) {
	own := map[string]string{}
	for name, v := range svc.Environment {
		if v != nil {
			own[name] = *v
		} else if outer, ok := b.variablesAt("services", svc.Name, "environment", name)[name]; ok {
			own[name] = outer
			b.expander.usedProjectName = b.expander.usedProjectName || name == projectNameVariable
		}
	}
	env, secret := map[string]string{}, secretNames{}
	for i, file := range svc.EnvFiles {
		if isEncrypted(file.Path) {
			for _, name := range secret.add(b.envSecret(svc.Name, i, file)) {
				delete(env, name)
			}
			continue
		}
		for name, v := range b.envFile(svc.Name, i, file, own, env) {
			env[name] = v
			secret.drop(name)
		}
	}
	var encrypted []string
	for _, file := range secret.files {
		encrypted = append(encrypted, file.Names...)
	}
	slices.Sort(encrypted)
	for name := range svc.Environment {
		secret.drop(name)
		v, ok := own[name]
		if len(encrypted) > 0 {
			b.secretChecks.checkHiddenSecret(svc.Name, name, ok, encrypted)
		}
		if ok {
			env[name] = v
		} else {
			_, inFile := env[name]
			b.secretChecks.checkMissingValue(svc.Name, name, inFile)
			delete(env, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		b.budget.spend(len(env[name]), 1)
		if hasPlaceholder(name) {
			b.failf([]string{"services", svc.Name, "environment"}, "the name %s contains an encrypted variable; use it only in values", quoted(b.expander.display(name)))
		} else if err := envNameError(name); err != nil {
			b.failf([]string{"services", svc.Name, "environment"}, "%s: %s", quoted(name), err)
		}
	}
	if len(env) == 0 {
		env = nil
	}
	return env, secret.files
}

// envFile reads one file that a service lists in env_file. The map own holds the variables of the
// service's environment field. The map before holds the variables from earlier files.
func (b *builder) envFile(service string, i int, file types.EnvFile, own, before map[string]string) map[string]string {
	at := locate(b.tree, b.itemSteps(service, "env_file", i))
	if file.Format != "" && file.Format != rawFormat {
		b.rep.addf(at.line, at.name, "%s",
			refused(notPlanned, "format "+quoted(file.Format)+" is not supported; use raw, or remove format to read the file as docker compose does"))
		return nil
	}
	file.Path = b.resolvePath(at.line, file.Path)
	if !b.checkEnvInsideFolder(file.Path, at.line, at.name, b.rep) {
		return nil
	}
	values, err := b.readEnv(file.Path, envSource{
		raw: file.Format == rawFormat, before: before,
		outer: func(name string) (string, bool) {
			if v, ok := b.fileVariables(at)[name]; ok {
				return v, true
			}
			v, ok := own[name]
			return v, ok
		},
	})
	if err != nil && (bool(file.Required) || !errors.Is(err, fs.ErrNotExist)) {
		b.rep.addf(at.line, at.name, "%s: %s", quoted(file.Path), readError(err))
	}
	b.noteEnvFile(path.Clean(file.Path), values)
	return values
}

// fileVariables returns the variables for an env_file or label_file. Docker Compose reads these files last, so the
// variables of an included project no longer apply.
func (b *builder) fileVariables(at place) map[string]string {
	if b.legacy {
		return b.sourceOf(at.line).variables
	}
	return b.variables
}

// allLabels merges a service's label_file and labels fields. The labels field takes precedence.
func (b *builder) allLabels(svc types.ServiceConfig) map[string]string {
	if len(svc.LabelFiles) == 0 {
		return svc.Labels
	}
	all := map[string]string{}
	for i, file := range svc.LabelFiles {
		at := locate(b.tree, b.itemSteps(svc.Name, "label_file", i))
		file = b.resolvePath(at.line, file)
		if !b.checkInsideFolder(file, at.line, at.name, b.rep) {
			continue
		}
		values, err := b.readEnv(file, envSource{outer: func(name string) (string, bool) { v, ok := b.fileVariables(at)[name]; return v, ok }})
		if err != nil {
			b.rep.addf(at.line, at.name, "%s: %s", quoted(file), readError(err))
		}
		maps.Copy(all, values)
	}
	maps.Copy(all, svc.Labels)
	return all
}

// labels validates and copies a set of labels. It returns nil for an empty set.
func (b *builder) labels(labels map[string]string, place []string) map[string]string {
	if len(labels) == 0 {
		return nil
	}
	out := make(map[string]string, len(labels))
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		if strings.HasPrefix(name, reservedLabelPrefix) {
			b.failf(append(slices.Clone(place), name), "refused, not planned: labels that start with %s are reserved for JACO", reservedLabelPrefix)
		}
		out[name] = labels[name]
	}
	return out
}

func (b *builder) healthcheck(svc types.ServiceConfig) *Healthcheck {
	check := svc.HealthCheck
	if check == nil {
		return nil
	}
	place := []string{"services", svc.Name, "healthcheck", "test"}
	test := []string(check.Test)
	if check.Disable || len(test) > 0 && test[0] == "NONE" {
		return &Healthcheck{Disable: true}
	}
	h := &Healthcheck{Test: test}
	if len(test) > 0 {
		if test[0] != "CMD" && test[0] != "CMD-SHELL" || len(test) < 2 {
			b.failf(place, "must start with NONE, or with CMD or CMD-SHELL and a command")
		}
		h.Interval, h.Timeout, h.Retries = defaultInterval, defaultTimeout, defaultRetries
	}
	set := func(to *time.Duration, from *types.Duration) {
		if from != nil && *from != 0 {
			*to = time.Duration(*from)
		}
	}
	set(&h.Interval, check.Interval)
	set(&h.Timeout, check.Timeout)
	set(&h.StartPeriod, check.StartPeriod)
	if check.Retries != nil {
		if *check.Retries > math.MaxInt32 {
			b.failf([]string{"services", svc.Name, "healthcheck", "retries"}, "the number is too large")
		} else if *check.Retries > 0 {
			h.Retries = int(*check.Retries)
		}
	}
	return h
}

func (b *builder) extraHosts(svc types.ServiceConfig) []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(svc.ExtraHosts)) {
		for _, address := range svc.ExtraHosts[name] {
			place := []string{"services", svc.Name, "extra_hosts", name}
			if _, err := netip.ParseAddr(address); address == hostGateway {
				b.noteHostGateway(svc, name)
			} else if err != nil {
				b.failf(place, "%s is neither an address nor %s", quoted(address), hostGateway)
			}
			out = append(out, name+":"+address)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

func (b *builder) pullPolicy(svc types.ServiceConfig) PullPolicy {
	switch svc.PullPolicy {
	case "", types.PullPolicyMissing, types.PullPolicyIfNotPresent:
		return PullMissing
	case types.PullPolicyAlways:
		return PullAlways
	case types.PullPolicyNever:
		return PullNever
	case types.PullPolicyBuild:
		b.notef([]string{"services", svc.Name, "pull_policy"}, "treated as missing, because JACO never builds images")
		return PullMissing
	}
	if svc.PullPolicy == "daily" || svc.PullPolicy == "weekly" || strings.HasPrefix(svc.PullPolicy, "every_") {
		b.notef([]string{"services", svc.Name, "pull_policy"}, "treated as always: the image is pulled whenever a container is created")
		return PullAlways
	}
	b.failf([]string{"services", svc.Name, "pull_policy"}, "%s", refused(notPlanned,
		fmt.Sprintf("%s is not one of always, missing, if_not_present, never", quoted(svc.PullPolicy))))
	return PullMissing
}

// runtimeNamespaces are the annotation namespaces that containerd, its plugins and the common OCI
// runtimes interpret. Whole namespaces are listed, so that keys added to them later are covered.
var runtimeNamespaces = []string{
	"bundle", "org.systemd", "org.criu", "org.opencontainers", // runc
	"run.oci", "krun", "module.wasm", "org.youki", // crun, youki
	"io.containerd", "containerd.io", "io.kubernetes", "io.cri-o", "io.containers", "io.podman", "com.docker", "org.mobyproject",
	"io.katacontainers", "com.github.containers", "dev.gvisor", "com.urunc", "io.microsoft", "com.nvidia", "nvidia.com", "io.nestybox",
}

// pluginDomains are the domains of annotations, written DOMAIN/NAME, that inject devices and mounts.
var pluginDomains = []string{"cdi.k8s.io", "nri.io", "noderesource.dev"}

// annotations returns a service's annotations and records the privileges that they need. With a
// runtime other than the default, every annotation needs a privilege, because JACO does not know
// which keys that runtime interprets.
func (b *builder) annotations(svc types.ServiceConfig) map[string]string {
	otherRuntime := svc.Runtime != "" && svc.Runtime != "runc"
	for _, key := range slices.Sorted(maps.Keys(svc.Annotations)) {
		if otherRuntime || isRuntimeAnnotation(key) {
			b.need(privilegeAnnotation+key, "the container runtime may act on this annotation", "services", svc.Name, "annotations", key)
		}
	}
	return svc.Annotations
}

// isRuntimeAnnotation reports whether a key is in a namespace that a known runtime interprets.
func isRuntimeAnnotation(key string) bool {
	domain, _, _ := strings.Cut(strings.ToLower(key), "/")
	if strings.HasPrefix(domain, "org.opencontainers.image.") { // descriptive metadata
		return false
	}
	return slices.ContainsFunc(runtimeNamespaces, func(n string) bool { return strings.HasPrefix(domain+".", n+".") }) ||
		slices.ContainsFunc(pluginDomains, func(d string) bool { return strings.HasSuffix("."+domain, "."+d) })
}

// Hook is a command that runs inside a container after it starts or before it stops.
type Hook struct {
	Command     []string
	User        string            `json:",omitempty"` // "" means the container's user
	WorkingDir  string            `json:",omitempty"`
	Environment map[string]string `json:",omitempty"` // added to the container's environment
	Privileged  bool              `json:",omitempty"`
}

// hooks reads post_start or pre_stop of a service.
func (b *builder) hooks(service, field string, hooks []types.ServiceHook) []Hook {
	var out []Hook
	for i, h := range hooks {
		at := []string{"services", service, field, strconv.Itoa(i)}
		if len(h.Command) == 0 {
			b.failf(at, "a command is missing")
		}
		hook := Hook{Command: h.Command, User: h.User, WorkingDir: h.WorkingDir, Privileged: h.Privileged}
		for _, name := range slices.Sorted(maps.Keys(h.Environment)) {
			value, ok := b.variablesAt(append(slices.Clone(at), "environment", name)...)[name]
			if v := h.Environment[name]; v != nil {
				value, ok = *v, true
			}
			if err := envNameError(name); err != nil {
				b.failf(append(slices.Clone(at), "environment"), "%s: %s", quoted(name), err)
			}
			b.secretChecks.refuseSecret(value, append(slices.Clone(at), "environment", name)...)
			if ok && hook.Environment == nil {
				hook.Environment = map[string]string{}
			}
			if ok {
				hook.Environment[name] = value
			}
		}
		if hook.Privileged {
			b.need(PrivilegePrivileged, whyWeakensIsolation, append(slices.Clone(at), "privileged")...)
		}
		out = append(out, hook)
	}
	return out
}

func hookFields(h *Hook) (f encodedFields) {
	f.texts("command", h.Command)
	f.text("user", h.User)
	f.text("working_dir", h.WorkingDir)
	f.pairs("environment", h.Environment)
	f.flag("privileged", h.Privileged)
	return f
}

// HealthcheckDefaults records which fields of a Healthcheck hold the engine's default because the
// compose file does not set them. The spec hash covers those defaults, so they cannot be left zero.
type HealthcheckDefaults struct{ Interval, Timeout, Retries bool }

func healthcheckDefaults(check *types.HealthCheckConfig) HealthcheckDefaults {
	if check == nil {
		return HealthcheckDefaults{}
	}
	return HealthcheckDefaults{
		Interval: check.Interval == nil || *check.Interval == 0,
		Timeout:  check.Timeout == nil || *check.Timeout == 0,
		Retries:  check.Retries == nil || *check.Retries == 0,
	}
}

// DeclaredHealthcheck returns the healthcheck with only the fields that the compose file sets. The
// engine takes each zero field from the image's HEALTHCHECK.
func (s *Service) DeclaredHealthcheck() *Healthcheck {
	if s.Container.Healthcheck == nil {
		return nil
	}
	h := *s.Container.Healthcheck
	if s.HealthcheckDefaults.Interval {
		h.Interval = 0
	}
	if s.HealthcheckDefaults.Timeout {
		h.Timeout = 0
	}
	if s.HealthcheckDefaults.Retries {
		h.Retries = 0
	}
	return &h
}
