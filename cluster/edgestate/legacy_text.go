package edgestate

// NotConnectedYet is the firewall's reason until jacod has first tried to reach the edge. Released versions
// send it in heartbeats and compare it, so never edit the text.
const NotConnectedYet = "jacod has not connected to the edge yet"

// HasFailed reports whether the firewall has a fault, as opposed to jacod still connecting to the edge.
func (f *FirewallStatus) HasFailed() bool { return f.Reason != "" && f.Reason != NotConnectedYet }
