package cluster

import (
	"cmp"
	"strings"
)

// Backing describes where a Docker volume keeps its files. Docker sets it when it creates the volume, and ignores later
// declarations. It omits the other driver options, which may hold passwords.
type Backing struct {
	Driver string // "" if the node has not reported the backing
	Device string // the driver option "device"
}

// NewBacking returns the backing of a volume with the given driver and options.
func NewBacking(driver string, options map[string]string) Backing {
	device := strings.ToValidUTF8(options["device"], "?")
	if len(device) > maxVolumeTarget {
		device = ""
	}
	driver = strings.TrimSuffix(driver, ":latest") // Docker adds this tag to the name of a plugin
	return Backing{Driver: cmp.Or(driver, "local"), Device: device}
}

// IsMountedOnDemand reports whether Docker mounts the volume's storage only while a container uses it.
func (b Backing) IsMountedOnDemand() bool { return b.Contradicts(NewBacking("", nil)) }

// Contradicts reports whether b is known, and differs from the declared backing.
func (b Backing) Contradicts(declared Backing) bool { return b.Driver != "" && b != declared }

// String describes the backing for a message.
func (b Backing) String() string {
	switch {
	case b.Device != "":
		return b.Device
	case b.Driver == "local":
		return "Docker's own directory"
	}
	return "the driver " + b.Driver
}
