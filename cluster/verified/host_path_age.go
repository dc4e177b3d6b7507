package verified

import (
	"iter"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// PathDates holds the date of the first revision that mounted each host path. The key is the path,
// followed by "@" and a node if the service names that node.
type PathDates map[string]time.Time

// NewPathDates returns the dates for a revision of the given date. A path keeps its date from any revision
// that runs, so that neither a later commit nor a rename changes it.
func NewPathDates(d *desired.Deployment, date time.Time, running iter.Seq[PathDates]) (dates PathDates) {
	for i := range d.Services {
		for _, path := range d.HostPaths(&d.Services[i], &desired.Cluster{}) {
			if dates == nil {
				dates = PathDates{}
			}
			dates[pathDateKey(path.Path, "")], dates[pathDateKey(path.Path, cluster.NamedNode(&d.Services[i]))] = date, date
		}
	}
	for key := range dates {
		for earlier := range running {
			if at, found := earlier[key]; found && at.Before(dates[key]) {
				dates[key] = at
			}
		}
	}
	return dates
}

// Before reports whether a path has been mounted since before a time. If a node is given, the service must
// also have named that node since then.
func (p PathDates) Before(path, node string, at time.Time) bool {
	date, found := p[pathDateKey(path, node)]
	return found && date.Before(at.Truncate(time.Second)) // a commit's date has no fraction
}

func pathDateKey(path, node string) string {
	if node == "" {
		return path
	}
	return path + "@" + node
}

// PathDates yields the PathDates of each deployment. The receiver may be nil.
func (v *View) PathDates(yield func(PathDates) bool) {
	if v == nil {
		return
	}
	for _, a := range v.Deployments {
		if !yield(a.PathDates) {
			return
		}
	}
}
