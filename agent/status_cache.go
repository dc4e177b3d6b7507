package agent

import (
	"slices"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// statusCache keeps the statuses of all deployments between passes, because few log entries change them.
type statusCache struct {
	version cluster.Version
	list    []cluster.DeploymentStatus
	// view is the view with which the loop last compared the list, or nil if the list is new.
	view          *verified.View
	anyRolledBack bool // in that view
}

// read returns the statuses in a snapshot. The caller must not modify them.
func (c *statusCache) read(snapshot Snapshot) []cluster.DeploymentStatus {
	if version := snapshot.DeploymentStatusesVersion(); version != c.version || version == (cluster.Version{}) {
		*c = statusCache{version: version, list: snapshot.DeploymentStatuses()}
	}
	return c.list
}

func (c *statusCache) setView(view *verified.View) {
	c.view = view
	c.anyRolledBack = slices.ContainsFunc(c.list, func(s cluster.DeploymentStatus) bool { return view.Deployments[s.Name].RolledBack(s) })
}
