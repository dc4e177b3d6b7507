package signing

import (
	"cmp"
	"encoding/json"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// The default and the maximum time limit of a one-off command.
const (
	DefaultCommandTimeout = time.Hour
	MaxCommandTimeout     = 24 * time.Hour
)

// maxCommandLine limits the length of a command in bytes, because status and audit show it.
const maxCommandLine = 4096

// Command is the one-off command in the message of an exec tag.
type Command struct {
	Line    string   // the first line of the message
	Args    []string // the arguments in Line; never empty
	Timeout time.Duration
}

// NewCommand returns the command for one line and a time limit, or an error if a node would refuse them. A time limit of 0
// selects DefaultCommandTimeout.
func NewCommand(line string, timeout time.Duration) (Command, error) {
	if strings.Contains(line, "\n") || strings.HasPrefix(strings.TrimSpace(line), "#") { // git removes comments from a message
		return Command{}, malformed("the command must be one line, and must not start with #")
	}
	return parseCommand(Command{Line: line, Timeout: cmp.Or(timeout, DefaultCommandTimeout)}.Message())
}

// Message returns the message of an exec tag that requests or approves the command.
func (c Command) Message() string {
	if c.Timeout == DefaultCommandTimeout {
		return c.Line
	}
	return c.Line + "\n\nTimeout: " + c.Timeout.String()
}

// parseCommand reads the message of an exec tag. It refuses unknown lines, so that a script of
// several lines never runs in part. It refuses unprintable characters, so that an approver sees the
// whole command.
func parseCommand(message string) (Command, error) {
	first, rest, _ := strings.Cut(message, "\n")
	c := Command{Line: strings.Trim(first, " ")}
	switch {
	case len(c.Line) > maxCommandLine:
		return c, malformed("the command has %d bytes, the limit is %d", len(c.Line), maxCommandLine)
	case !utf8.ValidString(c.Line) || strings.ContainsFunc(c.Line, func(r rune) bool { return !unicode.IsPrint(r) }):
		return c, malformed("the command contains a tab or another unprintable character")
	}
	var err error
	if strings.HasPrefix(c.Line, "[") {
		if json.Unmarshal([]byte(c.Line), &c.Args) != nil {
			return c, malformed("the command starts with [ but is not a JSON array of strings")
		}
	} else if c.Args, err = splitWords(c.Line); err != nil {
		return c, err
	}
	if len(c.Args) == 0 || c.Args[0] == "" {
		return c, malformed("the first line of the tag's message must be the command")
	}
	for i, line := range strings.Split(rest, "\n") {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), ": "); {
		case key == "", key == "Reason":
		case key == "Timeout" && c.Timeout == 0:
			if c.Timeout, err = time.ParseDuration(value); err != nil || c.Timeout < time.Second || c.Timeout > MaxCommandTimeout {
				return c, malformed("Timeout: expected a duration from 1s to 24h, got %q", clip([]byte(value)))
			}
		default:
			// The line is not quoted, because the dashboard shows this error without a login.
			return c, malformed("unexpected line %d in the tag's message: the command must be one line, followed only by Reason: and one Timeout:", i+2)
		}
	}
	if c.Timeout == 0 {
		c.Timeout = DefaultCommandTimeout
	}
	return c, nil
}

// splitWords splits a line at spaces, with the quoting rules of a POSIX shell. It refuses operators
// and substitutions, because no shell will interpret them.
func splitWords(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	var quote byte // the open quotation mark, or 0
	inWord := false
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case quote != 0 && c == quote:
			quote = 0
		case quote == '\'':
			word.WriteByte(c)
		case c == '\\' && i+1 < len(line) && (quote == 0 || strings.IndexByte("$`\"\\", line[i+1]) >= 0):
			i++
			word.WriteByte(line[i])
			inWord = true
		case c == '$' || c == '`' || quote == 0 && strings.IndexByte("|&;<>", c) >= 0:
			return nil, malformed("the command contains %q, but no shell runs it: write sh -c '…', or put the character in single quotes", c)
		case quote == 0 && (c == '\'' || c == '"'):
			quote, inWord = c, true
		case quote == 0 && c == ' ':
			if inWord {
				words = append(words, word.String())
			}
			word.Reset()
			inWord = false
		default:
			word.WriteByte(c)
			inWord = true
		}
	}
	if quote != 0 {
		return nil, malformed("the command has an unclosed %c", quote)
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, nil
}
