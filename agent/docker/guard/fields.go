package guard

import (
	"reflect"
	"strings"
)

// class determines how the guard treats a field of a request.
type class int

const (
	// unclassified fields are missing from the tables below, and must be empty. A test fails if a
	// request type has such a field.
	unclassified class = iota
	// harmless fields affect only the container itself, whatever their value.
	harmless
	// checked fields are compared with the container's privileges (its Grant).
	checked
	// unused fields must be empty: JACO never sets them, and no privilege allows them.
	unused
	// nested fields contain structs, whose fields are classified one by one.
	nested
)

// fieldTable maps the path of a field, such as "HostConfig.Mounts.Source", to its class.
type fieldTable map[string]class

// with adds the fields of one struct to the table. The parameter parent is the struct's path, or ""
// for the request itself. The map lists the space-separated field names of each class.
func (t fieldTable) with(parent string, fields map[class]string) fieldTable {
	if parent != "" {
		t[parent] = nested
		parent += "."
	}
	for class, names := range fields {
		for name := range strings.FieldsSeq(names) {
			t[parent+name] = class
		}
	}
	return t
}

var endpointFields = map[class]string{
	// Only the agent sets an address, and the engine checks that it is in the subnet and free. Unlike the links
	// of HostConfig, these links change only how the container resolves names.
	harmless: "Aliases IPAMConfig Links",
	unused: `DriverOpts GwPriority NetworkID EndpointID Gateway IPAddress MacAddress IPPrefixLen
		IPv6Gateway GlobalIPv6Address GlobalIPv6PrefixLen DNSNames`,
}

var createFields = fieldTable{}.
	with("", map[class]string{harmless: "Name", unused: "Platform Image"}).
	with("Config", map[class]string{
		harmless: "Hostname Domainname User ExposedPorts Tty OpenStdin Env Cmd Healthcheck Image WorkingDir Entrypoint Labels StopSignal StopTimeout",
		unused:   "AttachStdin AttachStdout AttachStderr StdinOnce ArgsEscaped Volumes NetworkDisabled OnBuild Shell",
	}).
	with("HostConfig", map[class]string{
		// The runtime refuses sysctls that are not namespaced. The mesh's firewall decides whether
		// the addresses in DNS and ExtraHosts can be reached.
		harmless: "PortBindings RestartPolicy CapDrop DNS DNSOptions DNSSearch ExtraHosts GroupAdd ReadonlyRootfs StorageOpt Tmpfs ShmSize Sysctls Init",
		checked:  "Binds NetworkMode Annotations CapAdd IpcMode OomScoreAdj PidMode Privileged SecurityOpt UTSMode UsernsMode Runtime",
		unused: `ContainerIDFile AutoRemove VolumeDriver VolumesFrom ConsoleSize CgroupnsMode Cgroup Links PublishAllPorts Umask Isolation
			MaskedPaths ReadonlyPaths`,
	}).
	with("HostConfig.LogConfig", map[class]string{checked: "Type Config"}).
	with("HostConfig.Resources", map[class]string{
		harmless: `CPUShares Memory NanoCPUs BlkioWeight BlkioWeightDevice BlkioDeviceReadBps BlkioDeviceWriteBps BlkioDeviceReadIOps
			BlkioDeviceWriteIOps CPUPeriod CPUQuota CpusetCpus MemoryReservation MemorySwap PidsLimit Ulimits`,
		checked: "Devices DeviceCgroupRules DeviceRequests",
		unused: `CgroupParent CPURealtimePeriod CPURealtimeRuntime CpusetMems MemorySwappiness OomKillDisable CPUCount CPUPercent
			IOMaximumIOps IOMaximumBandwidth`,
	}).
	with("HostConfig.Mounts", map[class]string{harmless: "Target", checked: "Type Source ReadOnly", unused: "Consistency ImageOptions ClusterOptions"}).
	with("HostConfig.Mounts.BindOptions", map[class]string{
		harmless: "Propagation", // the privilege for the bind source also covers its propagation
		unused:   "NonRecursive CreateMountpoint ReadOnlyNonRecursive ReadOnlyForceRecursive",
	}).
	with("HostConfig.Mounts.VolumeOptions", map[class]string{harmless: "NoCopy", checked: "Subpath", unused: "Labels DriverConfig"}).
	with("HostConfig.Mounts.TmpfsOptions", map[class]string{harmless: "SizeBytes Mode", unused: "Options"}).
	with("NetworkingConfig", nil).
	with("NetworkingConfig.EndpointsConfig", endpointFields)

var connectFields = fieldTable{}.with("", map[class]string{harmless: "Container"}).with("EndpointConfig", endpointFields)

var execFields = fieldTable{}.with("", map[class]string{
	harmless: "User TTY AttachStdin AttachStderr AttachStdout Env WorkingDir Cmd",
	checked:  "Privileged",
	unused:   "ConsoleSize DetachKeys",
})

var volumeFields = fieldTable{}.with("", map[class]string{harmless: "Name Labels", checked: "Driver DriverOpts", unused: "ClusterVolumeSpec"})

// checkFields refuses a request that sets a field of class unused or unclassified. An empty,
// non-nil slice is treated as set, because it can have an effect: an empty MaskedPaths, for
// example, unmasks every path.
func checkFields(table fieldTable, request any) error {
	return table.walk("", reflect.ValueOf(request))
}

func (t fieldTable) walk(prefix string, v reflect.Value) error {
	switch v.Kind() {
	case reflect.Pointer:
		return t.walk(prefix, v.Elem())
	case reflect.Slice, reflect.Map:
		for _, element := range v.Seq2() {
			if err := t.walk(prefix, element); err != nil {
				return err
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			name := prefix + v.Type().Field(i).Name
			switch class := t[name]; {
			case class == harmless, class == checked, v.Field(i).IsZero():
			case class == nested:
				if err := t.walk(name+".", v.Field(i)); err != nil {
					return err
				}
			default:
				return refuse("no privilege allows the field %s", name)
			}
		}
	default: // a nil pointer
	}
	return nil
}
