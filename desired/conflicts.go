package desired

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// enginePrefix starts the engine names that JACO generates for volumes and networks.
const enginePrefix = "jaco_"

// resource identifies something that only one deployment can own.
type resource struct {
	kind string // one of the resource constants
	name string
}

// The kinds of resources that a deployment can own: Docker volume names, Docker network names,
// ingress routes and domains. Only a domain can be shared, by deployments that use different paths.
const (
	resourceVolume  = "volume"
	resourceNetwork = "network"
	resourceRoute   = "route"  // Route.Key
	resourceDomain  = "domain" // Route.Domain
)

// Volume returns the volume with the given name in the compose file, or nil. It also finds the elements of
// Service.PathBackups and FoundBackups.
func (d *Deployment) Volume(name string) *Volume {
	for i := range d.Volumes {
		if d.Volumes[i].Name == name {
			return &d.Volumes[i]
		}
	}
	for i := range d.FoundBackups {
		if d.FoundBackups[i].Name == name {
			return &d.FoundBackups[i]
		}
	}
	for i := 0; i < len(d.Services) && strings.HasPrefix(name, hostPathPrefix); i++ {
		backups := d.Services[i].PathBackups
		if at := slices.IndexFunc(backups, func(v Volume) bool { return v.Name == name }); at >= 0 {
			return &backups[at]
		}
	}
	return nil
}

// EngineVolume returns the engine's name for one of the deployment's named volumes.
func (d *Deployment) EngineVolume(volume string) string {
	if v := d.Volume(volume); v != nil && v.Engine != "" {
		return v.Engine
	}
	return defaultVolumeName(d.Name, volume)
}

// EngineNetwork returns the engine's name for one of the deployment's networks.
func (d *Deployment) EngineNetwork(network string) string {
	for _, n := range d.Networks {
		if n.Name == network && n.Engine != "" {
			return n.Engine
		}
	}
	return enginePrefix + d.Name + "_" + network
}

// declaration records where and how a deployment declares a resource. The field tls is set only for
// routes and domains.
type declaration struct {
	file  string
	line  int
	field string
	tls   RouteTLSMode
	// For a volume whose Docker name is determined by x-jaco-from, the field from holds that
	// setting's value. The field own is true if the Docker name derives from the deployment's own
	// name.
	from string
	own  bool
}

// String returns the position for use in a message, or "" if it is unknown.
func (c declaration) String() string {
	if c.line == 0 {
		return ""
	}
	return fmt.Sprintf(" (%s:%d)", c.file, c.line)
}

// exclusiveResources returns the resources that the deployment owns:
//   - its volumes;
//   - its explicitly named networks;
//   - the domains, paths and ports of its routes;
//   - its published ports.
//
// External volumes and networks are excluded, because any deployment with the privilege may use
// them.
func (d *Deployment) exclusiveResources() map[resource]declaration {
	held := map[resource]declaration{}
	d.visitResources(func(what resource, at declaration, replaces bool) {
		if _, known := held[what]; replaces || !known {
			held[what] = at
		}
	})
	return held
}

// resourceVisitor receives one declaration of a resource. If replaces is true, the declaration takes
// precedence over earlier declarations of that resource.
type resourceVisitor func(what resource, at declaration, replaces bool)

// visitResources calls visit for each declaration of a resource that exclusiveResources returns.
func (d *Deployment) visitResources(visit resourceVisitor) {
	for _, v := range d.Volumes {
		if !v.External {
			visit(resource{resourceVolume, d.EngineVolume(v.Name)}, d.volumeDeclaration(v), true)
		}
		if v.takesOver() {
			visit(resource{resourceVolume, v.FromEngine()}, d.volumeDeclaration(v), true)
		}
	}
	for _, n := range d.Networks {
		if n.Engine != "" && !n.External {
			visit(resource{resourceNetwork, n.Engine}, d.needDeclaration(privilegeNetwork+n.Engine), true)
		}
	}
	for i := range d.Routes {
		r := &d.Routes[i]
		at := declaration{file: r.File, line: r.Line, field: "routes", tls: r.TLS.Mode}
		visit(resource{resourceRoute, r.Key()}, at, true)
		if r.Domain != "" {
			visit(resource{resourceDomain, r.Domain}, at, false)
		}
	}
	d.visitPortResources(visit)
}

// volumeDeclaration returns the position of the field that determines the engine name of v, as
// precisely as it is known.
func (d *Deployment) volumeDeclaration(v Volume) declaration {
	if v.Engine == "" || v.Restores() && !v.takesOver() {
		return declaration{file: d.Path(), field: "volumes." + v.Name, own: true}
	}
	at := d.needDeclaration(privilegeVolume + cmp.Or(v.FromEngine(), v.Engine))
	if v.From != "" {
		at.field, at.from = "volumes."+v.Name+".x-jaco-from", v.From
	}
	return at
}

// needDeclaration returns the position of the field that needs a privilege.
func (d *Deployment) needDeclaration(privilege string) declaration {
	at := declaration{file: d.Path()}
	for _, n := range d.Needs {
		if n.Privilege == privilege {
			at = declaration{file: n.File, line: n.Line, field: n.Field}
		}
	}
	return at
}

// Terms holds the additional inputs of Conflicts.
type Terms struct {
	// Rank orders the new revisions. The lower rank wins a conflict, and ties are broken by name.
	Rank map[string]int
	// Renamed maps a new deployment to the deployment in Gone that it replaces. It ranks before all others,
	// unless it wants a resource of another deployment in Gone.
	Renamed map[string]string
	// Privileges returns the privileges that the trust policy grants to a deployment. If it is nil,
	// none are granted.
	Privileges func(deployment string) []string
	// Gone holds the last revisions of the deployments that are being removed. These deployments
	// own no resources. They are used only to look up volumes that other deployments take over.
	Gone map[string]*Deployment
	// Cluster is the cluster.yaml that will apply. It can reserve domains. It can also limit the
	// ingress to some nodes, in which case services may publish the ingress's ports on the other
	// nodes.
	Cluster Cluster
	// Trusts reports whether all signers of a deployment may also approve the owner of a port or domain. If they may
	// not, the deployment needs a privilege to share that port or domain. If Trusts is nil, no privilege is needed.
	Trusts func(owner, deployment string) bool
	// Released is the result of NextReleased before the change. It applies at the time Now, and only with Trusts.
	Released []Released
	Now      time.Time
	// RefusesRisks refuses a revision that adds a Risk.
	RefusesRisks bool
	// MaxSize limits the files of all active revisions together. The zero value means no limit.
	MaxSize Size
}

// Conflicts finds the new revisions that cannot become active, and returns their problems by
// deployment. The map active holds the current revision of every deployment that remains, and the
// map next holds the new revisions.
//
// A revision is refused if it needs one of these resources and another deployment owns it:
//   - a volume or network name;
//   - a route's domain and path, or its port;
//   - a host port that the ingress needs.
//
// The current owner keeps a resource. Between two new revisions, terms.Rank decides. When a
// revision is refused, its predecessor stays active and keeps its resources. Two deployments may
// use different paths of one domain if either has the privilege for that domain.
//
// A revision is also refused if it would hide or overwrite existing volume data, if it adds a Risk, or if its
// growth would exceed terms.MaxSize.
func Conflicts(active, next map[string]*Deployment, terms Terms) map[string]Problems {
	c := newConflictResolver(active, next, terms)
	c.checkTakeOverNames(active, next)
	for name, d := range next {
		problems := slices.Concat(hiddenDataProblems(active[name], d), unsafeRestores(active[name], d), c.riskProblems(d))
		if len(problems) > 0 {
			c.refused[name] = problems
		}
	}
	names := slices.SortedFunc(maps.Keys(next), c.compare)
	for range len(names) + 1 {
		settled := true
		for _, name := range names {
			if c.refused[name] != nil || next[name] == nil {
				continue
			}
			if problems := c.conflictsOf(name); problems != nil {
				c.refused[name], settled = problems, false
			}
		}
		if settled && !c.refuseGrowth(active, names) {
			break
		}
	}
	return c.refused
}

// conflictResolver holds the state of one call to Conflicts.
type conflictResolver struct {
	terms        Terms
	environments map[string]string                   // Deployment.furtherEnvironment by deployment
	revisions    map[string]*Deployment              // the new revisions
	active, next map[string]map[resource]declaration // by deployment; see rivals
	contenders   map[resource][]string               // deployments that own or want the resource, sorted
	refused      map[string]Problems
	heirs        map[string]bool                          // the deployments in terms.Renamed that rank first
	running      map[string]*Deployment                   // all current revisions, including those that are no rivals
	before       map[*Deployment]map[resource]declaration // see resourcesBefore
	released     map[resource][]Released                  // see formerOwner
}

func newConflictResolver(active, next map[string]*Deployment, terms Terms) *conflictResolver {
	c := &conflictResolver{
		terms: terms, revisions: next, active: map[string]map[resource]declaration{}, next: map[string]map[resource]declaration{},
		contenders: map[resource][]string{}, refused: map[string]Problems{}, environments: map[string]string{},
		running: active, before: map[*Deployment]map[resource]declaration{},
	}
	for _, side := range []struct {
		from map[string]*Deployment
		to   map[string]map[resource]declaration
	}{{rivals(active, next), c.active}, {next, c.next}} {
		for name, d := range side.from {
			if d == nil {
				continue
			}
			side.to[name], c.environments[name] = d.exclusiveResources(), d.furtherEnvironment()
			for what := range side.to[name] {
				c.contenders[what] = append(c.contenders[what], name)
			}
		}
	}
	for what, names := range c.contenders {
		slices.Sort(names)
		c.contenders[what] = slices.Compact(names)
	}
	c.findHeirs()
	return c
}

func (c *conflictResolver) findHeirs() {
	c.heirs = map[string]bool{}
	for name := range c.terms.Renamed {
		c.heirs[name] = true
	}
	for old, d := range c.terms.Gone {
		if len(c.heirs) == 0 {
			return
		}
		for what := range d.exclusiveResources() {
			for _, name := range c.contenders[what] {
				if what.kind != resourceIngressPort && what.kind != resourceDomain && c.terms.Renamed[name] != old {
					delete(c.heirs, name)
				}
			}
		}
	}
}

// rivals returns the active revisions that can affect a new revision: its predecessor, and the
// owners of the resources that the checks look up for it. Indexing the resources of all other
// deployments would take most of the time of a small change to a large fleet.
func rivals(active, next map[string]*Deployment) map[string]*Deployment {
	wanted := map[resource]bool{}
	for _, d := range next {
		if d == nil {
			continue
		}
		for what := range d.exclusiveResources() {
			switch what.kind {
			case resourceIngressPort: // shared by all routes, so only a published port conflicts
				what.kind = resourcePublishedPort
			case resourcePublishedPort:
				wanted[resource{resourceIngressPort, what.name}] = true
			case resourceDomain:
				wanted[wildcardOver(what)] = true
			}
			wanted[what] = true
		}
	}
	found := map[string]*Deployment{}
	for name, d := range active {
		if _, replaced := next[name]; replaced || d == nil {
			found[name] = d
			continue
		}
		d.visitResources(func(what resource, _ declaration, _ bool) {
			if wanted[what] {
				found[name] = d
			}
		})
	}
	return found
}

// EndpointRivals returns a function that lists, sorted, the other deployments in active that have one of d's routes,
// domains or host ports. That function's cost depends only on the size of d and of its result.
func EndpointRivals(active map[string]*Deployment) func(d *Deployment) []string {
	owners := map[resource][]string{}
	for name, other := range active {
		for what := range other.exclusiveResources() {
			owners[what] = append(owners[what], name)
		}
	}
	return func(d *Deployment) []string {
		names := map[string]bool{}
		for what := range d.exclusiveResources() {
			overlapping, _ := overlapsOf(what)
			if what.kind == resourceRoute {
				overlapping = []resource{what}
			}
			for _, other := range overlapping {
				for _, name := range owners[other] {
					names[name] = true
				}
			}
		}
		delete(names, d.Name)
		return slices.Sorted(maps.Keys(names))
	}
}

// wildcardOver returns the wildcard domain that covers a domain.
func wildcardOver(domain resource) resource {
	_, parent, _ := strings.Cut(domain.name, ".")
	return resource{resourceDomain, "*." + parent}
}

// compare orders new revisions: renamed deployments first, then by rank, then by name.
func (c *conflictResolver) compare(a, b string) int {
	switch {
	case c.heirs[a] && !c.heirs[b]:
		return -1
	case c.heirs[b] && !c.heirs[a]:
		return 1
	}
	return cmp.Or(cmp.Compare(c.terms.Rank[a], c.terms.Rank[b]), cmp.Compare(a, b))
}

// effectiveResources returns the resources that a deployment will own. They are taken from its new
// revision, unless there is no new revision or it has been refused. The boolean reports whether the
// new revision was used.
func (c *conflictResolver) effectiveResources(name string) (held map[resource]declaration, isNew bool) {
	if next, ok := c.next[name]; ok && c.refused[name] == nil {
		return next, true
	}
	return c.active[name], false
}

// checkTakeOverNames refuses a new revision whose x-jaco-from would miss the data that it is meant
// to take over. x-jaco-from implies the default Docker name of the source volume. The source
// deployment may store the data under another name, for example because it took the volume over
// itself. The new volume would then start empty.
func (c *conflictResolver) checkTakeOverNames(active, next map[string]*Deployment) {
	for name, d := range next {
		if d == nil {
			continue
		}
		rep := newReport(d.Path())
		for _, v := range d.Volumes {
			deployment, volume, _ := strings.Cut(v.From, "/")
			had := cmp.Or(active[deployment], c.terms.Gone[deployment])
			_, has := c.active[name][resource{resourceVolume, v.Engine}]
			if !v.takesOver() || has || had == nil || had.EngineVolume(volume) == v.Engine {
				continue
			}
			if v.Restore != nil && BaseVolume(had.EngineVolume(volume)) == BaseVolume(v.Engine) {
				continue // x-jaco-restore selects among the copies of that volume
			}
			write := "name: " + had.EngineVolume(volume)
			if from := VolumeFrom(had.EngineVolume(volume)); from != "" {
				write = "x-jaco-from: " + from
			}
			at := d.volumeDeclaration(v)
			rep.forFile(at.file).addf(at.line, at.field, "refused: deployment %s keeps the data of its volume %s in %s; write `%s`",
				deployment, quoted(volume), had.EngineVolume(volume), write)
		}
		if problems, ok := errors.AsType[Problems](rep.err()); ok {
			c.refused[name] = problems
		}
	}
}

// conflictsOf returns a problem for each resource of a new revision that another deployment owns.
func (c *conflictResolver) conflictsOf(name string) Problems {
	own := c.next[name]
	told := map[string]bool{} // domains already reported as part of a route conflict
	var unshared []unsharedDomain
	rep := newReport(c.revisions[name].Path())
	c.checkPortConflicts(name, rep)
	c.checkMetricsPort(name, rep)
	c.checkClusterDomains(name, rep)
	c.checkWildcardZones(name, rep)
	c.checkEnvironmentConflicts(name, rep)
	for _, what := range slices.SortedFunc(maps.Keys(own), compareResources) {
		if what.kind == resourcePublishedPort || what.kind == resourceIngressPort || what.kind == resourceDomain && told[what.name] {
			continue
		}
		for _, other := range c.contenders[what] {
			held, isNew := c.effectiveResources(other)
			at, holds := held[what]
			if other == name || !holds || isNew && !c.winsOver(other, name, what) {
				continue
			}
			if privilege := privilegeDomain + what.name; what.kind == resourceDomain && !c.mayShare(name, other, privilege) {
				unshared = append(unshared, unsharedDomain{own[what], privilege, fmt.Sprintf(
					"refused: the domain %s belongs to deployment %s%s, and sharing it needs the privilege %s", quoted(what.name), other, at, privilege)})
				continue
			}
			message := conflictMessage(what, own[what], other, at)
			if message == "" {
				continue
			}
			if what.kind == resourceRoute {
				told[domainOfKey(what.name)] = true
			}
			rep.forFile(own[what].file).addf(own[what].line, own[what].field, "%s", message)
		}
	}
	c.reportUnshared(name, unshared, rep)
	if rep.err() == nil { // any other conflict has a more specific message
		c.checkStricterOwners(name, rep)
	}
	problems, _ := errors.AsType[Problems](rep.err()) // the error is always of this type
	return problems
}

// unsharedDomain is another deployment's domain that a new revision uses without the privilege.
type unsharedDomain struct {
	at                 declaration
	privilege, message string
}

// reportUnshared adds a problem for each domain. The first problem has the `allow` entry for all of
// the domains.
func (c *conflictResolver) reportUnshared(name string, domains []unsharedDomain, rep *report) {
	if len(domains) == 0 {
		return
	}
	var privileges []string
	for _, d := range domains {
		privileges = append(privileges, d.privilege)
	}
	first := domains[0]
	rep.forFile(first.at.file).addWithAdvicef(first.at.line, first.at.field, grantAdvice(c.revisions[name].Reference(), c.privileges(name), privileges...), "%s",
		first.message)
	for _, d := range domains[1:] {
		rep.forFile(d.at.file).addf(d.at.line, d.at.field, "%s, which the same `allow` entry grants", d.message)
	}
}

// checkClusterDomains reports new routes on a domain that cluster.yaml reserves.
func (c *conflictResolver) checkClusterDomains(name string, rep *report) {
	for domain, field := range c.terms.Cluster.Ingress.ClusterDomains() {
		what := resource{resourceDomain, domain}
		_, had := c.active[name][what]
		if own, wants := c.next[name][what]; wants && !had {
			rep.forFile(own.file).addf(own.line, own.field, "refused: the domain %s belongs to the cluster, as %s in cluster.yaml; choose another domain",
				quoted(what.name), field)
		}
	}
}

// domainOfKey returns the domain of a Route.Key.
func domainOfKey(key string) string {
	domain, _, _ := strings.Cut(key, "/")
	return domain
}

// winsOver resolves a conflict between the new revisions of two deployments, and reports whether
// the first deployment receives the resource. The first deployment wins if it already owns the
// resource. If neither deployment owns it, Terms.Rank decides.
func (c *conflictResolver) winsOver(other, name string, what resource) bool {
	_, has := c.active[other][what]
	_, had := c.active[name][what]
	return has || !had && c.compare(other, name) < 0
}

// compareResources orders resources by descending kind, which puts routes before domains, and then
// by name.
func compareResources(a, b resource) int {
	return cmp.Or(-cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
}

// conflictMessage explains why a deployment cannot have a resource that another deployment (holder)
// owns. It returns "" if the two deployments may share the resource.
func conflictMessage(what resource, own declaration, holder string, at declaration) string {
	switch what.kind {
	case resourceRoute:
		return fmt.Sprintf("refused: the route of %s belongs to deployment %s%s; choose another route, or remove it from that deployment first",
			quoted(what.name), holder, at)
	case resourceDomain:
		if own.tls != at.tls {
			return fmt.Sprintf("refused: the domain %s has tls: %s in deployment %s%s, and a domain has only one certificate; use the same tls setting",
				quoted(what.name), at.tls, holder, at)
		}
		return ""
	case resourceVolume:
		if text := volumeConflictMessage(own, holder, at); text != "" {
			return text
		}
	}
	return fmt.Sprintf("refused: the %s %s belongs to deployment %s%s; choose another name", what.kind, quoted(what.name), holder, at)
}

// volumeConflictMessage explains a volume conflict that involves x-jaco-from. It returns "" for
// other volume conflicts.
func volumeConflictMessage(own declaration, holder string, at declaration) string {
	switch {
	case own.from != "" && at.own:
		return fmt.Sprintf("refused: deployment %s still has the volume %s; remove that deployment, or the volume from its file, in the same commit",
			holder, quoted(own.from))
	case own.from != "" && at.from != "":
		return fmt.Sprintf("refused: deployment %s has already taken over the volume %s%s, and only one deployment can own a volume", holder, quoted(own.from), at)
	case own.own && at.from != "":
		return fmt.Sprintf("refused: deployment %s has taken over this volume%s; rename the volume here, or remove x-jaco-from from that deployment first",
			holder, at)
	}
	return ""
}

func (c *conflictResolver) privileges(name string) []string {
	if c.terms.Privileges == nil {
		return nil
	}
	return c.terms.Privileges(name)
}

func (c *conflictResolver) allows(name, privilege string) bool {
	return slices.Contains(c.privileges(name), privilege)
}
