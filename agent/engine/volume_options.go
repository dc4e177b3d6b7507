package engine

import "maps"

// PruneProofOptions returns the options of a local volume that declares none. docker volume prune skips every volume
// that has an option. This option sets no quota, and needs no quota support in the file system.
func PruneProofOptions() map[string]string { return map[string]string{"size": "0"} }

// DeclaredOptions returns the options of a Docker volume, or nil if they are the PruneProofOptions.
func DeclaredOptions(options map[string]string) map[string]string {
	if maps.Equal(options, PruneProofOptions()) {
		return nil
	}
	return options
}
