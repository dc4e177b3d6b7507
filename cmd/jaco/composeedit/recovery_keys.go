package composeedit

import "go.yaml.in/yaml/v3"

// RecoveryKey is a public key, and the name of its owner.
type RecoveryKey struct{ Key, Owner string }

// SetRecoveryKeys sets backup.recovery_keys in a valid cluster.yaml.
func SetRecoveryKeys(text []byte, keys []RecoveryKey) ([]byte, error) {
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, k := range keys {
		item := scalar(k.Key)
		item.LineComment = "# " + k.Owner
		list.Content = append(list.Content, item)
	}
	return edit(text, func(d *document) { d.set(d.mapping(d.root, "backup"), "recovery_keys", list) })
}
