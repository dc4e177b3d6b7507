package composeedit

import (
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/signing"
)

// AddSigner adds a signer with one key file to a trust.yaml.
func AddSigner(text []byte, name, keyFile string, class signing.Class) ([]byte, error) {
	return edit(text, func(d *document) {
		keys := &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{word(keyFile)}}
		signers := d.mapping(d.root, "signers")
		entry := &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle}
		if class != signing.Person {
			d.set(entry, "class", scalar(string(class)))
		}
		d.set(entry, "keys", keys)
		signers.Content = append(signers.Content, word(name), entry)
	})
}

// AddRootSigner adds a signer to root.signers in a valid trust.yaml.
func AddRootSigner(text []byte, name string) ([]byte, error) {
	return edit(text, func(d *document) {
		list := ownValue(d.mapping(d.root, "root"), "signers")
		list.Content = append(list.Content, word(name))
	})
}

// RemoveSigner removes a signer from a valid trust.yaml, and from each list that names the signer. It leaves an
// empty list of approvers in place, because a rule without that list would allow every person.
func RemoveSigner(text []byte, name string) ([]byte, error) {
	return edit(text, func(d *document) {
		d.remove(d.mapping(d.root, "signers"), name)
		for _, entry := range quorumEntries(d.root) {
			for _, field := range []string{"signers", "image_tags_by"} {
				if list := ownValue(entry.node, field); list != nil {
					list.Content = slices.DeleteFunc(list.Content, func(n *yaml.Node) bool { return n.Value == name })
				}
			}
			if forges := ownValue(entry.node, "image_tags_by"); forges != nil && len(forges.Content) == 0 {
				d.remove(entry.node, "image_tags_by")
			}
		}
	})
}

// Quorum is an entry of trust.yaml that requires approvals: root, a rule, or a guarded section.
type Quorum struct {
	Line    int
	Field   string   // the top-level field: "root", "rules" or "cluster_sections"
	Signers []string // nil if the entry lists no signers
	Need    int
}

// Quorums returns the entries of a valid trust.yaml that require approvals.
func Quorums(text []byte) ([]Quorum, error) {
	root, err := parse(text)
	if err != nil {
		return nil, err
	}
	var quorums []Quorum
	for _, entry := range quorumEntries(root) {
		var fields struct {
			Signers              []string
			Threshold, Approvals int
		}
		if err := entry.node.Decode(&fields); err != nil {
			return nil, err
		}
		quorums = append(quorums, Quorum{entry.node.Line, entry.field, fields.Signers, max(fields.Threshold, fields.Approvals, 1)})
	}
	return quorums, nil
}

type quorumEntry struct {
	field string
	node  *yaml.Node
}

func quorumEntries(root *yaml.Node) (entries []quorumEntry) {
	if n := ownValue(root, "root"); n != nil {
		entries = append(entries, quorumEntry{"root", n})
	}
	for _, field := range []string{"rules", "cluster_sections"} {
		if parent := ownValue(root, field); parent != nil {
			for _, n := range parent.Content {
				if n.Kind == yaml.MappingNode {
					entries = append(entries, quorumEntry{field, n})
				}
			}
		}
	}
	return entries
}
