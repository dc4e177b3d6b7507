package desired

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// sharedPorts returns the value of Deployment.SharedPorts. A port is shared if its number is in an entry of `ports` in a
// shared file, and in none of the environment's own env files.
func sharedPorts(b *builder) (ports []uint16) {
	if !b.inFurtherEnvironment() || len(b.published) == 0 {
		return nil
	}
	ownFolder := path.Join(b.prefix, b.fsys.dir) + "/"
	own := map[string]bool{}
	shared := map[string]bool{}
	for name := range b.project.Services {
		entries := b.tree.child("services").child(name).child("ports")
		if entries == nil {
			continue
		}
		for _, item := range entries.items {
			if published := item.child("published"); published != nil {
				item = published
			}
			file, _ := b.rep.splitLine(item.line)
			for _, number := range numbersIn(item.text) {
				if strings.HasPrefix(file, ownFolder) {
					own[number] = true
				} else {
					shared[number] = true
				}
			}
		}
	}
	for file, data := range b.envFiles {
		if strings.HasPrefix(file, b.fsys.dir+"/") {
			for _, number := range numbersIn(string(withoutComments(data))) {
				own[number] = true
			}
		}
	}
	for _, p := range b.published {
		if number := strconv.Itoa(int(p.Host)); shared[number] && !own[number] {
			ports = append(ports, p.Host)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// numbersIn returns the runs of digits in a text.
func numbersIn(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsDigit(r) })
}
