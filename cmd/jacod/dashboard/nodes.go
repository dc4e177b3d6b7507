package dashboard

import (
	"net/http"
	"slices"

	"github.com/jaco-sh/jaco/cluster/edgestate"
	"github.com/jaco-sh/jaco/cluster/status"
)

// nodesPage is the data of nodes.html.
type nodesPage struct {
	Nodes []nodeRow
	// Mesh is the connection matrix, with one row per node in the order of Nodes. It is nil if
	// there is only one node or more than maxMesh.
	Mesh []meshRow
	// Broken lists the connections that report a problem.
	Broken []link
}

// nodeRow is one node in the list of nodes.
type nodeRow struct {
	*status.Node
	Meters      []meter
	Deployments []string // the first maxNodeDeployments deployments with a replica on the node
	More        int      // number of deployments omitted from Deployments
}

const maxNodeDeployments = 8

func nodeRows(st *status.Status) []nodeRow {
	placed := replicasByNode(st.Deployments)
	rows := make([]nodeRow, len(st.Nodes))
	for i := range st.Nodes {
		n := &st.Nodes[i]
		var names []string
		for _, r := range placed[n.Name] {
			names = append(names, r.Deployment)
		}
		names = slices.Compact(names)
		shown := min(len(names), maxNodeDeployments)
		rows[i] = nodeRow{Node: n, Meters: nodeMeters(n), Deployments: names[:shown], More: len(names) - shown}
	}
	return rows
}

type meshRow struct {
	From  string
	Links []link
}

// link is the connection between two nodes, as reported by From.
type link struct {
	From, To string
	Self     bool
	*edgestate.PeerStatus
}

// maxMesh is the largest number of nodes for which the connection matrix is shown.
const maxMesh = 16

func (d *Dashboard) serveNodes(w http.ResponseWriter, r *http.Request) {
	p := page{Title: "Nodes", Menu: "/nodes", Status: d.statusFor(r), RefreshSeconds: 10}
	if p.Status != nil {
		data := nodesPage{Nodes: nodeRows(p.Status)}
		for i := range data.Nodes {
			from := &data.Nodes[i]
			row := meshRow{From: from.Name}
			peers := make(map[string]*edgestate.PeerStatus, len(from.Peers))
			for k := range from.Peers {
				peer := &from.Peers[k]
				if peers[peer.Node] = peer; peer.Reason != "" {
					data.Broken = append(data.Broken, link{From: from.Name, To: peer.Node, PeerStatus: peer})
				}
			}
			for k := range data.Nodes {
				if to := data.Nodes[k].Name; len(data.Nodes) <= maxMesh {
					row.Links = append(row.Links, link{From: from.Name, To: to, Self: i == k, PeerStatus: peers[to]})
				}
			}
			if len(data.Nodes) > 1 && len(data.Nodes) <= maxMesh {
				data.Mesh = append(data.Mesh, row)
			}
		}
		p.Data = data
	}
	d.renderPage(w, r, "nodes.html", p)
}
