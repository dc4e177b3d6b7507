package terminal

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// Columns returns the width of the terminal to which out writes, or 0 if out is not a terminal.
func Columns(out io.Writer) int {
	if file, ok := out.(*os.File); ok {
		if columns, _, err := term.GetSize(int(file.Fd())); err == nil {
			return columns
		}
	}
	return 0
}

// Wrap breaks a line at spaces so that it fits width, and indents the continuation lines. It never breaks inside
// backticks, which enclose commands and YAML, or after "run:" and "run in a clone:". A width of 0 disables wrapping.
func Wrap(line, indent string, width int) string {
	if width == 0 {
		return line
	}
	var b strings.Builder
	column := 0
	for i, word := range unbreakableWords(line) {
		length := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case column+1+length > width && column > len(indent):
			b.WriteString("\n" + indent)
			column = len(indent)
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += length
	}
	return b.String()
}

// Println prints a text, and wraps its lines on a terminal. The later lines of the text get the indent, as do the
// continuation lines. A line is printed whole if it is a command, or if the text itself indents it, as it does for YAML.
func Println(out io.Writer, text, indent string) {
	width := Columns(out)
	for i, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		isVerbatim := i > 0 && verbatimLine.MatchString(line)
		if i > 0 {
			line = indent + line
		}
		if !isVerbatim {
			line = Wrap(line, indent, width)
		}
		fmt.Fprintln(out, line)
	}
}

var (
	// trailingCommand matches a line that ends with a command, or with an entry for trust.yaml.
	trailingCommand = regexp.MustCompile(`^(.*?\b(?:[Rr]uns?(?: this)?(?: first| there| in a clone)?|as in|entry in trust\.yaml):) (.*)$`)
	// verbatimLine matches an indented line, or a line that starts with a command.
	verbatimLine = regexp.MustCompile(`^(\s|(?:git|jaco|docker|sops|sudo|sh) )`)
)

func unbreakableWords(line string) (words []string) {
	prose, command := line, ""
	if match := trailingCommand.FindStringSubmatch(line); match != nil {
		prose, command = match[1], match[2]
	}
	quoted := false
	for word := range strings.SplitSeq(prose, " ") {
		if quoted {
			words[len(words)-1] += " " + word
		} else {
			words = append(words, word)
		}
		quoted = quoted != (strings.Count(word, "`")%2 == 1)
	}
	if command != "" {
		words = append(words, command)
	}
	return words
}
