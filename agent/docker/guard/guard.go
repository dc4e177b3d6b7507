// Package guard checks requests to the Docker Engine against the privileges of a revision.
//
// The compose compiler lists the privileges that a compose file needs, and the verifier refuses a
// revision that was not granted all of them. This package is a second check, on the request that is
// actually sent, in case that list or the translation to a request is wrong. It deliberately
// imports no other JACO package and duplicates their rules: do not share code with them.
package guard

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
)

// ErrRefused is wrapped by every error of this package.
var ErrRefused = errors.New("refused by the agent's privilege check")

// Grant describes what one container may use.
type Grant struct {
	// Deployment is the container's deployment. The container may use volumes and networks that are
	// named after this deployment.
	Deployment string
	// Privileges are written as in `allow` of trust.yaml.
	Privileges []string
	// Files are the host paths of the secrets and repository files that the agent wrote for the
	// container.
	Files []string
	// Roots maps the name of each volume that exposes a host directory to the path of that
	// directory.
	Roots map[string]string
	// Sibling is the ID of another container of the same deployment, whose network this container
	// may share.
	Sibling string
}

func (g *Grant) has(privilege string) bool { return slices.Contains(g.Privileges, privilege) }

// require returns an error if the given privilege was not granted. The parameter field names the
// part of the request that needs the privilege.
func (g *Grant) require(privilege, field string) error {
	if g.has(privilege) {
		return nil
	}
	return refuse("%s needs the privilege %q, which was not granted to this revision: add it to `allow` in trust.yaml and commit the deployment again",
		field, privilege)
}

func refuse(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...))
}

// CheckCreate checks a request to create a container.
func (g *Grant) CheckCreate(request client.ContainerCreateOptions) error {
	if err := checkFields(createFields, request); err != nil {
		return err
	}
	host := cmp.Or(request.HostConfig, &container.HostConfig{})
	errs := []error{g.checkIsolation(host), g.checkNetworkMode(host.NetworkMode), g.checkMounts(host), g.checkRuntime(host), g.checkLogging(host.LogConfig)}
	if request.NetworkingConfig != nil {
		for name := range request.NetworkingConfig.EndpointsConfig {
			errs = append(errs, g.checkNetwork(name))
		}
	}
	return errors.Join(errs...)
}

// CheckConnect checks a request to attach a container to a further network.
func (g *Grant) CheckConnect(network string, request client.NetworkConnectOptions) error {
	return errors.Join(checkFields(connectFields, request), g.checkNetwork(network))
}

// CheckExec checks a request to run a command in a container.
func (g *Grant) CheckExec(request client.ExecCreateOptions) error {
	if err := checkFields(execFields, request); err != nil || !request.Privileged {
		return err
	}
	return g.require("privileged", "a privileged command")
}

// defaultCapabilities are the capabilities that the engine gives every container.
var defaultCapabilities = strings.Fields(
	"CHOWN DAC_OVERRIDE FSETID FOWNER MKNOD NET_RAW SETGID SETUID SETFCAP SETPCAP NET_BIND_SERVICE SYS_CHROOT KILL AUDIT_WRITE")

// checkIsolation checks capabilities, devices, security options and namespaces other than the
// network.
func (g *Grant) checkIsolation(host *container.HostConfig) error {
	var errs []error
	requireIf := func(used bool, privilege, field string) {
		if used {
			errs = append(errs, g.require(privilege, field))
		}
	}
	requireIf(host.Privileged, "privileged", "Privileged")
	requireIf(len(host.Devices)+len(host.DeviceCgroupRules)+len(host.DeviceRequests) > 0, "devices", "access to a device")
	requireIf(host.OomScoreAdj < 0, "oom_score_adj", "a negative OomScoreAdj")
	for _, capability := range host.CapAdd {
		name := strings.TrimPrefix(strings.ToUpper(capability), "CAP_")
		requireIf(!slices.Contains(defaultCapabilities, name), "cap:"+name, "CapAdd")
	}
	for _, option := range host.SecurityOpt {
		requireIf(option != "no-new-privileges=true", "security_opt", "SecurityOpt")
	}
	for _, namespace := range []struct{ name, mode string }{
		{"pid", string(host.PidMode)}, {"ipc", string(host.IpcMode)}, {"uts", string(host.UTSMode)}, {"userns_mode", string(host.UsernsMode)},
	} {
		if namespace.mode != "" && namespace.mode != "host" {
			errs = append(errs, refuse("no privilege allows %s %q", namespace.name, namespace.mode))
		}
		requireIf(namespace.mode == "host", namespace.name+":host", "the host's namespace")
	}
	return errors.Join(errs...)
}

func (g *Grant) checkNetworkMode(mode container.NetworkMode) error {
	id, shared := strings.CutPrefix(string(mode), "container:")
	switch {
	case mode == "none", shared && id != "" && id == g.Sibling:
		return nil
	case shared:
		return refuse("container %q, whose network would be shared, does not belong to deployment %s", id, g.Deployment)
	case mode == "host" && !g.has("network:host"): // an external network may be named host
		return g.require("network_mode:host", "NetworkMode")
	case mode == "":
		return g.checkNetwork("bridge") // the engine's default
	}
	return g.checkNetwork(string(mode))
}

// sliceSuffix matches the name suffix, such as ".jaco-2", of a network's additional bridges on a
// node.
var sliceSuffix = regexp.MustCompile(`\.jaco-[0-9]+$`)

func (g *Grant) checkNetwork(name string) error {
	if g.owns("jaco_", name) || g.owns("zz-jaco_", name) || g.has("network:"+name) { // the second prefix marks route networks
		return nil
	}
	return g.require("network:"+sliceSuffix.ReplaceAllString(name, ""), "a network of another owner")
}

// owns reports whether a name has the form PREFIX + DEPLOYMENT + "_" + anything, for the grant's
// deployment. The match is unambiguous, because deployment names contain no underscore.
func (g *Grant) owns(prefix, name string) bool {
	return g.Deployment != "" && strings.HasPrefix(name, prefix+g.Deployment+"_")
}

// interpretedAnnotation matches the lower-case keys that containerd, its plugins or an OCI runtime
// act on.
var interpretedAnnotation = regexp.MustCompile(`^(` +
	`bundle|krun|run\.oci|module\.wasm|containerd\.io|nvidia\.com|dev\.gvisor|` +
	`org\.(systemd|criu|opencontainers|youki|mobyproject)|` +
	`io\.(containerd|kubernetes|cri-o|containers|podman|katacontainers|microsoft|nestybox)|` +
	`com\.(docker|github\.containers|urunc|nvidia)` +
	`)([./]|$)|^([^/]*\.)?(cdi\.k8s\.io|nri\.io|noderesource\.dev)(/|$)`)

// checkRuntime checks the choice of runtime and the annotations that are passed to it.
func (g *Grant) checkRuntime(host *container.HostConfig) error {
	var errs []error
	custom := host.Runtime != "" && host.Runtime != "runc"
	if custom {
		errs = append(errs, g.require("runtime:"+host.Runtime, "Runtime"))
	}
	for key := range host.Annotations {
		lower := strings.ToLower(key)
		if custom || interpretedAnnotation.MatchString(lower) && !strings.HasPrefix(lower, "org.opencontainers.image.") {
			errs = append(errs, g.require("annotation:"+key, "an annotation"))
		}
	}
	return errors.Join(errs...)
}

// isClean reports whether a host path is absolute and in canonical form (see path.Clean).
func isClean(hostPath string) bool { return path.IsAbs(hostPath) && path.Clean(hostPath) == hostPath }

var (
	fileOption    = regexp.MustCompile(`-(cert|key|capath|file|path)$`)
	tlsFileOption = regexp.MustCompile(`^(syslog-tls-(ca-cert|cert|key)|splunk-capath)$`)
	addressOption = regexp.MustCompile(`(address|url|endpoint|host)$`)
	// localName matches host names that refer to the node itself, such as localhost. It also
	// matches numbers that some resolvers interpret as an IP address.
	localName = regexp.MustCompile(`(^|\.)(localhost|[0-9]*|0x[^.]*)$|^(localhost\.localdomain|ip6-(localhost|loopback)|(host|gateway)\.docker\.internal)$`)
	// containerAddresses is the default address pool of the mesh.
	containerAddresses = netip.MustParsePrefix("10.64.0.0/10")
)

// checkLogging requires a privilege for a log configuration that would use the node's credentials,
// files or local addresses. Log drivers run inside the engine, and so have the node's access.
func (g *Grant) checkLogging(log container.LogConfig) error {
	usesNode := log.Type == "awslogs" || log.Type == "gcplogs" || log.Type == "fluentd" && log.Config["fluentd-address"] == ""
	for option, value := range log.Config {
		usesNode = usesNode || fileOption.MatchString(option) && strings.HasPrefix(value, "/") || tlsFileOption.MatchString(option) && value != "" ||
			(addressOption.MatchString(option) || strings.Contains(value, "://")) && isLocalAddress(value)
	}
	if !usesNode {
		return nil
	}
	return g.require("logging:"+log.Type, "LogConfig")
}

// isLocalAddress reports whether an address of the form [SCHEME://]HOST[:PORT] refers to a Unix
// socket, the node itself or a container. An address that cannot be parsed is treated as local.
func isLocalAddress(address string) bool {
	if scheme, rest, found := strings.Cut(address, "://"); found {
		if strings.HasPrefix(scheme, "unix") {
			return true
		}
		address = rest
	}
	parsed, err := url.Parse("//" + address)
	if err != nil {
		return true
	}
	host := strings.TrimSuffix(strings.ToLower(parsed.Hostname()), ".")
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return localName.MatchString(host)
	}
	ip = ip.Unmap().WithZone("")
	return ip.IsLoopback() || ip.IsUnspecified() || ip.IsLinkLocalUnicast() || ip.IsMulticast() || containerAddresses.Contains(ip)
}
