package review

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// blockScalar matches a line of YAML after which a text follows, such as a script.
var blockScalar = regexp.MustCompile(`[:-] [|>][-+0-9]*( +#.*)?$`)

// shorten returns the changed lines of a unified diff. In a file of settings, the enclosing keys replace the context
// lines. Other files keep their context, unless they are new or removed.
func shorten(name, diff string, before, after []byte) string {
	if len(before) == 0 || len(after) == 0 {
		_, lines, _ := strings.Cut(diff, "\n")
		return lines
	}
	if !slices.Contains([]string{".yaml", ".yml", ".env"}, path.Ext(name)) {
		return diff
	}
	oldLines := strings.Split(string(before), "\n")
	newLines := strings.Split(string(after), "\n")
	var out strings.Builder
	var oldAt, newAt, oldCount int // the line numbers start at 1
	var isChanged, hasHeader bool
	for line := range strings.Lines(diff) {
		var keys []string
		switch line[0] {
		case '@':
			_, _ = fmt.Sscanf(line, "@@ -%d,%d +%d", &oldAt, &oldCount, &newAt) // hunks writes all three
			isChanged = false
			continue
		case ' ':
			oldAt++
			newAt++
			isChanged = false
			continue
		case '-':
			if !isChanged {
				keys = enclosingKeys(oldLines[:oldAt])
			}
			oldAt++
		case '+':
			if !isChanged {
				keys = enclosingKeys(newLines[:newAt])
			}
			newAt++
		default: // the remark about a missing line break
			continue
		}
		if slices.ContainsFunc(keys, blockScalar.MatchString) {
			return diff
		}
		if !isChanged && (len(keys) > 0 || hasHeader) {
			out.WriteString(Printable(strings.TrimSpace("@@ "+strings.Join(keys, " "))) + "\n")
			hasHeader = true
		}
		isChanged = true
		out.WriteString(line)
	}
	return out.String()
}

// enclosingKeys returns the lines of YAML that enclose the last line, from the top level down.
func enclosingKeys(lines []string) (keys []string) {
	depth := yamlDepth(lines[len(lines)-1])
	for i := len(lines) - 2; i >= 0 && depth > 0; i-- {
		text := strings.TrimSpace(lines[i])
		if own := yamlDepth(lines[i]); own < depth && text != "" && text[0] != '#' {
			keys = slices.Insert(keys, 0, text)
			depth = own
		}
	}
	return keys
}

// yamlDepth returns the indentation of a line. An item of a list is deeper than a key in the same column.
func yamlDepth(line string) int {
	text := strings.TrimLeft(line, " ")
	if strings.HasPrefix(text, "- ") {
		return len(line) - len(text) + 1
	}
	return len(line) - len(text)
}
