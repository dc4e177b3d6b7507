package upgrade

import (
	"fmt"
	"log/slog"
	"os"
	"strings"
	"syscall"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/atomicfile"
)

// installedEnv passes the installed binary's "VERSION PATH" to the version that it execs.
const installedEnv = "JACOD_INSTALLED"

// Program is a jacod binary on disk.
type Program struct{ Version, Path string }

// Process represents the current process, and can switch it to another jacod version.
type Process struct {
	Store *Store
	// Self is the running binary. Installed is the binary that the service manager starts.
	Self, Installed Program
	// Exec replaces the process image, like syscall.Exec. It returns only on error.
	Exec func(path string, args, env []string) error
	// Guard starts a watchdog that kills this process if version hangs during its trial.
	Guard  func(version string) error
	Logger *slog.Logger

	args []string // os.Args[1:]
}

// ThisProcess returns the Process for the current process. It removes installedEnv from the
// environment, so that child processes do not inherit it.
func ThisProcess(dataDir, version string, logger *slog.Logger) (*Process, error) {
	path, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the jacod executable: %w", err)
	}
	p := &Process{Store: NewStore(dataDir, atomicfile.Disk{}), Self: Program{version, path}, Exec: syscall.Exec, Logger: logger, args: os.Args[1:]}
	p.Installed = p.Self
	if version, path, ok := strings.Cut(os.Getenv(installedEnv), " "); ok {
		p.Installed = Program{version, path}
	}
	if err := os.Unsetenv(installedEnv); err != nil {
		return nil, fmt.Errorf("clean the environment: %w", err)
	}
	return p, nil
}

// alreadySelected reports whether version selection has already happened: either the installed
// binary has exec'd this binary, or this binary is in the store. Such a process does not select a
// version again.
func (p *Process) alreadySelected() bool { return p.Installed != p.Self || p.Store.Holds(p.Self.Path) }

// Enter selects the version to run, and execs that version if it is another binary. Enter therefore
// returns only in the version that should run. jacod calls Enter first at startup. If the selection
// fails, the installed binary runs.
func (p *Process) Enter() {
	if p.alreadySelected() {
		return
	}
	choice, err := p.Store.Load()
	if err == nil && choice == (Choice{}) {
		return
	}
	if err != nil {
		p.Logger.Error("cannot read the selected version; running the installed jacod; remove the file to reset the selection", "error", err)
		return
	}
	settled := choice.Settled()
	choice, err = p.Store.Change(func(c *Choice) { c.Begin(p.Self.Version) })
	if err != nil { // do not run a trial whose start cannot be counted
		p.Logger.Error("cannot update the selected version; skipping any trial", "error", err)
		choice = Choice{Version: settled}
	}
	if err := p.execChoice(&choice); err != nil {
		p.Logger.Error("cannot start the selected version", "version", choice.Version, "error", err)
		if choice.Trial == nil {
			return
		}
		choice, err = p.Store.Change(func(c *Choice) { c.GiveUp(err.Error()) })
		if err == nil {
			err = p.execChoice(&choice)
		}
		if err != nil {
			p.Logger.Error("cannot roll back to the previous version; running the installed jacod", "error", err)
		}
	}
}

// execChoice execs the selected version, unless that version is already running. For a version on
// trial, execChoice first starts the guard (the watchdog process).
func (p *Process) execChoice(choice *Choice) error {
	if choice.Trial != nil && p.Guard != nil {
		if err := p.Guard(choice.Version); err != nil {
			p.Logger.Warn("cannot start the guard; the version on trial will not be stopped if it hangs", "version", choice.Version, "error", err)
		}
	}
	return p.execVersion(choice.Version)
}

// execVersion execs version, unless it is "" or already running.
func (p *Process) execVersion(version string) error {
	if version == "" || version == p.Self.Version {
		return nil
	}
	path := p.Store.Program(version)
	p.Logger.Info("switching to the selected version", "version", version, "installed", p.Self.Version)
	env := append(os.Environ(), installedEnv+"="+p.Installed.Version+" "+p.Installed.Path)
	return fmt.Errorf("start %s: %w", path, p.Exec(path, append([]string{path}, p.args...), env))
}

// Replace execs the installed binary, which then selects the version to run. It returns only on
// error.
func (p *Process) Replace() error {
	path := p.Installed.Path
	return fmt.Errorf("start %s: %w", path, p.Exec(path, append([]string{path}, p.args...), os.Environ()))
}

// NoteEnd records the error with which a version on trial is exiting, to explain a later rollback.
func (p *Process) NoteEnd(ended error) {
	choice, err := p.Store.Load()
	if err != nil || !p.OnTrial(&choice) {
		return
	}
	if _, err := p.Store.Change(func(c *Choice) {
		if p.OnTrial(c) {
			c.Trial.Problem = ended.Error()
		}
	}); err != nil {
		p.Logger.Warn("cannot record why the version on trial exited", "error", err)
	}
}

// RefuseSkippedRelease ends the trial of this version if the node's data, which has the given format, is
// older than the previous release. It then execs the previous version. Opening the data could raise its
// format, and so end the way back. It returns nil if this version may open the data.
func (p *Process) RefuseSkippedRelease(format uint32) error {
	if format >= cluster.FormatOldest {
		return nil
	}
	choice, err := p.Store.Load()
	if err != nil || !p.OnTrial(&choice) {
		return nil // as in Enter, an unreadable choice means that no version is on trial
	}
	reason := fmt.Sprintf("an upgrade by commit cannot skip a release, and this node's data is from before %s: "+
		"install the package of jacod %s on every node instead", cluster.OldestRelease, p.Self.Version)
	if _, err := p.Store.Change(func(c *Choice) { c.GiveUp(reason) }); err != nil {
		return fmt.Errorf("%s: %w", reason, err)
	}
	p.Logger.Error("this version failed its trial; rolling back to the previous version", "reason", reason)
	return p.Replace()
}

// OnTrial reports whether this process runs the version on trial.
func (p *Process) OnTrial(c *Choice) bool {
	return c.Trial != nil && p.runs(c.Version)
}

// runs reports whether this process runs version, where "" means the installed binary.
func (p *Process) runs(version string) bool {
	return version == p.Self.Version || version == "" && p.Self.Version == p.Installed.Version
}
