package desired

import (
	"cmp"
	"path"
	"slices"
	"strings"
)

// everythingBelow is the suffix that makes a bind: privilege a pattern for all paths below a
// directory.
const everythingBelow = "/**"

// needBind records that mounting a host path needs a privilege. The parameter confinable is true if
// the agent can stop the mount from following symbolic links out of a directory. Only then can a
// pattern such as bind:/srv/** grant the mount.
func (b *builder) needBind(source string, confinable bool, steps ...string) {
	if strings.HasSuffix(source, everythingBelow) {
		b.need(forbidden, quoted(source)+" ends in /**, which is a pattern only in trust.yaml; mount the directory by its path", steps...)
	}
	b.need(privilegeBind+source, whyWeakensIsolation, steps...)
	b.needs[len(b.needs)-1].Below = confinable
}

// patternRoot returns the directory of the narrowest bind:DIR/** privilege that covers the source
// path, or "" if no pattern covers it.
func patternRoot(privileges []string, source string) string {
	root := ""
	for _, p := range privileges {
		pattern, isBind := strings.CutPrefix(p, privilegeBind)
		folder, isPattern := strings.CutSuffix(pattern, everythingBelow)
		if isBind && isPattern && strings.HasPrefix(source, folder+"/") && len(folder) >= len(root) {
			root = cmp.Or(folder, "/")
		}
	}
	return root
}

// hostRoot returns the directory that a bind mount of the source path must not leave through
// symbolic links. It returns "" if the mount needs no such restriction.
func hostRoot(privileges []string, source string) string {
	root := ""
	if strings.HasSuffix(source, everythingBelow) || !slices.Contains(privileges, privilegeBind+source) {
		root = patternRoot(privileges, source)
	}
	// Docker follows symbolic links in a mounted path. If a pattern lets a container mount the
	// path's parent directory, the container can replace the path with a link. The mount must then
	// be confined to that pattern's directory.
	for {
		outer := patternRoot(privileges, path.Dir(cmp.Or(root, source)))
		if outer == "" || outer == "/" {
			return root
		}
		root = outer
	}
}

// grants reports whether the options grant the privilege that n needs.
func (o Options) grants(n Need) bool {
	return slices.Contains(o.Privileges, n.Privilege) ||
		n.Below && patternRoot(o.Privileges, strings.TrimPrefix(n.Privilege, privilegeBind)) != ""
}

// HostRoots maps the source of each bind mount to the directory that must confine the mount. The
// agent must not follow a symbolic link out of that directory, because containers can create links
// there. Sources without an entry are ordinary bind mounts.
func (d *Deployment) HostRoots(privileges []string) map[string]string {
	roots := map[string]string{}
	for _, n := range d.Needs {
		if source := strings.TrimPrefix(n.Privilege, privilegeBind); n.Below {
			if root := hostRoot(privileges, source); root != "" {
				roots[source] = root
			}
		}
	}
	if len(roots) == 0 {
		return nil
	}
	return roots
}

// MissingMount returns the need for a Docker volume, or for a bind mount of a host path or of its parent, if the granted
// privileges lack it. Otherwise it returns nil. Either volume or hostPath is "".
func (d *Deployment) MissingMount(volume, hostPath string, granted []string) *Need {
	options := Options{Privileges: granted}
	var found *Need
	for i := range d.Needs {
		n := &d.Needs[i]
		source, isBind := strings.CutPrefix(n.Privilege, privilegeBind)
		covers := isBind && PathWithin(hostPath, source) || n.Privilege == privilegeVolume+volume
		if covers && !options.grants(*n) && (found == nil || len(n.Privilege) > len(found.Privilege)) {
			found = n
		}
	}
	return found
}
