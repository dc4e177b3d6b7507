package desired

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ownNames begins the engine's names of what a deployment does not name itself.
const ownNames = "jaco_"

// claim is something that one deployment alone can hold.
type claim struct {
	kind string // one of those below
	name string
}

// The kinds of claims: names on the engine, and places where the ingress listens.
// A domain is the one that can be shared, for other paths than the holder's.
const (
	claimVolume  = "volume"
	claimNetwork = "network"
	claimRoute   = "route"  // Route.Key
	claimDomain  = "domain" // Route.Domain
)

// EngineVolume is the engine's name of a named volume of a deployment.
func (d *Deployment) EngineVolume(volume string) string {
	for _, v := range d.Volumes {
		if v.Name == volume && v.Engine != "" {
			return v.Engine
		}
	}
	return ownVolume(d.Name, volume)
}

// EngineNetwork is the engine's name of a network of a deployment.
func (d *Deployment) EngineNetwork(network string) string {
	for _, n := range d.Networks {
		if n.Name == network && n.Engine != "" {
			return n.Engine
		}
	}
	return ownNames + d.Name + "_" + network
}

// claimed is where a claim is made, and for a domain with which certificate.
type claimed struct {
	file  string
	line  int
	field string
	tls   RouteTLSMode
	// from is Volume.From where that gives the name, own says that the deployment's
	// own name does.
	from string
	own  bool
}

// String is the place for a message; "" when it is not known.
func (c claimed) String() string {
	if c.line == 0 {
		return ""
	}
	return fmt.Sprintf(" (%s:%d)", c.file, c.line)
}

// claims are the volumes that the deployment has, the names that it gives to networks
// which it makes, and the domains, paths and ports of its routes. What is external is
// there for whoever may use it.
func (d *Deployment) claims() map[claim]claimed {
	held := map[claim]claimed{}
	for _, v := range d.Volumes {
		if !v.External {
			held[claim{claimVolume, d.EngineVolume(v.Name)}] = d.placeOfVolume(v)
		}
		if v.takesOver() {
			held[claim{claimVolume, v.FromEngine()}] = d.placeOfVolume(v)
		}
	}
	for _, n := range d.Networks {
		if n.Engine != "" && !n.External {
			held[claim{claimNetwork, n.Engine}] = d.placeOfNeed(privilegeNetwork + n.Engine)
		}
	}
	for i := range d.Routes {
		r := &d.Routes[i]
		at := claimed{file: r.File, line: r.Line, field: "routes", tls: r.TLS.Mode}
		held[claim{claimRoute, r.Key()}] = at
		if _, first := held[claim{claimDomain, r.Domain}]; r.Domain != "" && !first {
			held[claim{claimDomain, r.Domain}] = at
		}
	}
	d.portClaims(held)
	return held
}

// placeOfVolume is where the deployment says which volume it has, as far as that is
// known.
func (d *Deployment) placeOfVolume(v Volume) claimed {
	if v.Engine == "" || v.Restores() && !v.takesOver() {
		return claimed{file: "deployments/" + d.Name, field: "volumes." + v.Name, own: true}
	}
	at := d.placeOfNeed(privilegeVolume + cmp.Or(v.FromEngine(), v.Engine))
	if v.From != "" {
		at.field, at.from = "volumes."+v.Name+".x-jaco-from", v.From
	}
	return at
}

// placeOfNeed is where the deployment asks for a privilege.
func (d *Deployment) placeOfNeed(privilege string) claimed {
	at := claimed{file: "deployments/" + d.Name}
	for _, n := range d.Needs {
		if n.Privilege == privilege {
			at = claimed{file: n.File, line: n.Line, field: n.Field}
		}
	}
	return at
}

// ClaimsNames reports whether the deployment can be in Conflicts at all.
func (d *Deployment) ClaimsNames() bool { return len(d.claims()) > 0 || len(d.folderFiles()) > 0 }

// Terms are what Conflicts goes by.
type Terms struct {
	// Rank says of new revisions which one came first: the lower one, and among
	// equals, or without Rank, the first by name.
	Rank map[string]int
	// Privileges are what the trust policy allows a deployment; nil: nothing.
	Privileges func(deployment string) []string
	// Gone is what ran until now of the deployments that go. Nothing is held for it:
	// it tells what the volumes were that others take over.
	Gone map[string]*Deployment
	// Cluster is what cluster.yaml will say. Where not every node serves routes, a service
	// can publish a port of the ingress on the others; and one domain may be the cluster's.
	Cluster Cluster
}

// Conflicts says which new revisions cannot become active because they claim what
// another deployment holds: the name of a volume or network, the domain and path of
// a route, a route's port, a port of the node that the ingress needs. It is the one's
// that has it already, or of two new ones that of the first by the terms. Active is what
// every deployment that stays runs now, next what is to take its place. A revision that
// is refused leaves what it was to replace in its place, so that names which that holds
// stay taken.
//
// Two deployments share a domain, with other paths, where the terms give one of them
// the privilege for it.
func Conflicts(active, next map[string]*Deployment, terms Terms) map[string]Problems {
	c := newContest(active, next, terms)
	c.misnamed(active, next)
	for name, d := range next {
		if problems := append(coveredData(active[name], d), unsafeRestores(active[name], d)...); problems != nil {
			c.refused[name] = problems
		}
	}
	names := slices.SortedFunc(maps.Keys(next), c.compare)
	for range len(names) + 1 {
		settled := true
		for _, name := range names {
			if c.refused[name] != nil {
				continue
			}
			if problems := c.conflictsOf(name); problems != nil {
				c.refused[name], settled = problems, false
			}
		}
		if settled {
			break
		}
	}
	return c.refused
}

// contest is the memory of one Conflicts.
type contest struct {
	terms        Terms
	active, next map[string]map[claim]claimed // by deployment
	claimants    map[claim][]string           // who has or wants it, sorted
	refused      map[string]Problems
}

func newContest(active, next map[string]*Deployment, terms Terms) *contest {
	c := &contest{
		terms: terms, active: map[string]map[claim]claimed{}, next: map[string]map[claim]claimed{},
		claimants: map[claim][]string{}, refused: map[string]Problems{},
	}
	for _, side := range []struct {
		from map[string]*Deployment
		to   map[string]map[claim]claimed
	}{{active, c.active}, {next, c.next}} {
		for name, d := range side.from {
			if d == nil {
				continue
			}
			side.to[name] = d.claims()
			for what := range side.to[name] {
				c.claimants[what] = append(c.claimants[what], name)
			}
		}
	}
	for what, names := range c.claimants {
		slices.Sort(names)
		c.claimants[what] = slices.Compact(names)
	}
	return c
}

// compare orders new revisions by who came first.
func (c *contest) compare(a, b string) int {
	return cmp.Or(cmp.Compare(c.terms.Rank[a], c.terms.Rank[b]), cmp.Compare(a, b))
}

// standing is what a deployment holds once the contest is over, as far as that is
// decided, and whether it is new.
func (c *contest) standing(name string) (held map[claim]claimed, isNew bool) {
	if next, ok := c.next[name]; ok && c.refused[name] == nil {
		return next, true
	}
	return c.active[name], false
}

// misnamed refuses new revisions that take over a volume by a name that is not its
// own: its deployment had it from somewhere else. Under the wrong name there is no
// data, and the new volume would begin empty.
func (c *contest) misnamed(active, next map[string]*Deployment) {
	for name, d := range next {
		if d == nil {
			continue
		}
		rep := newReport("deployments/" + name)
		for _, v := range d.Volumes {
			deployment, volume, _ := strings.Cut(v.From, "/")
			had := cmp.Or(active[deployment], c.terms.Gone[deployment])
			_, has := c.active[name][claim{claimVolume, v.Engine}]
			if volume == "" || has || had == nil || had.EngineVolume(volume) == v.Engine {
				continue
			}
			if v.Restore != nil && BaseVolume(had.EngineVolume(volume)) == BaseVolume(v.Engine) {
				continue // x-jaco-restore selects among the copies of that volume
			}
			write := "name: " + had.EngineVolume(volume)
			if from := VolumeFrom(had.EngineVolume(volume)); from != "" {
				write = "x-jaco-from: " + from
			}
			at := d.placeOfVolume(v)
			rep.in(at.file).addf(at.line, at.field, "refused: deployment %s keeps the data of its volume %s in %s; write `%s`",
				deployment, quoted(volume), had.EngineVolume(volume), write)
		}
		var problems Problems
		if errors.As(rep.err(), &problems) {
			c.refused[name] = problems
		}
	}
}

// conflictsOf lists what others hold of a new revision's claims.
func (c *contest) conflictsOf(name string) Problems {
	own := c.next[name]
	told := map[string]bool{} // domains whose conflict is named by their path
	rep := newReport("deployments/" + name)
	c.portConflicts(name, rep)
	c.clusterConflict(name, rep)
	for _, what := range sortedClaims(own) {
		if what.kind == claimPublished || what.kind == claimListened || what.kind == claimDomain && told[what.name] {
			continue
		}
		for _, other := range c.claimants[what] {
			held, isNew := c.standing(other)
			at, holds := held[what]
			if other == name || !holds || isNew && !c.winsOver(other, name, what) {
				continue
			}
			message := c.problem(what, own[what], name, other, at)
			if message == "" {
				continue
			}
			if what.kind == claimRoute {
				told[domainOfKey(what.name)] = true
			}
			rep.in(own[what].file).addf(own[what].line, own[what].field, "%s", message)
		}
	}
	var problems Problems
	_ = errors.As(rep.err(), &problems) // it is of no other type
	return problems
}

// clusterConflict reports a route that a new revision wants at a domain of the cluster's own.
func (c *contest) clusterConflict(name string, rep *report) {
	for domain, field := range c.terms.Cluster.Ingress.ClusterDomains() {
		what := claim{claimDomain, domain}
		_, had := c.active[name][what]
		if own, wants := c.next[name][what]; wants && !had {
			rep.in(own.file).addf(own.line, own.field, "refused: the domain %s belongs to the cluster, as %s in cluster.yaml; choose another", quoted(what.name), field)
		}
	}
}

// domainOfKey is the domain of a Route.Key.
func domainOfKey(key string) string {
	domain, _, _ := strings.Cut(key, "/")
	return domain
}

// winsOver says whether of two new revisions the other one gets a claim: it
// has it now, or neither has and it came first.
func (c *contest) winsOver(other, name string, what claim) bool {
	_, has := c.active[other][what]
	_, had := c.active[name][what]
	return has || !had && c.compare(other, name) < 0
}

// compareClaims orders routes before domains, and else by name.
func compareClaims(a, b claim) int {
	return cmp.Or(-cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
}

// problem says why a claim is refused in favour of another deployment; "" when the
// two share it.
func (c *contest) problem(what claim, own claimed, name, holder string, at claimed) string {
	switch what.kind {
	case claimRoute:
		return fmt.Sprintf("refused: the route of %s belongs to deployment %s%s; choose another, or have that one removed first",
			quoted(what.name), holder, at)
	case claimDomain:
		privilege := privilegeDomain + what.name
		switch {
		case !c.allows(name, privilege) && !c.allows(holder, privilege):
			return fmt.Sprintf("refused: the domain %s belongs to deployment %s%s, and sharing it needs the privilege %s; root allows it with this entry of `allow` in trust.yaml: %s",
				quoted(what.name), holder, at, privilege, allowEntry(name, append(slices.Clone(c.privileges(name)), privilege)))
		case own.tls != at.tls:
			return fmt.Sprintf("refused: the domain %s has tls: %s in deployment %s%s, and one certificate; write the same", quoted(what.name), at.tls, holder, at)
		}
		return ""
	case claimVolume:
		if text := volumeProblem(own, holder, at); text != "" {
			return text
		}
	}
	return fmt.Sprintf("refused: the %s %s belongs to deployment %s%s; choose another name", what.kind, quoted(what.name), holder, at)
}

// volumeProblem says why a volume is refused of which one of the two has the name by
// x-jaco-from; "" for names that the files give.
func volumeProblem(own claimed, holder string, at claimed) string {
	switch {
	case own.from != "" && at.own:
		return fmt.Sprintf("refused: deployment %s still has the volume %s; remove that deployment, or the volume from its file, in the same commit",
			holder, quoted(own.from))
	case own.from != "" && at.from != "":
		return fmt.Sprintf("refused: deployment %s has taken over the volume %s already%s, and one alone can have it", holder, quoted(own.from), at)
	case own.own && at.from != "":
		return fmt.Sprintf("refused: deployment %s has taken over this volume%s; call it otherwise here, or have x-jaco-from removed there first", holder, at)
	}
	return ""
}

func (c *contest) privileges(name string) []string {
	if c.terms.Privileges == nil {
		return nil
	}
	return c.terms.Privileges(name)
}

func (c *contest) allows(name, privilege string) bool {
	return slices.Contains(c.privileges(name), privilege)
}
