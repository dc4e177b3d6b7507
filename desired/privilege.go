package desired

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/distribution/reference"
)

// Options are what the trust policy says about one deployment. The zero value
// allows nothing beyond what is harmless.
type Options struct {
	// Privileges are the entries of `allow` in trust.yaml for this deployment,
	// by the names that Need.Privilege has.
	Privileges []string
	// ImagesPinned is `images: pinned`: no image without a digest.
	ImagesPinned bool
	// Ungated compiles whatever privileges the deployment needs. It is for
	// content that was accepted under an earlier policy, which runs on
	// (Deployment.Gate says whether the present one would take it), and for
	// nothing else.
	Ungated bool
	// TakeOver judges a need that has a From and is not among Privileges: "" allows it,
	// any other text says what is missing, and what to do. Nil allows none.
	TakeOver func(Need) string
}

// The privileges without a value, and the beginnings of those with one, as
// `allow` in trust.yaml names them.
const (
	PrivilegePrivileged  = "privileged"        // every capability and device
	PrivilegeHostNetwork = "network_mode:host" // the node's own network
	PrivilegeHostPID     = "pid:host"          // sees and signals every process of the node
	PrivilegeHostIPC     = "ipc:host"
	PrivilegeHostUTS     = "uts:host"
	PrivilegeHostUsers   = "userns_mode:host"
	PrivilegeDevices     = "devices"
	PrivilegeSecurityOpt = "security_opt"
	PrivilegeEnvSecrets  = "env-secrets" // secrets as environment, which the engine stores in clear
	// PrivilegeClearSecrets lets secrets be files that are not encrypted.
	PrivilegeClearSecrets = "clear-secrets"
	// PrivilegeHostGateway opens the way to the node itself. What asks for it is taken without
	// it too, as many files name the node and need not reach it.
	PrivilegeHostGateway = "host-gateway"

	privilegeCapability = "cap:"     // and the name, without CAP_
	privilegeBind       = "bind:"    // and the path, or a folder and everythingBelow
	privilegeVolume     = "volume:"  // and the engine's name
	privilegeNetwork    = "network:" // and the engine's name
	privilegeDomain     = "domain:"  // and the domain, as Route.Domain has it
	privilegeLogging    = "logging:" // and the log driver
	privilegeRuntime    = "runtime:" // and the engine's name of it

	privilegeVolumeDriver = "volume-driver:" // and the driver
	privilegeAnnotation   = "annotation:"    // and the key
	privilegeOOMScore     = "oom_score_adj"  // a negative value
)

// Needs that no entry of `allow` gives: one that `images: pinned` alone refuses, and
// one that is always refused. The latter is no problem of compiling, because what was
// accepted by an earlier build runs on.
const (
	unpinnedImage = "unpinned-image"
	forbidden     = "forbidden"
)

// Need is one privilege that a deployment asks for, and where.
type Need struct {
	// Privilege is its exact name in `allow` of trust.yaml. It may contain control characters.
	Privilege string
	File      string // path inside the repository
	Line      int
	Field     string
	Why       string // what it gives away, as a sentence's end
	// From is the deployment whose volume is taken over (x-jaco-from) or whose backup is
	// restored (x-jaco-restore); else "".
	From string `json:",omitempty"`
	// Into is the engine's name of the volume that such a backup is restored into.
	Into string `json:",omitempty"`
	// Below says that a privilege for everything below a folder gives it too.
	Below bool `json:",omitempty"`
}

const (
	weakens  = "it weakens isolation"
	reaches  = "it reaches beyond the deployment"
	isStored = "the engine stores environment in clear"
)

// Gate says what of a deployment the policy does not allow; nil when it allows
// all. The error is of type Problems.
func (d *Deployment) Gate(o Options) error {
	rep := newReport("deployments/" + d.Name)
	d.gate(o, rep)
	return rep.err()
}

// gate reports what is not allowed.
func (d *Deployment) gate(o Options, rep *report) {
	if o.Ungated {
		return
	}
	said := false // the entry that allows all stands in the first problem alone
	for _, n := range d.Needs {
		switch {
		case n.Privilege == unpinnedImage && o.ImagesPinned:
			rep.in(n.File).addf(n.Line, n.Field, "refused: trust.yaml says `images: pinned`, and %s has no digest; write it as NAME:TAG@sha256:…", n.Why)
		case n.Privilege == forbidden:
			rep.in(n.File).addf(n.Line, n.Field, "%s", refused(notPlanned, n.Why))
		case n.Privilege == unpinnedImage, o.gives(n):
		case n.From != "":
			d.gateTakeOver(n, o, rep)
		case said:
			rep.in(n.File).addf(n.Line, n.Field, "refused: %s and needs the privilege %s, which the same entry of `allow` gives", n.Why, n.Privilege)
		default:
			rep.in(n.File).addf(n.Line, n.Field, "refused: %s and needs the privilege %s; root allows it with this entry of `allow` in trust.yaml: %s",
				n.Why, n.Privilege, d.allowEntry(o))
			said = true
		}
	}
}

// gateTakeOver reports a volume of another deployment that the policy does not let
// this one take over.
func (d *Deployment) gateTakeOver(n Need, o Options, rep *report) {
	who := ""
	if o.TakeOver != nil {
		missing := o.TakeOver(n)
		if missing == "" {
			return
		}
		who = ": " + missing
	}
	rep.in(n.File).addf(n.Line, n.Field, "refused: %s, and who approves that must be one who may approve that deployment too%s; "+
		"or root allows it with this entry of `allow` in trust.yaml: %s", n.Why, who, d.allowEntry(o))
}

// allowEntry is the entry of `allow` in trust.yaml that gives the deployment all
// that it has and needs; there is one entry a deployment.
func (d *Deployment) allowEntry(o Options) string {
	privileges := slices.Clone(o.Privileges)
	for _, n := range d.Needs {
		if n.Privilege != unpinnedImage && n.Privilege != forbidden {
			privileges = append(privileges, n.Privilege)
		}
	}
	return allowEntry(d.Name, privileges)
}

// allowEntry is the entry of `allow` with these privileges.
func allowEntry(deployment string, privileges []string) string {
	words := make([]string, len(privileges))
	for i, privilege := range privileges {
		words[i] = yamlWord(privilege)
	}
	slices.Sort(words)
	return "- {deployment: " + deployment + ", privileges: [" + strings.Join(slices.Compact(words), ", ") + "]}"
}

// yamlWord quotes a text that a flow sequence would not take for itself.
func yamlWord(text string) string {
	for i := range len(text) {
		c := text[i]
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '_' && c != '-' {
			return strconv.Quote(text)
		}
	}
	return text
}

// need records that a field of the compose file needs a privilege.
func (b *builder) need(privilege, why string, steps ...string) {
	at := locate(b.tree, steps)
	b.needAt(b.rep.file, privilege, why, at)
}

// needAt records a privilege unchanged, because the gate compares it. The other fields are only displayed.
func (b *builder) needAt(file, privilege, why string, at place) {
	if line := at.line; line > lineMask { // of another compose file
		file, at.line = b.rep.place(line)
	}
	b.needs = append(b.needs, Need{Privilege: privilege, File: clean(file), Line: at.line, Field: clean(b.rep.asWritten(at.name)), Why: clean(why)})
}

var deviceRule = regexp.MustCompile(`^[acb] ([0-9]+|\*):([0-9]+|\*) [rwm]{1,3}$`)

// isolation reads what a service gives up of its isolation.
func (b *builder) isolation(svc types.ServiceConfig) Isolation {
	at := []string{"services", svc.Name}
	field := func(name string) []string { return append(slices.Clone(at), name) }
	i := Isolation{
		Privileged: svc.Privileged, CapAdd: b.capAdd(svc), SecurityOpt: b.securityOpt(svc), Devices: b.devices(svc),
		Accelerators: b.accelerators(svc), DeviceRules: slices.Sorted(slices.Values(svc.DeviceCgroupRules)),
	}
	for n, rule := range i.DeviceRules {
		if !deviceRule.MatchString(rule) {
			b.failf(append(field("device_cgroup_rules"), strconv.Itoa(n)), `%s is not of the form "c 1:3 rwm"`, quoted(rule))
		}
		b.need(PrivilegeDevices, weakens, field("device_cgroup_rules")...)
	}
	if i.Privileged {
		b.need(PrivilegePrivileged, weakens, field("privileged")...)
	}
	switch svc.NetworkMode {
	case "":
	case "none":
		i.Network = NoNetwork
	case "host":
		i.Network = HostNetwork
		b.need(PrivilegeHostNetwork, weakens, field("network_mode")...)
		if len(svc.Ports) > 0 {
			b.notef(field("ports"), "ignored: a service with network_mode: host listens on the node itself")
		}
	default:
		if i.Network = b.joinedNetwork(svc.NetworkMode); i.Network.Service() == "" {
			b.failf(field("network_mode"), "%s", refused(notPlanned, quoted(svc.NetworkMode)+" is none of host, none, bridge and service:NAME; name networks instead"))
		}
	}
	if i.Network != "" && len(svc.Networks) > 0 {
		b.failf(field("network_mode"), "cannot stand beside networks")
	}
	for _, namespace := range []struct {
		name, value, privilege string
		set                    *bool
	}{
		{"pid", svc.Pid, PrivilegeHostPID, &i.HostPID},
		{"ipc", svc.Ipc, PrivilegeHostIPC, &i.HostIPC},
		{"uts", svc.Uts, PrivilegeHostUTS, &i.HostUTS},
		{"userns_mode", svc.UserNSMode, PrivilegeHostUsers, &i.HostUsers},
	} {
		switch namespace.value {
		case "":
		case "private", "shareable":
			if namespace.name != "ipc" {
				b.failf(field(namespace.name), "%s", refused(notPlanned, quoted(namespace.value)+" is not host; remove it"))
				continue
			}
			b.notef(field("ipc"), "ignored: no service can join that of another")
		case "host":
			*namespace.set = true
			b.need(namespace.privilege, weakens, field(namespace.name)...)
		default:
			b.failf(field(namespace.name), "%s", refused(notPlanned, quoted(namespace.value)+" is not host; remove it"))
		}
	}
	return i
}

// dockerCapabilities are what a container has without asking.
var dockerCapabilities = []string{
	"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD",
	"NET_BIND_SERVICE", "NET_RAW", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
}

// capAdd are the capabilities that a service adds, by their plain names. Those
// of docker's own set need no privilege: they only undo a cap_drop.
func (b *builder) capAdd(svc types.ServiceConfig) []string {
	var out []string
	for n, text := range svc.CapAdd {
		name := strings.TrimPrefix(strings.ToUpper(text), "CAP_")
		at := []string{"services", svc.Name, "cap_add", strconv.Itoa(n)}
		if name == "" || strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_") != "" {
			b.failf(at, "%s is no capability", quoted(text))
			continue
		}
		if !slices.Contains(dockerCapabilities, name) {
			b.need(privilegeCapability+name, weakens, at...)
		}
		out = append(out, name)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// securityOpt are the security options as the engine reads them, "name=value".
func (b *builder) securityOpt(svc types.ServiceConfig) []string {
	var out []string
	for n, text := range svc.SecurityOpt {
		at := []string{"services", svc.Name, "security_opt", strconv.Itoa(n)}
		name, value, _ := strings.Cut(strings.Replace(text, ":", "=", 1), "=")
		switch {
		case name == "no-new-privileges" && (value == "" || value == "true"):
			out = append(out, "no-new-privileges=true") // it takes privileges away
		case name == "no-new-privileges" && value == "false":
		case name == "seccomp" && value != "unconfined":
			b.failf(at, "%s", refused(planned, "a seccomp profile of your own is not read; use the engine's or seccomp=unconfined"))
		case value != "" && (name == "seccomp" || name == "apparmor" || name == "label"):
			b.need(PrivilegeSecurityOpt, weakens, at...)
			out = append(out, name+"="+value)
		default:
			b.failf(at, "%s", refused(notPlanned, quoted(text)+" is none of no-new-privileges, seccomp, apparmor, label"))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// devices are the devices of the node that a service uses.
func (b *builder) devices(svc types.ServiceConfig) []Device {
	var out []Device
	for n, d := range svc.Devices {
		at := []string{"services", svc.Name, "devices", strconv.Itoa(n)}
		device := Device{Source: d.Source, Target: d.Target, Permissions: d.Permissions}
		if device.Target == "" {
			device.Target = device.Source
		}
		if device.Permissions == "" {
			device.Permissions = "rwm"
		}
		switch {
		case !cleanAbsolute(device.Source) || !cleanAbsolute(device.Target):
			b.failf(at, "%s is no absolute path of a device", quoted(d.Source))
		case strings.Trim(device.Permissions, "rwm") != "":
			b.failf(at, "permissions %s are not of the letters r, w and m", quoted(d.Permissions))
		default:
			b.need(PrivilegeDevices, weakens, at...)
			out = append(out, device)
		}
	}
	slices.SortFunc(out, func(a, b Device) int { return strings.Compare(a.Target, b.Target) })
	return out
}

// accelerators are the devices that a service asks for by what they can do.
func (b *builder) accelerators(svc types.ServiceConfig) []Accelerator {
	var out []Accelerator
	add := func(requests []types.DeviceRequest, steps ...string) {
		for n, r := range requests {
			a := Accelerator{Driver: r.Driver, Count: int64(r.Count), IDs: r.IDs, Capabilities: r.Capabilities, Options: r.Options}
			if len(a.Capabilities) == 0 {
				a.Capabilities = []string{"gpu"}
			}
			if a.Count == 0 && len(a.IDs) == 0 {
				a.Count = -1
			}
			b.need(PrivilegeDevices, weakens, append(slices.Clone(steps), strconv.Itoa(n))...)
			out = append(out, a)
		}
	}
	add(svc.Gpus, "services", svc.Name, "gpus")
	if svc.Deploy != nil && svc.Deploy.Resources.Reservations != nil {
		add(svc.Deploy.Resources.Reservations.Devices, "services", svc.Name, "deploy", "resources", "reservations", "devices")
	}
	return out
}

// pinned notes an image without a digest.
func (b *builder) pinned(svc types.ServiceConfig) {
	ref, err := reference.ParseNormalizedNamed(svc.Image)
	if err != nil {
		return // reported already
	}
	if _, ok := ref.(reference.Digested); !ok {
		b.need(unpinnedImage, quoted(svc.Image), "services", svc.Name, "image")
	}
}

// sortedNeeds puts needs in the order of problems, each once.
func sortedNeeds(needs []Need) []Need {
	slices.SortFunc(needs, func(a, b Need) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Field, b.Field), cmp.Compare(a.Privilege, b.Privilege))
	})
	return slices.Compact(needs)
}
