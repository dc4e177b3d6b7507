package signing

// otherChange returns the name of a changed root tree entry other than trust.yaml and keys, or ""
// if there is none.
func otherChange(before, after []TreeEntry) string {
	lists := [][]TreeEntry{before, after}
	for {
		next := lowest(lists)
		if next == nil {
			return ""
		}
		entry := *next
		var held [2]version
		for i, list := range lists {
			if len(list) > 0 && compareEntries(list[0], entry) == 0 {
				held[i] = version{mode: list[0].Mode, id: list[0].ID}
				lists[i] = list[1:]
			}
		}
		if held[0] != held[1] && entry.Name != trustFile && entry.Name != keysDir {
			return entry.Name
		}
	}
}
