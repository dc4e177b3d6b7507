package gitobject

import (
	"slices"
	"strings"
)

// Trailers returns the values of the trailers with the given key, in order. The key is
// case-insensitive. Trailers are part of the message, so the signature covers them.
//
// Trailers follows git-interpret-trailers(1). It reads only the last paragraph, and a message with
// a single paragraph has no trailers. Normally every line of the paragraph must be a trailer. If
// the paragraph contains a git-generated trailer such as Signed-off-by, 25% of its lines are
// enough.
func (c *Commit) Trailers(key string) []string {
	var values []string
	matches := false // whether the previous trailer has the key
	for _, line := range trailerBlock(c.Message) {
		if isComment(line) {
			matches = false
			continue
		}
		if startsWithSpace(line) {
			if matches {
				last := &values[len(values)-1]
				*last = trimBlanks(*last + " " + trimBlanks(line))
			}
			continue
		}
		colon := trailerColon(line)
		matches = colon > 0 && strings.EqualFold(trimBlanks(line[:colon]), key)
		if matches {
			values = append(values, trimBlanks(line[colon+1:]))
		}
	}
	return values
}

// trailerBlock returns the lines of the last paragraph if it holds trailers.
func trailerBlock(message string) []string {
	lines := strings.Split(message, "\n")
	end := len(lines)
	for end > 0 && (isBlank(lines[end-1]) || isComment(lines[end-1])) {
		end--
	}
	title := 0
	for title < end && (!isBlank(lines[title]) || isComment(lines[title])) {
		title++
	}
	start := end
	for start > title && (!isBlank(lines[start-1]) || isComment(lines[start-1])) {
		start--
	}
	if start == title {
		return nil // the message has only a title paragraph
	}
	block := lines[start:end]
	if !isTrailerBlock(block) {
		return nil
	}
	return block
}

// isTrailerBlock reports whether git would treat the paragraph as trailers.
func isTrailerBlock(block []string) bool {
	var trailers, others int
	known := false        // whether the block has a git-generated trailer
	afterTrailer := false // whether an indented line would continue a trailer
	for _, line := range block {
		switch {
		case isComment(line):
			afterTrailer = false
		case strings.HasPrefix(line, "Signed-off-by: "), strings.HasPrefix(line, "(cherry picked from commit "):
			known, afterTrailer = true, true
			trailers++
		case !startsWithSpace(line) && trailerColon(line) > 0:
			afterTrailer = true
			trailers++
		case startsWithSpace(line) && afterTrailer:
		default:
			afterTrailer = false
			others++
		}
	}
	if known {
		return trailers*3 >= others
	}
	return trailers > 0 && others == 0
}

// trailerColon returns the index of the colon after a trailer's key, or -1 if the line is not a
// trailer. A key consists of letters, digits and hyphens, and may be followed by blanks.
func trailerColon(line string) int {
	gap := false
	for i := range len(line) {
		switch c := line[i]; {
		case c == ':':
			return i
		case c == ' ' || c == '\t':
			if i == 0 {
				return -1
			}
			gap = true
		case gap, !isKeyByte(c):
			return -1
		}
	}
	return -1
}

// isKeyByte reports whether c is valid in a trailer's key.
func isKeyByte(c byte) bool {
	return c == '-' || c >= '0' && c <= '9' || c >= 'A' && c <= 'Z' || c >= 'a' && c <= 'z'
}

// blanks are the bytes that git treats as white space within a line.
const blanks = " \t\r"

func trimBlanks(s string) string { return strings.Trim(s, blanks) }

func isComment(line string) bool { return strings.HasPrefix(line, "#") }

func isBlank(line string) bool { return trimBlanks(line) == "" }

func startsWithSpace(line string) bool {
	return line != "" && strings.IndexByte(blanks, line[0]) >= 0
}

// SetsRollbackFloor reports whether the commit has the trailer "Rollback-Floor: true".
func (c *Commit) SetsRollbackFloor() bool {
	return slices.Contains(c.Trailers("Rollback-Floor"), "true")
}
