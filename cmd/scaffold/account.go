package scaffold

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// Account is the user whose git configuration, keys and SSH agent sign and push the first commits.
type Account struct {
	name string
	home string
	env  []string
	// ids is set if the account's programs must run as another user than this process.
	ids *userIDs
}

type userIDs struct {
	uid, gid uint32
	groups   []uint32
}

// CurrentAccount returns the user who started the command. Under sudo, that is the user who ran
// sudo. Programs then run as that user, so root never executes the user's git configuration.
func CurrentAccount() (*Account, error) {
	uid := os.Getenv("SUDO_UID")
	if os.Geteuid() != 0 || uid == "" || uid == "0" {
		a := &Account{name: os.Getenv("USER"), home: os.Getenv("HOME"), env: os.Environ()}
		if u, err := user.Current(); err == nil {
			a.name = u.Username
		}
		return a, nil
	}
	u, err := user.LookupId(uid)
	if err != nil {
		return nil, fmt.Errorf("look up the user who ran sudo: %w; to use root's keys instead, unset SUDO_UID", err)
	}
	a := &Account{name: u.Username, home: u.HomeDir}
	if a.ids, err = idsOf(u); err != nil {
		return nil, fmt.Errorf("look up the groups of %s: %w", u.Username, err)
	}
	a.env = append(os.Environ(), "HOME="+u.HomeDir, "USER="+u.Username, "LOGNAME="+u.Username)
	if os.Getenv(agentVariable) == "" {
		if socket := agentOfSudo(os.Getppid()); socket != "" {
			a.env = append(a.env, agentVariable+"="+socket)
		}
	}
	return a, nil
}

func idsOf(u *user.User) (*userIDs, error) {
	groups, err := u.GroupIds()
	if err != nil {
		return nil, err
	}
	var numbers []uint32
	for _, text := range slices.Concat([]string{u.Uid, u.Gid}, groups) {
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, err
		}
		numbers = append(numbers, uint32(n))
	}
	return &userIDs{uid: numbers[0], gid: numbers[1], groups: numbers[2:]}, nil
}

const agentVariable = "SSH_AUTH_SOCK"

// agentOfSudo returns the SSH agent's socket from the environment of the nearest sudo process among
// pid and its ancestors, or "". By default, sudo does not pass the variable to its command.
func agentOfSudo(pid int) string {
	for pid > 1 {
		dir := "/proc/" + strconv.Itoa(pid)
		stat, err := os.ReadFile(dir + "/stat") // "PID (NAME) STATE PARENT ..."
		if err != nil {
			return ""
		}
		end := bytes.LastIndexByte(stat, ')') + 1
		if string(stat[:end]) == strconv.Itoa(pid)+" (sudo)" {
			environment, err := os.ReadFile(dir + "/environ")
			if err != nil {
				return ""
			}
			return lookupEnv(strings.Split(string(environment), "\x00"), agentVariable)
		}
		var state string
		if _, err := fmt.Sscan(string(stat[end:]), &state, &pid); err != nil {
			return ""
		}
	}
	return ""
}

// lookupEnv returns the last value of a variable, which is the value that a program receives.
func lookupEnv(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value
		}
	}
	return ""
}

// repositoryVariables would make git use another repository than the scratch repository.
var repositoryVariables = []string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_OBJECT_DIRECTORY", "GIT_COMMON_DIR", "GIT_NAMESPACE"}

// command returns a command that runs as the account's user.
func (a *Account) command(ctx context.Context, dir, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	cmd.Env = slices.DeleteFunc(slices.Clone(a.env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(repositoryVariables, name)
	})
	runAs(cmd, a.ids)
	return cmd
}

// output runs a command and returns its trimmed output. The error includes its error messages.
func output(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if messages := strings.TrimSpace(stderr.String()); err != nil && messages != "" {
		return "", fmt.Errorf("%w\n  %s", err, strings.ReplaceAll(messages, "\n", "\n  "))
	}
	return strings.TrimSpace(string(out)), err
}
