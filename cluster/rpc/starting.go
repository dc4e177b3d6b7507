package rpc

// Starting sets the error that the server returns until Attach is called. It is for a node that
// belongs to a cluster but is not ready to serve.
func (s *Server) Starting(why error) { s.starting.Store(&why) }

// Absent returns the reason why no member is attached, or nil if Attach has been called.
func (s *Server) Absent() error {
	if s.member.Load() != nil {
		return nil
	}
	if why := s.starting.Load(); why != nil {
		return *why
	}
	return ErrNotInitialized
}

func (s *Server) attached() (*attached, error) {
	why := s.Absent() // must come first: if it returns nil, the member below is set
	if member := s.member.Load(); member != nil {
		return member, nil
	}
	return nil, toStatus(why)
}
