package ingress

// InFlight returns the number of requests, TCP connections and tunnels that this node has open to a
// replica, on all its ports.
func (s *Server) InFlight(replica string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := int64(0)
	for key, b := range s.backends {
		if key.replica == replica {
			n += b.active.Load()
		}
	}
	return int(n)
}
