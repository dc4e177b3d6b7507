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

	"mvdan.cc/sh/v3/syntax"

	"github.com/jaco-sh/jaco/agent/engine"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/status"
)

// exitBrokenPipe is the exit status of a command that was killed by SIGPIPE.
const exitBrokenPipe = 128 + 13

// shellCommandFlag matches -c and its combinations, such as -ec.
var shellCommandFlag = regexp.MustCompile(`^-[a-z]*c$`)

// scriptIndex is the index of the script in a shell command.
const scriptIndex = 2

func isShellCommand(command []string) bool {
	return len(command) > scriptIndex && slices.Contains([]string{"sh", "ash", "dash", "bash"}, path.Base(command[0])) &&
		shellCommandFlag.MatchString(command[1])
}

// commandText abbreviates a command for a message.
func commandText(command []string) string {
	return display.Cut(engine.Sanitize(strings.Join(command, " ")), 80)
}

// withErrexit makes a shell command stop at its first failed command. Other commands are returned unchanged.
func withErrexit(command []string) []string {
	if !isShellCommand(command) {
		return command
	}
	command = slices.Clone(command)
	command[1] = "-e" + command[1][1:]
	return command
}

// withPipefail rewrites a shell command so that it fails when any stage of a pipeline fails.
// Otherwise "pg_dump | gzip" would hide the failure of pg_dump. Other commands are returned
// unchanged.
//
// Many versions of dash have no pipefail option. In such a shell, simple pipelines are rewritten to
// collect their exit statuses. More complex scripts run in bash if the image contains bash.
func withPipefail(command []string) []string {
	if !isShellCommand(command) || !strings.Contains(command[scriptIndex], "|") {
		return command
	}
	text := status.ShellQuote(command[scriptIndex])
	fallback := `if command -v bash >/dev/null; then exec bash --posix -O xpg_echo -o pipefail ` + command[1] + " " + text + ` "$0" "$@"; fi; eval ` + text
	if rewritten, ok := rewritePipelines(command[scriptIndex]); ok {
		fallback = "eval " + status.ShellQuote(rewritten)
	}
	command = slices.Clone(command)
	command[scriptIndex] = "if (set -o pipefail) 2>/dev/null; then set -o pipefail; eval " + text +
		"; else " + fallback + "; fi"
	return command
}

// rewritePipelines emulates pipefail in a list of simple commands. It returns false for a script
// with anything else, such as a compound command or a here-document.
func rewritePipelines(script string) (string, bool) {
	file, err := syntax.NewParser(syntax.Variant(syntax.LangPOSIX)).Parse(strings.NewReader(script), "")
	if err != nil {
		return "", false
	}
	var out strings.Builder
	var copied uint // the offset up to which out has the script
	for _, statement := range file.Stmts {
		pipelines, ok := pipelinesOf(statement)
		if !ok {
			return "", false
		}
		for _, stages := range pipelines {
			if len(stages) == 1 {
				continue
			}
			var commands []string
			for _, stage := range stages {
				commands = append(commands, script[stage.Pos().Offset():stage.End().Offset()])
			}
			out.WriteString(script[copied:stages[0].Pos().Offset()] + checkedPipeline(commands))
			copied = stages[len(stages)-1].End().Offset()
		}
	}
	return out.String() + script[copied:], true
}

// pipelinesOf returns the stages of each pipeline in a statement. It returns false unless all stages are
// simple commands.
func pipelinesOf(s *syntax.Stmt) ([][]*syntax.Stmt, bool) {
	isHereDocument := func(r *syntax.Redirect) bool { return r.Op == syntax.Hdoc || r.Op == syntax.DashHdoc }
	if s.Negated || s.Background || slices.ContainsFunc(s.Redirs, isHereDocument) {
		return nil, false
	}
	switch command := s.Cmd.(type) {
	case nil, *syntax.CallExpr:
		return [][]*syntax.Stmt{{s}}, true
	case *syntax.BinaryCmd:
		left, isLeftSimple := pipelinesOf(command.X)
		right, isRightSimple := pipelinesOf(command.Y)
		if !isLeftSimple || !isRightSimple {
			return nil, false
		}
		if command.Op == syntax.Pipe {
			return [][]*syntax.Stmt{slices.Concat(left[0], right[0])}, true
		}
		return slices.Concat(left, right), true
	}
	return nil, false
}

// checkedPipeline joins commands into a pipeline that exits with the status of its last failing
// command. A failing command writes its index and exit status to file descriptor 8. Descriptor 9 is
// the real standard output.
func checkedPipeline(commands []string) string {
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
