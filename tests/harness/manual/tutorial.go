package manual

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Block is a code block of commands in the tutorial.
type Block struct {
	Line    int    // the line of its opening fence
	Section string // the heading above it
	Where   string // the machine to run it on, as the page names it
	Script  string
	Sample  string // the end of its output, if the page shows that
}

var (
	// machineName matches the bold words with which the tutorial names the machine for a block.
	machineName = regexp.MustCompile(`\*\*(your computer|node-1|node-2|both servers)\*\*`)
	// otherCode matches the start of a code block that ParseTutorial does not support.
	otherCode = regexp.MustCompile("^(\t| {4})|```|~~~|<pre")
)

// ParseTutorial returns the page's blocks of commands. The page may contain two kinds of code block:
//
//   - An "sh" block holds commands. The text since the previous block or heading must name exactly
//     one machine.
//   - A "text" block holds the output of the "sh" block directly above it.
//
// Any other code block is an error, so that the page cannot have commands that the test skips.
func ParseTutorial(page string) ([]Block, error) {
	var blocks []Block
	var section, prose string
	lines := strings.Split(page, "\n")
	for i := 0; i < len(lines); i++ {
		line, number := lines[i], i+1
		if line != "```sh" && line != "```text" {
			if otherCode.MatchString(line) {
				return nil, fmt.Errorf("line %d: a code block must be an unindented sh or text block", number)
			}
			if heading, found := strings.CutPrefix(line, "## "); found {
				section, prose = heading, ""
			}
			prose += line + " "
			continue
		}
		var content strings.Builder
		for i++; i < len(lines) && lines[i] != "```"; i++ {
			content.WriteString(lines[i] + "\n")
		}
		switch names := machineName.FindAllStringSubmatch(prose, -1); {
		case i == len(lines):
			return nil, fmt.Errorf("line %d: the code block is not closed", number)
		case line == "```sh" && len(names) != 1:
			return nil, fmt.Errorf("line %d: the text before the commands names %d machines, want 1", number, len(names))
		case line == "```sh":
			blocks = append(blocks, Block{Line: number, Section: section, Where: names[0][1], Script: content.String()})
		case len(blocks) == 0 || strings.TrimSpace(prose) != "" || blocks[len(blocks)-1].Sample != "":
			return nil, fmt.Errorf("line %d: sample output must directly follow its commands", number)
		default:
			blocks[len(blocks)-1].Sample = content.String()
		}
		prose = ""
	}
	if len(blocks) == 0 {
		return nil, errors.New("the page has no commands")
	}
	return blocks, nil
}
