package gitsync

// Host returns the name or address of the git server. It returns "" for a local repository or an
// invalid URL.
func (r Repository) Host() string {
	where, err := parseEndpoint(r.URL)
	if err != nil {
		return ""
	}
	return where.host
}
