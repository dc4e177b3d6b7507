package desired

import (
	"time"

	"github.com/jaco-sh/jaco/desired/limit"
)

// Cluster is the parsed cluster.yaml.
type Cluster struct {
	Nodes        map[string]NodeSettings
	SyncInterval time.Duration // 0 means DefaultSyncInterval
	// MaxPrune is the number of deployments that one push may remove without root approval. 0 means
	// a third of the deployments, but at least one.
	MaxPrune   int
	Registries []Registry `json:",omitempty"` // sorted by prefix
	// Notifications configures the cluster's notifications. It is nil if none are configured.
	Notifications *Notifications `json:",omitempty"`
	// Ingress holds the cluster-wide ingress settings. Nil selects the defaults.
	Ingress *Ingress `json:",omitempty"`
	// Networks are the cluster's shared networks, sorted by name. Deployments join them as external
	// networks.
	Networks []SharedNetwork `json:",omitempty"`
	// Backup is nil if backups are not configured.
	Backup *Backup `json:",omitempty"`
	// NoRebalance disables rebalancing for all services.
	NoRebalance bool `json:",omitempty"`
	// Upgrade is the version that nodes upgrade themselves to. If it is nil, each node keeps its
	// version.
	Upgrade *Upgrade `json:",omitempty"`
	// Metrics is nil if the metrics listener is disabled.
	Metrics *Metrics `json:",omitempty"`
	// Reschedule is nil if the defaults apply. See RescheduleDelay.
	Reschedule *Reschedule `json:",omitempty"`
	// SharedPaths lists the host paths that have the same content on every node.
	SharedPaths []string `json:",omitempty"`
	// NearLimits lists the limits that the file has almost reached.
	NearLimits limit.Warnings `json:"-"`
}

// SharedNetwork is a network that belongs to no deployment.
type SharedNetwork struct {
	Name     string // the name on the engine
	Internal bool
}

// NodeSettings are the settings of one node in cluster.yaml.
type NodeSettings struct {
	Labels map[string]string
	// Availability controls placement on the node. "" means NodeActive.
	Availability NodeAvailability
	// Ingress selects whether the node serves routes. See Cluster.IngressNode for the default.
	Ingress *bool `json:",omitempty"`
}

// NodeAvailability controls whether replicas are placed on a node.
type NodeAvailability string

// The availabilities of a node.
const (
	NodeActive NodeAvailability = "active"
	// NodePause keeps the node's replicas running, but places no new replicas on it.
	NodePause NodeAvailability = "pause"
	// NodeDrain places no new replicas on the node, and moves its replicas elsewhere where
	// possible.
	NodeDrain NodeAvailability = "drain"
	// NodeRemoved removes the node from the cluster. Its certificate is no longer accepted, and its
	// replicas are placed elsewhere.
	NodeRemoved NodeAvailability = "removed"
)
