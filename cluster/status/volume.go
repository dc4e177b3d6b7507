package status

import (
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// Volume describes one recorded copy of a volume on one node.
type Volume struct {
	Node   string `json:"node"`
	Engine string `json:"engine"` // the Docker volume name
	// Deployment is the deployment that declared the volume, or "" for an undeclared volume.
	Deployment string `json:"deployment"`
	// Name is the name in the compose file, or "" for an undeclared or unnamed volume.
	Name string `json:"name"`
	// Service and Slot identify the volume's last user.
	Service string `json:"service"`
	Slot    int    `json:"slot"`
	// Path is the mount point of an unnamed volume, and is "" for a named volume.
	Path    string              `json:"path"`
	State   cluster.VolumeState `json:"state"`    // planned | held | missing | copying | superseded
	GivenUp string              `json:"given_up"` // the commit that gave up the data, or ""
	Since   time.Time           `json:"since"`    // when State last changed
	Size    *int64              `json:"size"`     // bytes at the last measurement; null before the first
	// UsedAt is the last time that a replica was assigned to the volume or stopped using it. It is
	// null if unknown.
	UsedAt *time.Time `json:"used_at"`
	UsedBy []string   `json:"used_by"` // replicas that have not ended, as DEPLOYMENT/SERVICE.SLOT
	// CopiedFrom is the node from which the volume is being copied, and Copied is the number of
	// bytes copied so far. Both are omitted unless a copy is in progress.
	CopiedFrom string `json:"copied_from,omitempty"`
	Copied     *int64 `json:"copied,omitempty"`
	// RestoredFrom is the start time of the backup that a failover restored. It is set on both the
	// restored copy and the copy on the lost node, and omitted otherwise.
	RestoredFrom *time.Time `json:"restored_from,omitempty"`
	// Origin, Parent, AsOf and Written are copied from cluster.Lineage.
	Origin  cluster.Origin `json:"origin,omitempty"` // empty | backup | move | found
	Parent  string         `json:"parent,omitempty"`
	AsOf    *time.Time     `json:"as_of,omitempty"`
	Written bool           `json:"written"`
	// Live reports that the services of the running revision use this copy.
	Live bool `json:"live"`
	// Removable reports that the copy can be deleted safely: all its writes exist elsewhere, or a
	// signed commit has discarded it with a Give-Up trailer.
	Removable bool `json:"removable"`
	// Orphan reports that no accepted revision declares the volume and no replica uses it.
	Orphan bool `json:"orphan"`
	// NodeLeft reports that the copy's node is no longer a member, so State is the last known state.
	NodeLeft bool   `json:"node_left,omitempty"`
	Reason   string `json:"reason"` // explains the state, and what to do
	Code     Code   `json:"code,omitempty"`
}

// ShownState returns the word for the copy's state in tables.
func (v Volume) ShownState() string {
	switch {
	case v.State != cluster.VolumePresent:
		return string(v.State)
	case v.NodeLeft:
		return "unreachable"
	}
	return "present" // "Held" is the state of a deployment that was rolled back
}
