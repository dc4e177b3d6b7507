package desired

import "maps"

// Upgrade is the jacod version that all nodes should run, and its download location.
type Upgrade struct {
	Version string
	// URL locates the binary. ArchMark in it is replaced with the node's architecture.
	URL string
	// SHA256 maps an architecture such as "amd64" to the binary's hex-encoded checksum.
	SHA256 map[string]string
	// Insecure allows http.
	Insecure bool `json:",omitempty"`
}

// ArchMark is the placeholder for the architecture in Upgrade.URL.
const ArchMark = "{arch}"

// Equal reports whether two upgrades are the same. Either may be nil.
func (u *Upgrade) Equal(other *Upgrade) bool {
	if u == nil || other == nil {
		return u == other
	}
	return u.Version == other.Version && u.URL == other.URL && u.Insecure == other.Insecure && maps.Equal(u.SHA256, other.SHA256)
}
