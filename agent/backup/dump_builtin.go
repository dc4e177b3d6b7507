package backup

import (
	"bytes"
	_ "embed" // for the scripts
	"regexp"
	"slices"

	"github.com/jaco-sh/jaco/desired"
)

var (
	//go:embed dumpscripts/common.sh
	commonScript string
	//go:embed dumpscripts/postgres.sh
	postgresScript string
	//go:embed dumpscripts/mysql.sh
	mysqlScript string
)

// exitNoLogin is the exit status of a built-in command if the service's variables give no access to the server.
const exitNoLogin = 77

// Command creates or loads a dump, or checks restored data, in a service's container.
type Command struct {
	Args []string
	// Name describes the command in messages.
	Name string

	isBuiltIn   bool // false for a command from a compose file
	hasPipefail bool
}

// Succeeded reports whether a command that loads or checks a backup has succeeded. A pipeline succeeds if a later stage
// needed only a part of its input, as grep -q does.
func (c Command) Succeeded(status int) bool {
	return status == 0 || status == exitBrokenPipe && c.hasPipefail
}

// LackedLogin reports whether a command failed because of the service's variables, and not because of the backup.
func (c Command) LackedLogin(status int) bool { return c.isBuiltIn && status == exitNoLogin }

// DumpCommand returns the command that writes a volume's dump to its standard output.
func DumpCommand(plan *desired.VolumeBackup) Command {
	if plan.Database != "" {
		return builtIn(plan.Database, "save", "the dump of "+string(plan.Database))
	}
	return Command{Args: withPipefail(withErrexit(plan.Dump)), Name: commandText(plan.Dump)}
}

// UserCommand returns the command for verify.restore or verify.check.
func UserCommand(args []string) Command {
	strict := withPipefail(args)
	return Command{Args: strict, Name: commandText(args), hasPipefail: !slices.Equal(strict, args)}
}

// DumpHeadSize is the number of bytes from which LoadCommand recognizes a dump.
const DumpHeadSize = 256

var (
	builtInHead = regexp.MustCompile(`^-- JACO dump of (PostgreSQL|MariaDB|MySQL)\n`)
	// mysqlHead matches the output of mariadb-dump and mysqldump. A line that enables the sandbox may come first.
	mysqlHead = regexp.MustCompile(`^(?:/\*.*\n)?-- (MariaDB|MySQL) dump `)
)

// LoadCommand returns the command that loads the dump with the given first bytes. The content decides, because the
// volume's settings may have changed since the backup. The volume's own loader may be nil.
func LoadCommand(head []byte, own *desired.DumpLoader) (_ Command, found bool) {
	load := func(kind desired.Database, function string) (Command, bool) {
		return builtIn(kind, function, "loading the dump into "+string(kind)), true
	}
	if match := builtInHead.FindSubmatch(head); match != nil {
		return load(desired.Database(match[1]), "load")
	}
	if own != nil {
		return UserCommand(own.Command), true
	}
	// The manual of version 0.8.0 had commands that dumped one database in these formats.
	if bytes.HasPrefix(head, []byte("PGDMP")) {
		return load(desired.PostgreSQL, "load_single")
	}
	if match := mysqlHead.FindSubmatch(head); match != nil {
		return load(desired.Database(match[1]), "load_single")
	}
	return Command{}, false
}

// builtIn returns the command that calls a function of a database's script.
func builtIn(kind desired.Database, function, name string) Command {
	script := mysqlScript
	if kind == desired.PostgreSQL {
		script = postgresScript
	}
	return Command{Args: []string{"/bin/sh", "-c", commonScript + script + function}, Name: name, isBuiltIn: true}
}
