package backup

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// ExitBrokenPipe is the exit status of a command that was killed by SIGPIPE.
const ExitBrokenPipe = 128 + 13

var (
	// shellCommandFlag matches -c and its combinations, such as -ec.
	shellCommandFlag = regexp.MustCompile(`^-[a-z]*c$`)
	// shellKeywords start or continue a compound command.
	shellKeywords = []string{"!", "{", "}", "case", "do", "done", "elif", "else", "esac", "fi", "for", "if", "then", "until", "while"}
)

// WithPipefail rewrites a shell command so that it fails when any stage of a pipeline fails.
// Otherwise "pg_dump | gzip" would hide the failure of pg_dump. Other commands are returned
// unchanged.
//
// Many versions of dash have no pipefail option. In such a shell, simple pipelines are rewritten to
// collect their exit statuses. More complex scripts run in bash if the image contains bash.
func WithPipefail(command []string) []string {
	const script = 2
	if len(command) <= script || !slices.Contains([]string{"sh", "ash", "dash", "bash"}, path.Base(command[0])) ||
		!shellCommandFlag.MatchString(command[1]) || !strings.Contains(command[script], "|") {
		return command
	}
	text := shellQuote(command[script])
	fallback := `if command -v bash >/dev/null; then exec bash --posix -O xpg_echo -o pipefail ` + command[1] + " " + text + ` "$0" "$@"; fi; eval ` + text
	if rewritten, ok := rewritePipelines(command[script]); ok {
		fallback = "eval " + shellQuote(rewritten)
	}
	command = slices.Clone(command)
	command[script] = "if (set -o pipefail) 2>/dev/null; then set -o pipefail; eval " + text + "; else " + fallback + "; fi"
	return command
}

func shellQuote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// rewritePipelines emulates pipefail in a list of simple commands. It returns false for a script
// with anything else: compound commands, nested substitutions, comments or here-documents.
func rewritePipelines(script string) (string, bool) {
	commands, operators, ok := splitCommands(script)
	if !ok {
		return "", false
	}
	var out strings.Builder
	var pipeline []string
	for i, command := range commands {
		words := strings.Fields(command)
		if len(words) > 0 && slices.Contains(shellKeywords, words[0]) {
			return "", false
		}
		if len(words) == 0 && len(pipeline) > 0 && operators[i] == "\n" { // a pipeline continues on the next line
			continue
		}
		if pipeline = append(pipeline, command); operators[i] != "|" {
			out.WriteString(checkedPipeline(pipeline) + operators[i])
			pipeline = nil
		}
	}
	return out.String(), true
}

// checkedPipeline joins commands into a pipeline that exits with the status of its last failing
// command. A failing command writes its index and exit status to file descriptor 8. Descriptor 9 is
// the real standard output.
func checkedPipeline(commands []string) string {
	if len(commands) == 1 {
		return commands[0]
	}
	stages := make([]string, len(commands))
	for i, command := range commands {
		stages[i] = "{ (" + command + "\n) 8>&- 9>&- || echo \"jaco_" + strconv.Itoa(i) + "=$?\" >&8; }"
	}
	status := "0"
	for i := range commands {
		status = "${jaco_" + strconv.Itoa(i) + ":-" + status + "}"
	}
	return `( eval "$( { ` + strings.Join(stages, " | ") + ` >&9; } 8>&1 )"; exit ` + status + " ) 9>&1"
}

// splitCommands splits a script at unquoted |, ||, &&, ; and newlines. operators[i] follows
// commands[i], and the last operator is empty. It returns false for syntax that it does not parse.
func splitCommands(script string) (commands, operators []string, ok bool) {
	var quote byte
	start := 0
	for i := 0; i < len(script); i++ {
		c, rest := script[i], script[i:]
		switch {
		case quote == '\'':
			if c == quote {
				quote = 0
			}
		case c == '\\':
			i++
		case c == '`' || strings.HasPrefix(rest, "$("):
			end := len(simpleSubstitution.FindString(rest)) - 1 // the substitution's last byte
			if end < 0 {
				return nil, nil, false
			}
			i += end
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case c == '\'' || c == '"':
			quote = c
		case strings.HasPrefix(rest, "${") && strings.Contains(rest, "}"):
			i += strings.IndexByte(rest, '}')
		case strings.HasPrefix(rest, ">&") || strings.HasPrefix(rest, "<&") || strings.HasPrefix(rest, ">|"):
			i++
		case strings.HasPrefix(rest, "&&") || strings.HasPrefix(rest, "||"):
			commands, operators = append(commands, script[start:i]), append(operators, rest[:2])
			i++
			start = i + 1
		case c == '|' || c == ';' || c == '\n':
			commands, operators = append(commands, script[start:i]), append(operators, rest[:1])
			start = i + 1
		case strings.IndexByte("()&#", c) >= 0 || strings.HasPrefix(rest, "<<"):
			return nil, nil, false
		}
	}
	return append(commands, script[start:]), append(operators, ""), quote == 0
}

// simpleSubstitution matches a command substitution without nesting, such as $(cat
// "$PASSWORD_FILE").
var simpleSubstitution = regexp.MustCompile("^(`[^`\\\\]*`" + `|\$\(([^()"'\\` + "`" + `]|"[^()"\\]*"|'[^']*')*\))`)

// MaxEmptyDump is more than the size of any compressed empty stream.
const MaxEmptyDump = 512

// emptyStream matches, in hexadecimal, a compressed stream whose header is followed by its end
// marker.
var emptyStream = regexp.MustCompile(`^(` + strings.Join([]string{
	`425a68..177245385090.{8}`,                // bzip2
	`fd377a585a00.{12}0000.*`,                 // xz
	`28b52ffd.{4}010000(.{8})?`,               // zstd
	`04224d18.{6}(0{16})?00000000(055dcc02)?`, // lz4
}, "|") + `)$`)

// IsEmptyDump reports whether the output of a dump command is blank, or is a compressed stream
// without data.
func IsEmptyDump(output string) bool {
	if len(output) > MaxEmptyDump {
		return false
	}
	if reader, err := gzip.NewReader(strings.NewReader(output)); err == nil {
		plain, err := io.ReadAll(reader)
		return err == nil && len(bytes.TrimSpace(plain)) == 0
	}
	return strings.TrimSpace(output) == "" || emptyStream.MatchString(fmt.Sprintf("%x", output))
}
