package desired

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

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
