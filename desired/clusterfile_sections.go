package desired

import (
	"crypto/sha256"
	"fmt"
	"io"
	"slices"
	"strings"
)

// ClusterSections returns a digest of each top-level section of cluster.yaml. It reads the same
// parsed document as ParseCluster, with aliases and merge keys resolved, so two sections with equal
// digests have the same meaning. Comments and the order of keys do not affect a digest.
//
// It fails only if the file is not a valid YAML mapping, and does not validate the sections. The
// error is of type Problems. Nodes store the digests, so the encoding must not change.
func ClusterSections(data []byte) (map[string][sha256.Size]byte, error) {
	return readSections(data, nil)
}

// ClusterSectionsBudgeted is like ClusterSections, but also fails if aliases expand the file beyond
// MaxReadBytes.
func ClusterSectionsBudgeted(data []byte) (map[string][sha256.Size]byte, error) {
	return readSections(data, &budget{enforced: true})
}

func readSections(data []byte, b *budget) (map[string][sha256.Size]byte, error) {
	rep := newReport(ClusterFile)
	rep.budget = b
	tree := parseDocument(data, rep)
	if b.exceeded() {
		rep.addf(0, "", "reading the file takes more than its budget of %d MiB, counting an alias each time it is used; remove some aliases", MaxReadBytes>>20)
	}
	if tree == nil {
		return nil, rep.err()
	}
	digests := make(map[string][sha256.Size]byte, len(tree.entries))
	for _, e := range tree.entries {
		sum := sha256.New()
		e.value.writeCanonical(sum)
		digests[e.key] = [sha256.Size]byte(sum.Sum(nil))
	}
	return digests, nil
}

// writeCanonical writes an unambiguous encoding of the value, with mapping keys sorted.
func (v *value) writeCanonical(w io.Writer) {
	switch v.shape {
	case list:
		fmt.Fprintf(w, "list %d\n", len(v.items))
		for _, item := range v.items {
			item.writeCanonical(w)
		}
	case mapping:
		fmt.Fprintf(w, "mapping %d\n", len(v.entries))
		byKey := func(a, b entry) int { return strings.Compare(a.key, b.key) }
		for _, e := range slices.SortedFunc(slices.Values(v.entries), byKey) {
			fmt.Fprintf(w, "%d:%s", len(e.key), e.key)
			e.value.writeCanonical(w)
		}
	default:
		kind := "other"
		switch v.scalar.(type) {
		case nil:
			kind = "null"
		case string:
			kind = "string"
		case float64:
			kind = "float"
		}
		fmt.Fprintf(w, "%s %d:%s", kind, len(v.text), v.text)
	}
}
