package edgestate

import "slices"

// Stored is a State as the edge reads it from disk.
type Stored struct {
	State
	// ProtectedBackends holds the backends of routes with a login, by the route's index. Only the files of
	// 0.3.0 to 0.8.0 have this field.
	ProtectedBackends map[int][]Backend `json:"protected_backends,omitempty"`
}

// Restore returns the State that s holds.
func (s *Stored) Restore() *State {
	e := s.State
	e.Routes = slices.Clone(s.Routes)
	for i := range e.Routes {
		if backends, found := s.ProtectedBackends[i]; found {
			e.Routes[i].Backends = backends
		}
	}
	return &e
}
