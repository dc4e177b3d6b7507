package manual

import (
	"fmt"
	"os"
	"strings"
)

// ReadCommands returns the commands in the code blocks under a heading of the page at path, in order and
// without trailing comments. It fails if there are none.
func ReadCommands(path, heading string) ([]string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read the manual: %w", err)
	}
	_, section, found := strings.Cut(string(text), "\n"+heading+"\n")
	if !found {
		return nil, fmt.Errorf("%s has no heading %q", path, heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	section, _, _ = strings.Cut(section, "\n### ")
	var commands []string
	for i, block := range strings.Split(section, "\n```\n") {
		if i%2 == 0 {
			continue
		}
		for line := range strings.Lines(block) {
			command, _, _ := strings.Cut(line, "  #")
			if command = strings.TrimSpace(command); command != "" {
				commands = append(commands, command)
			}
		}
	}
	if len(commands) == 0 {
		return nil, fmt.Errorf("%s has no command below %q", path, heading)
	}
	return commands, nil
}
