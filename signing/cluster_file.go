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

// withoutSettledClusterFile clears the cluster file in the surfaces if "settled" accepts the files
// that determine it in surfaces[0]. Without this, a clean merge of a new clusters/NAME.yaml with an
// edit of cluster.yaml would look like a resolved conflict, and its signer would approve the file.
func withoutSettledClusterFile(surfaces []surface, settled func([]version) bool) []surface {
	if !slices.ContainsFunc(surfaces, func(s surface) bool { return !s[surfaceOwnCluster].id.IsZero() }) {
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
