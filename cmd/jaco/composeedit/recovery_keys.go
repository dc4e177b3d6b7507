package composeedit

import "go.yaml.in/yaml/v3"

// RecoveryKey is a public key, and the name of its owner.
type RecoveryKey struct{ Key, Owner string }

// EditRecoveryKeys removes the matching entries from backup.recovery_keys in a valid cluster.yaml, and appends others.
func EditRecoveryKeys(text []byte, isRemoved func(key string) bool, added []RecoveryKey) ([]byte, error) {
	return edit(text, func(d *document) {
		backup := d.mapping(d.root, "backup")
		list := &yaml.Node{Kind: yaml.SequenceNode}
		if old := mergedValue(backup, "recovery_keys"); old != nil {
			for _, item := range resolve(old).Content {
				if !isRemoved(resolve(item).Value) {
					list.Content = append(list.Content, clone(item))
				}
			}
		}
		for _, k := range added {
			item := scalar(k.Key)
			item.LineComment = "# " + k.Owner
			list.Content = append(list.Content, item)
		}
		d.set(backup, "recovery_keys", list)
	})
}
