package bridge

import (
	"slices"

	"github.com/moby/moby/api/types/network"
)

// To undo a cutover, cutover.sh must take network names and ports back from JACO, which would otherwise claim
// them again at once. The script requests a pause by creating a config-only Docker network with one of these
// names. A compose file cannot create such a network.
const (
	// PauseNetworks keeps the node from creating networks.
	PauseNetworks = "jaco-pause-networks"
	// PauseIngress makes the node's ingress close its ports.
	PauseIngress = "jaco-pause-ingress"
)

func isPauseMarker(name string) bool { return name == PauseNetworks || name == PauseIngress }

// PauseReason explains a pause, and how to end it.
func PauseReason(marker string) string {
	return "paused while cutover.sh undoes a cutover; if the script has exited, run: docker network rm " + marker
}

// isPaused reports whether the engine has the given marker.
func (p *pass) isPaused(marker string) bool {
	return slices.ContainsFunc(p.present, func(n network.Network) bool { return n.Name == marker && n.ConfigOnly })
}
