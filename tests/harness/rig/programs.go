package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/jaco-sh/jaco/tests/harness/rig/gotest"
)

// BinEnv is the environment variable that names the directory of binaries for the suites. The suite
// runner builds them once, with BuildPrograms.
const BinEnv = "JACO_BIN"

// Bin returns the path of a program that the suite runner built.
func Bin(name string) (string, error) {
	dir := os.Getenv(BinEnv)
	if dir == "" {
		return "", fmt.Errorf("find program %s: %s is not set; run suites with: make e2e SUITE=NAME", name, BinEnv)
	}
	p := filepath.Join(dir, name)
	if _, err := os.Stat(p); err != nil {
		return "", fmt.Errorf("find program %s: %w", name, err)
	}
	return p, nil
}

// programDirective starts a line that requests an additional binary. It may appear in any Go file
// of a suite:
//
//	//rig:program jacod-fast ./cmd/jacod -X main.clockOffset=1h
//
// The fields are the name to pass to Bin, a package of this module, and optional linker flags.
const programDirective = "//rig:program "

// program describes a binary to build.
type program struct{ name, pkg, ldflags string }

// BuildPrograms builds the binaries that Bin returns into dir. It always builds jacod, jaco and
// web, and adds the binaries that the given suites request with rig:program directives. Each suite
// is a directory relative to the module root.
func BuildPrograms(ctx context.Context, dir string, suites ...string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	built := map[string]program{}
	all := []program{{name: "jacod", pkg: "./cmd/jacod"}, {name: "jaco", pkg: "./cmd/jaco"}, {name: "web", pkg: "./examples/web"}}
	for _, suite := range suites {
		more, err := programsOf(filepath.Join(root, suite))
		if err != nil {
			return fmt.Errorf("list programs of suite %s: %w", suite, err)
		}
		all = append(all, more...)
	}
	for _, p := range all {
		if before, found := built[p.name]; found && before != p {
			return fmt.Errorf("build %s: conflicting definitions %s and %s", p.name, before, p)
		} else if found {
			continue
		}
		if err := buildStatic(ctx, p.pkg, filepath.Join(dir, p.name), p.ldflags); err != nil {
			return err
		}
		built[p.name] = p
	}
	return nil
}

func (p program) String() string { return strings.TrimSpace(p.pkg + " " + p.ldflags) }

// programsOf reads the directives in the files of a suite.
func programsOf(dir string) ([]program, error) {
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return nil, fmt.Errorf("list files: %w", err)
	}
	var programs []program
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			return nil, fmt.Errorf("read directives: %w", err)
		}
		for line := range strings.Lines(string(data)) {
			text, found := strings.CutPrefix(line, programDirective)
			if !found {
				continue
			}
			fields := strings.Fields(text)
			if len(fields) < 2 {
				return nil, fmt.Errorf("%s: %q: want a name and a package", filepath.Base(file), strings.TrimSpace(line))
			}
			programs = append(programs, program{name: fields[0], pkg: fields[1], ldflags: strings.Join(fields[2:], " ")})
		}
	}
	return programs, nil
}

// BuildStatic builds a package of this module, such as "./examples/web", as a static binary. It
// needs no network access if the module cache is populated.
func BuildStatic(ctx context.Context, pkg, out string) error { return buildStatic(ctx, pkg, out, "") }

func buildStatic(ctx context.Context, pkg, out, ldflags string) error {
	root, err := ModuleRoot()
	if err != nil {
		return err
	}
	// The build inherits GOFLAGS, and so shares cached packages with the tests. The binaries are
	// stripped, as in a release, which speeds up linking and shrinks the images that every engine
	// has to load.
	cmd := exec.CommandContext(ctx, "go", "build", gotest.ToolExec, "-ldflags", "-s -w "+ldflags, "-o", out, pkg)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	_, err = output(cmd)
	return err
}

// The commits of the releases that the suites build.
const (
	// FirstRelease is 0.1.0, with log format 1.
	FirstRelease = "813dd17"
	// SecondRelease is 0.2.0, which keeps the backups of all deployments in one repository.
	SecondRelease = "5095a4cb"
	// SkippedRelease is the newest release that the current code does not run beside.
	SkippedRelease = "26f8cf41"
	// PreviousRelease is the only release that the short form of suite upgrade builds.
	PreviousRelease = "368c717f"
)

// BuildRelease builds jacod and jaco from a commit in this repository's history. It returns the
// subdirectory of dir that contains the binaries. It uses the flags of BuildStatic, so
// unchanged dependencies come from the build cache.
func BuildRelease(ctx context.Context, commit, dir string) (string, error) {
	root, err := ModuleRoot()
	if err != nil {
		return "", err
	}
	archive := filepath.Join(dir, "release.tar")
	bin := filepath.Join(dir, "bin")
	for _, command := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-C", dir, "-xf", archive},
		{"go", "-C", dir, "build", gotest.ToolExec, "-ldflags", "-s -w -X main.version=" + commit, "-o", bin + "/", "./cmd/jacod", "./cmd/jaco"},
	} {
		cmd := exec.CommandContext(ctx, command[0], command[1:]...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if _, err := output(cmd); err != nil {
			return "", fmt.Errorf("build release %s: %w; in a shallow clone, run: git fetch --unshallow", commit, err)
		}
	}
	return bin, nil
}

// ModuleRoot returns the closest directory with a go.mod, at or above the working directory.
func ModuleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the module: %w", err)
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		up := filepath.Dir(dir)
		if up == dir {
			return "", errors.New("find the module: no go.mod at or above the working directory")
		}
		dir = up
	}
}
