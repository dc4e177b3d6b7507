package signing

import "slices"

// A cluster uses clusters/ENVIRONMENT.yaml, for its first environment, in place of cluster.yaml if
// that file exists. Rules, approvals and messages use the path cluster.yaml for either file.

// clustersDir holds the replacements of cluster.yaml.
const clustersDir = "clusters"

// ClusterFilePath returns the path of the file that replaces cluster.yaml in an environment, or
// "cluster.yaml" if environment is empty.
func ClusterFilePath(environment string) string {
	if environment == "" {
		return clusterFile
	}
	return clustersDir + "/" + environment + ".yaml"
}

// surfaceOf returns the surface of a root tree, with the cluster file of h.environment.
func (h *history) surfaceOf(root []TreeEntry) (surface, error) {
	s := surfaceOf(root)
	at := slices.IndexFunc(root, func(e TreeEntry) bool { return e.Name == clustersDir && e.Mode == ModeTree })
	s[surfaceSharedCluster] = s[surfaceCluster]
	if h.environment == "" || at < 0 {
		return s, nil
	}
	entries, err := h.tree(root[at].ID)
	for _, e := range entries {
		if e.Name == h.environment+".yaml" {
			s[surfaceOwnCluster] = version{mode: e.Mode, id: e.ID}
			s[surfaceCluster] = s[surfaceOwnCluster]
		}
	}
	return s, err
}

// hasOwnClusterFile reports whether clusters/ENVIRONMENT.yaml exists.
func (s surface) hasOwnClusterFile() bool { return !s[surfaceOwnCluster].id.IsZero() }

// switchesClusterFile reports whether the site's content comes from the other cluster file than the
// approved content, whose Unit.Environment is given. That is a change of the path cluster.yaml even
// if both files are equal, because later edits of the replaced file have no effect.
func (at site) switchesClusterFile(approvedEnvironment string, here version) bool {
	return at.unit == ClusterUnit && isFile(here.mode) && at.overlay != (approvedEnvironment != "")
}

// contentAt returns the unit's content in a commit. The content of the other cluster file never
// equals c.here, so that an approval of one file does not count for a copy.
func (c *approvalWindow) contentAt(id Hash) (version, error) {
	h := c.verifier.history
	s, err := h.surface(id)
	if err != nil {
		return version{}, err
	}
	unit := c.unit
	there, err := unit.read(h, s)
	if unit.unit == ClusterUnit && s.hasOwnClusterFile() != c.ownClusterFile {
		there.mode = 0
	}
	return there, err
}

// withoutSettledClusterFile clears the cluster file in the surfaces if "settled" accepts the files
// that determine it in surfaces[0]. Without this, a clean merge of a new clusters/NAME.yaml with an
// edit of cluster.yaml would look like a resolved conflict, and its signer would approve the file.
func withoutSettledClusterFile(surfaces []surface, settled func([]version) bool) []surface {
	if !slices.ContainsFunc(surfaces, surface.hasOwnClusterFile) {
		return surfaces
	}
	own, shared := make([]version, len(surfaces)), make([]version, len(surfaces))
	for i, s := range surfaces {
		own[i], shared[i] = s[surfaceOwnCluster], s[surfaceSharedCluster]
	}
	if !settled(own) || own[0].id.IsZero() && !settled(shared) {
		return surfaces
	}
	surfaces = slices.Clone(surfaces)
	for i := range surfaces {
		surfaces[i][surfaceCluster] = version{}
	}
	return surfaces
}
