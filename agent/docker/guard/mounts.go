package guard

import (
	"cmp"
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"
)

// bindSyntax matches SOURCE:TARGET:MODE. The last group is the option z or Z, which relabels the
// source.
var bindSyntax = regexp.MustCompile(`^(/[^:]*):/[^:]*:(ro|rw)(?:,r?(?:private|shared|slave))?(,[zZ])?$`)

func (g *Grant) checkMounts(host *container.HostConfig) error {
	var errs []error
	for _, bind := range host.Binds {
		if m := bindSyntax.FindStringSubmatch(bind); m != nil {
			errs = append(errs, g.checkBind(m[1], m[2] == "ro" && m[3] == "")) // relabelling modifies the source
		} else {
			errs = append(errs, refuse("bind %q is not of the form SOURCE:TARGET:MODE", bind))
		}
	}
	for _, m := range host.Mounts {
		switch m.Type {
		case mount.TypeTmpfs:
		case mount.TypeBind:
			errs = append(errs, g.checkBind(m.Source, m.ReadOnly))
		case mount.TypeVolume:
			errs = append(errs, g.checkVolumeMount(m.Source, cmp.Or(m.VolumeOptions, &mount.VolumeOptions{}).Subpath))
		default:
			errs = append(errs, refuse("no privilege allows a mount of type %q", m.Type))
		}
	}
	return errors.Join(errs...)
}

// checkBind checks a plain bind mount. The engine follows symbolic links in its source, so a
// pattern such as bind:/srv/** is never enough: the privilege must name the exact path.
func (g *Grant) checkBind(source string, readOnly bool) error {
	switch {
	case slices.Contains(g.Files, source), readOnly && (source == "/etc/localtime" || source == "/etc/timezone"):
		return nil
	case !isClean(source) || strings.HasSuffix(source, "/**"):
		return refuse("no privilege allows the bind source %q", source)
	}
	return g.require("bind:"+source, "a bind mount")
}

// CheckRead checks that the agent may read a host path for a backup or a copy, which needs the privilege to mount
// the path. The parameter root is the directory that confines the read, or "".
func (g *Grant) CheckRead(source, root string) error {
	parent := strings.TrimSuffix(root, "/") + "/"
	switch {
	case root == "":
		return g.checkBind(source, false)
	case !isClean(source) || !strings.HasPrefix(source, parent) || source == root:
		return refuse("%q is not below %q", source, root)
	}
	return g.require("bind:"+parent+"**", "reading a path below a host directory")
}

// anonymousVolume matches the volume names that the engine generates. Early JACO releases let the
// engine create the volumes that an image declares, and replicas keep using those volumes.
var anonymousVolume = regexp.MustCompile(`^[0-9a-f]{64}$`)

func (g *Grant) checkVolumeMount(name, subpath string) error {
	if subpath != "" && !filepath.IsLocal(subpath) {
		return refuse("subpath %q is outside volume %s", subpath, name)
	}
	if root, isRoot := g.Roots[name]; isRoot {
		if root != "/" && filepath.Clean(subpath) == "." {
			return refuse("a pattern allows only paths below %q, and not the directory itself", root)
		}
		return g.require("bind:"+strings.TrimSuffix(root, "/")+"/**", "a mount below a host directory")
	}
	if name == "" || g.owns("jaco_", name) || g.owns("jaco-scratch_", name) || anonymousVolume.MatchString(name) {
		return nil
	}
	return g.require("volume:"+name, "a volume of another owner")
}

// CheckVolume checks a request to create a volume, whose driver and options can expose the host.
func (g *Grant) CheckVolume(request client.VolumeCreateOptions) error {
	if err := checkFields(volumeFields, request); err != nil {
		return err
	}
	driver, device := cmp.Or(request.Driver, "local"), request.DriverOpts["device"]
	onlyDisablesQuota := len(request.DriverOpts) == 1 && request.DriverOpts["size"] == "0"
	switch {
	case driver == "local" && (len(request.DriverOpts) == 0 || onlyDisablesQuota):
		return nil
	case driver == "local" && isClean(device) && strings.Contains(","+request.DriverOpts["o"]+",", ",bind,"):
		return g.checkBind(device, false)
	}
	return g.require("volume-driver:"+driver, "a volume with a driver or options")
}
