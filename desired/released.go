package desired

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Released is a domain or port that a deployment's newest revision no longer has. The deployment may still serve it after
// a rollback, or may be moving it to a deployment that waits for approval. Its rules therefore protect the name for a
// while longer.
type Released struct {
	Kind  string `json:"kind"`
	Name  string `json:"name"`
	Owner string `json:"owner"`
	// Environment is "" for the cluster's first environment.
	Environment string    `json:"environment,omitempty"`
	At          time.Time `json:"at"`
}

const (
	// releasedFor is how long a released domain or port stays protected.
	releasedFor = 30 * 24 * time.Hour
	// maxReleased limits the list of released domains and ports.
	maxReleased = 10_000
)

// NextReleased returns the list of released domains and ports after some deployments have changed. The slices hold their
// revisions before and after the change, and may contain nil.
func NextReleased(list []Released, before, after []*Deployment, now time.Time) []Released {
	taken := map[resource]bool{}
	for _, d := range after {
		for _, what := range d.endpoints() {
			taken[what] = true
		}
	}
	list = slices.Concat(list, releasedBy(before, now))
	list = slices.DeleteFunc(list, func(r Released) bool { return taken[resource{r.Kind, r.Name}] || r.expired(now) })
	if len(list) > maxReleased { // a deployment with many ports must not displace the entries of others
		count := map[string]int{}
		for _, r := range list {
			count[r.Owner]++
		}
		slices.SortStableFunc(list, func(a, b Released) int { return cmp.Compare(count[a.Owner], count[b.Owner]) })
		list = list[:maxReleased]
	}
	return list
}

// releasedBy returns an entry for each domain and port of the revisions, which may be nil.
func releasedBy(revisions []*Deployment, now time.Time) (list []Released) {
	for _, d := range revisions {
		for _, what := range d.endpoints() {
			list = append(list, Released{Kind: what.kind, Name: what.name, Owner: d.Name, Environment: d.furtherEnvironment(), At: now.UTC()})
		}
	}
	return list
}

func (r Released) expired(now time.Time) bool { return now.Sub(r.At) > releasedFor }

// endpoints returns the sorted domains and ports of a revision, which may be nil. It omits the ports that all HTTP routes share.
func (d *Deployment) endpoints() (all []resource) {
	if d == nil {
		return nil
	}
	d.visitResources(func(what resource, _ declaration, own bool) {
		if what.kind == resourceDomain || what.kind == resourcePublishedPort || what.kind == resourceIngressPort && own {
			all = append(all, what)
		}
	})
	slices.SortFunc(all, compareResources)
	return slices.Compact(all)
}

// formerOwner returns a deployment with stricter rules than the named deployment that has released any of the resources,
// recently or in this change. It returns "" if there is no such deployment. A former owner in another environment also counts, unless
// the named deployment is in the cluster's first environment.
func (c *conflictResolver) formerOwner(name string, resources []resource) string {
	if c.released == nil {
		c.released = map[resource][]Released{}
		replaced := slices.Collect(maps.Values(c.terms.Gone))
		for other := range c.revisions {
			replaced = append(replaced, c.running[other])
		}
		for _, r := range append(releasedBy(replaced, c.terms.Now), c.terms.Released...) {
			if what := (resource{r.Kind, r.Name}); !r.expired(c.terms.Now) {
				c.released[what] = append(c.released[what], r)
			}
		}
	}
	var owners []string
	for _, what := range resources {
		for _, r := range c.released[what] {
			switch own := c.environments[name]; {
			case r.Owner == name, c.keeps(r.Owner, what), c.succeeds(name, r.Owner):
			case r.Environment != own && own != "", r.Environment == own && !c.terms.Trusts(r.Owner, name):
				owners = append(owners, r.Owner)
			}
		}
	}
	if len(owners) == 0 {
		return ""
	}
	return slices.Min(owners)
}

// succeeds reports whether the change renames the old deployment to the named deployment, or moves it from one further
// environment to another.
func (c *conflictResolver) succeeds(name, old string) bool {
	gone := c.terms.Gone[old]
	return gone != nil && (c.terms.Renamed[name] == old || c.running[name] == nil && gone.furtherEnvironment() != "" && gone.Folder == c.revisions[name].Folder)
}
