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

// needBind records the privilege to mount a host path. confinable reports whether the agent can
// keep the mount inside a directory, which allows a pattern to grant it.
func (b *builder) needBind(source string, confinable bool, steps ...string) {
	if strings.HasSuffix(source, everythingBelow) {
		b.need(forbidden, quoted(source)+" ends in /**, which is a pattern only in trust.yaml; mount the directory by its path", steps...)
	}
	b.need(privilegeBind+source, whyWeakensIsolation, steps...)
	b.needs[len(b.needs)-1].Below = confinable
}

// patternRoot returns the directory of the narrowest pattern that covers source, or "".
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

// hostRoot returns the directory that must confine a bind mount of source, or "" for a plain bind.
func hostRoot(privileges []string, source string) string {
	root := ""
	if strings.HasSuffix(source, everythingBelow) || !slices.Contains(privileges, privilegeBind+source) {
		root = patternRoot(privileges, source)
	}
	// The engine follows links in a granted path. If a pattern lets a container mount that path's
	// parent, the container can replace the path with a link, so that pattern must confine it.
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

// HostRoots maps the sources of the deployment's bind mounts to the directories that must confine
// them. The agent must not follow a link out of such a directory, because containers can create
// links there. Sources without an entry are plain binds.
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
