package desired

import (
	"regexp"
	"strings"
)

// WrittenTakeOver holds the values of an x-jaco-from or x-jaco-restore as the compose file spells them.
type WrittenTakeOver struct {
	Source string // DEPLOYMENT/VOLUME
	// Backup, Cluster and From are set only for a restore. From is the x-jaco-from of the restored volume.
	Backup, Cluster, From string
}

var (
	yamlComment   = regexp.MustCompile(`(?m)(^|\s)#.*$`)
	takeOverValue = regexp.MustCompile(`(?m)(?:^|[\s{,])["']?(?:x-jaco-from|volume|backup|cluster)["']?\s*:\s*(?:"([^"\n]{1,300})"|'([^'\n]{1,300})'|(\w[\w./:+ -]{0,299}))`)
)

// TakeOverValues counts the literal values in a YAML file that can be part of a WrittenTakeOver. It
// reads the text as a reviewer does: the file need not be valid, and escapes and aliases are not resolved.
func TakeOverValues(data []byte) map[string]int {
	counts := map[string]int{}
	for _, match := range takeOverValue.FindAllSubmatch(yamlComment.ReplaceAll(data, nil), -1) {
		counts[string(match[1])+string(match[2])+strings.TrimSpace(string(match[3]))]++
	}
	return counts
}
