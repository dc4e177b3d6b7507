package composeedit

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// RemoveMount deletes the mounts with a given target from a service of a compose file, and reports whether it has
// found one. The target is compared as the file spells it.
func RemoveMount(text []byte, service, target string) (edited []byte, found bool, err error) {
	hasTarget := func(mount *yaml.Node) bool {
		if value := mergedValue(resolve(mount), "target"); value != nil {
			return resolve(value).Value == target
		}
		return strings.Contains(resolve(mount).Value+":", ":"+target+":")
	}
	edited, err = edit(text, func(d *document) {
		mounts := d.root
		for _, key := range []string{"services", service, "volumes"} {
			if mounts = mergedValue(resolve(mounts), key); mounts == nil {
				return
			}
		}
		kept := clone(resolve(mounts))
		kept.Anchor = ""
		kept.Content = slices.DeleteFunc(kept.Content, hasTarget)
		if found = len(kept.Content) < len(resolve(mounts).Content); found {
			d.set(d.mapping(d.mapping(d.root, "services"), service), "volumes", kept)
		}
	})
	return edited, found, err
}
