package ingress

import (
	"context"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/jaco-sh/jaco/cluster/edgestate"
)

// A node whose jacod is down keeps its routes, and so misses updates. If it cannot connect to a replica, it asks another
// ingress node for readyPath with these headers. That node responds with 410 if its state is newer, and lacks the replica.
// The node with the newest state therefore always stays ready.
const (
	replicaHeader = "Jaco-Replica"
	indexHeader   = "Jaco-Index"
)

// routesTo reports whether a route of the state sends requests to a replica.
func routesTo(state *edgestate.State, replica string) bool {
	return slices.ContainsFunc(state.Routes, func(r edgestate.Route) bool {
		return slices.ContainsFunc(r.Backends, func(b edgestate.Backend) bool {
			return b.Replica == replica && b.TakesTraffic()
		})
	})
}

// answerPeer returns the status for another node's question about a replica.
func answerPeer(state *edgestate.State, question http.Header) int {
	index, err := strconv.ParseUint(question.Get(indexHeader), 10, 64)
	if err == nil && state.Index > index && !routesTo(state, question.Get(replicaHeader)) {
		return http.StatusGone
	}
	return http.StatusNoContent
}

// isReplaced asks one other ingress node whether a replica of the state is gone. It returns false if that node does not respond.
func (s *Server) isReplaced(ctx context.Context, state *edgestate.State, replica string) bool {
	peers := slices.DeleteFunc(slices.Clone(state.Nodes), func(n edgestate.Node) bool { return n.Name == state.Node || !n.Ingress })
	if len(peers) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, peerProbeInterval)
	defer cancel()
	address := netip.AddrPortFrom(peers[s.options.Random(len(peers))].Endpoint.Addr(), s.options.HTTPPort)
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+address.String()+readyPath, nil)
	if err != nil {
		return false
	}
	request.Header.Set(replicaHeader, replica)
	request.Header.Set(indexHeader, strconv.FormatUint(state.Index, 10))
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusGone
}
