package metrics

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/verified"
)

// ScrapeDeps holds the data sources of the metrics listener. All fields are required.
type ScrapeDeps struct {
	Node string // this node's name
	// Access returns the listener's current configuration, or nil if the listener is disabled.
	Access func() *edgestate.Metrics
	// State returns the cluster state and this node's view. The view is nil while it is unavailable.
	State func() (*cluster.Snapshot, *verified.View)
	// Metrics serves this node's own metrics.
	Metrics http.Handler
	// Dial connects to a replica on this node.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// scrapeHandler serves the metrics listener.
type scrapeHandler struct {
	ScrapeDeps
	replicas *replicaProxy
}

// scrapeRequest is a request from a container that may use the listener.
type scrapeRequest struct {
	*http.Request
	environment string // the client's environment
	port        uint16 // the port of every node's listener
	snapshot    *cluster.Snapshot
	view        *verified.View
}

// NewScrapeHandler returns the handler of the metrics listener. It serves the node's metrics,
// Prometheus HTTP service discovery, and the metrics of the node's replicas.
//
// The firewall already drops other clients. The handler checks the client's address as well, to
// learn its environment, and because the node's own processes are not filtered.
func NewScrapeHandler(deps ScrapeDeps) http.Handler {
	h := &scrapeHandler{ScrapeDeps: deps, replicas: newReplicaProxy(deps.Dial)}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		if _, ok := h.authorize(w, r); ok {
			h.Metrics.ServeHTTP(w, r)
		}
	})
	mux.Handle("GET /discovery/nodes", h.withState(h.discoverNodes))
	mux.Handle("GET /discovery/replicas", h.withState(h.discoverReplicas))
	mux.Handle("GET /replicas/{id}/metrics", h.withState(h.scrapeReplica))
	return mux
}

// authorize identifies the client by its address. If the client has no access, authorize responds
// with 403 and returns false.
func (h *scrapeHandler) authorize(w http.ResponseWriter, r *http.Request) (scrapeRequest, bool) {
	client, err := netip.ParseAddrPort(r.RemoteAddr)
	if access := h.Access(); access != nil && err == nil {
		for _, s := range access.Scrapers {
			if s.Address == client.Addr().Unmap() {
				return scrapeRequest{Request: r, environment: s.Environment, port: access.Listen.Port()}, true
			}
		}
	}
	http.Error(w, "only containers of a deployment with the privilege metrics may use this port; see docs/operate/monitoring.md", http.StatusForbidden)
	return scrapeRequest{}, false
}

// withState authorizes a request and adds the cluster state to it. Without a view it responds with
// 503, because an empty list would make Prometheus drop its targets.
func (h *scrapeHandler) withState(next func(http.ResponseWriter, scrapeRequest)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, ok := h.authorize(w, r)
		if !ok {
			return
		}
		if request.snapshot, request.view = h.State(); request.view == nil {
			http.Error(w, "node "+h.Node+" has no verified cluster state; run jaco status nodes", http.StatusServiceUnavailable)
			return
		}
		next(w, request)
	})
}

// targetGroup is an entry of a response to Prometheus HTTP service discovery.
type targetGroup struct {
	Targets []netip.AddrPort `json:"targets"`
	Labels  targetLabels     `json:"labels"`
}

// targetLabels are the labels of a target. They are documented, so never rename them.
type targetLabels struct {
	Instance    string `json:"instance"`
	Node        string `json:"node"`
	Deployment  string `json:"deployment,omitempty"`
	Environment string `json:"environment,omitempty"`
	Service     string `json:"service,omitempty"`
	Slot        string `json:"slot,omitempty"`
	Path        string `json:"__metrics_path__,omitempty"`
}

// listeners returns the address of a node's metrics listener as a list of targets. The list is
// empty until the node has a mesh address.
func (r scrapeRequest) listeners(node string) []netip.AddrPort {
	mesh, ok := r.snapshot.MeshNode(node)
	if !ok || len(mesh.Blocks) == 0 {
		return nil
	}
	return []netip.AddrPort{netip.AddrPortFrom(mesh.Address(), r.port)}
}

// discoverNodes lists all nodes. Nodes that are Down stay listed, so that their scrapes fail.
func (h *scrapeHandler) discoverNodes(w http.ResponseWriter, r scrapeRequest) {
	groups := []targetGroup{}
	for _, n := range r.snapshot.Nodes() {
		groups = append(groups, targetGroup{Targets: r.listeners(n.Name), Labels: targetLabels{Instance: n.Name, Node: n.Name}})
	}
	writeGroups(w, groups)
}

// discoverReplicas lists the replicas of the client's environment that offer metrics. Each target is
// a path on the listener of the replica's node.
func (h *scrapeHandler) discoverReplicas(w http.ResponseWriter, r scrapeRequest) {
	groups := []targetGroup{}
	for _, t := range edgestate.ScrapeTargets(r.snapshot, r.view) {
		if t.Environment != r.environment {
			continue
		}
		groups = append(groups, targetGroup{Targets: r.listeners(t.Node), Labels: targetLabels{
			Instance: t.Replica, Node: t.Node, Deployment: t.Deployment, Environment: t.Environment, Service: t.Service,
			Slot: strconv.Itoa(t.Slot), Path: "/replicas/" + t.Replica + "/metrics",
		}})
	}
	writeGroups(w, groups)
}

func writeGroups(w http.ResponseWriter, groups []targetGroup) {
	w.Header().Set("Content-Type", "application/json")
	groups = slices.DeleteFunc(groups, func(g targetGroup) bool { return len(g.Targets) == 0 })
	_ = json.NewEncoder(w).Encode(groups) // fails only if the client is gone
}

// scrapeReplica fetches the metrics of a replica on this node.
func (h *scrapeHandler) scrapeReplica(w http.ResponseWriter, r scrapeRequest) {
	target, ok := edgestate.FindScrapeTarget(r.snapshot, r.view, r.PathValue("id"))
	if !ok || target.Node != h.Node || target.Environment != r.environment {
		http.Error(w, fmt.Sprintf("node %s runs no such replica with metrics in your environment; see /discovery/replicas", h.Node), http.StatusNotFound)
		return
	}
	h.replicas.serve(w, r.Request, target)
}
