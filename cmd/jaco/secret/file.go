package secret

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/readers"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// file is the encrypted file that the command's arguments select. It need not exist.
type file struct {
	repo     *cli.Clone
	tree     *worktree.Tree
	root     string // of the clone
	path     string // in the repository
	format   sops.Format
	variable string // "" for the whole file
	data     []byte // nil if the file does not exist
	// identities returns the user's private keys. The files of one command share them, so a passphrase is needed once.
	identities func() secretfile.Identities
	cluster    *secretfile.Cluster // if it is nil, openCluster asks the node
}

// openFile checks the arguments, and reads the file. The caller must close its clone.
func openFile(cmd *cobra.Command, global *cli.Flags, args []string, options flags) (*file, error) {
	format, isEncrypted := sops.FormatOf(filepath.ToSlash(args[0]))
	if !isEncrypted || filepath.Base(args[0]) == readers.ConfigFile || filepath.Ext(args[0]) == ".ini" {
		return nil, cli.Usagef("%s is not named like an encrypted file: use NAME.sops.txt for one value, or NAME.sops.env for variables", args[0])
	}
	f := &file{format: format}
	if len(args) > 1 {
		f.variable = args[1]
	}
	if err := f.checkArguments(len(args) > 1, options); err != nil {
		return nil, err
	}
	absolute, err := filepath.Abs(args[0])
	if err != nil {
		return nil, err
	}
	if f.root, err = cloneRoot(absolute); err != nil {
		return nil, err
	}
	global.Fetcher.WantsProposals = f.variable != "" // see checkDataKey
	if err := options.signing.UpdateClone(cmd.Context(), f.root); err != nil {
		return nil, err
	}
	relative, _ := filepath.Rel(f.root, absolute) // the root is a parent
	f.path = filepath.ToSlash(relative)
	if f.environmentFolder() == secretfile.AllPreviews && (options.show || options.rotate) {
		return nil, cli.Usagef("--show and --rotate take one file, so replace %s with an environment", secretfile.AllPreviews)
	}
	f.identities = sync.OnceValue(func() secretfile.Identities { return secretfile.FindIdentities(cmd.Context(), f.root) })
	if f.tree, err = worktree.Open(cmd.Context(), f.root); err != nil && !options.show {
		return nil, err
	}
	if f.data, err = f.read(); err != nil {
		return nil, err
	}
	f.repo, err = cli.OpenClone(cmd.Context(), global, f.root)
	return f, err
}

// checkArguments never quotes the variable's name, because a user may have passed the value in its place.
func (f *file) checkArguments(hasName bool, options flags) error {
	switch {
	case options.show && options.signing.Sign:
		return cli.Usagef("--show cannot be combined with --sign")
	case (options.show || options.rotate) && (options.remove || options.show == options.rotate || options.namesReaders()):
		return cli.Usagef("--show and --rotate take no other flag")
	case options.generate && options.takesNoValue():
		return cli.Usagef("--generate cannot be combined with --show, --remove or --rotate")
	case options.generate && len(options.environments) > 1:
		return cli.Usagef("--generate gives each environment its own value, so run it for a file in each env/NAME/")
	case options.rotate && hasName:
		return cli.Usagef("--rotate takes no NAME")
	case hasName && f.format == sops.Binary:
		return cli.Usagef("this file holds a single value, which the command reads from a prompt or standard input; for variables, use NAME.sops.env")
	case hasName && !desired.IsVariableName(f.variable):
		return cli.Usagef("NAME must be the name of a variable; the command reads the value from a prompt or standard input")
	case !hasName && options.remove:
		return cli.Usagef("--remove needs the NAME of a variable; to remove a file, use git rm")
	case !hasName && f.format != sops.Binary && !options.show && !options.rotate:
		return cli.Usagef("this file holds variables, so add the NAME of one; to encrypt a whole file, use NAME.sops.txt")
	}
	return nil
}

// cloneRoot returns the nearest parent of a path that has a .git.
func cloneRoot(absolute string) (string, error) {
	for dir := filepath.Dir(absolute); ; dir = filepath.Dir(dir) {
		if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", cli.WithHint(fmt.Errorf("%s is not in a git repository", absolute), "Name a file in your clone of the fleet repository.")
		}
	}
}

// read returns the file's content, or nil. It refuses symbolic links, because the path decides who may read the file.
func (f *file) read() ([]byte, error) {
	for name := f.path; name != "."; name = path.Dir(name) {
		if info, err := os.Lstat(filepath.Join(f.root, name)); err == nil && info.Mode()&fs.ModeSymlink != 0 {
			return nil, cli.WithHint(fmt.Errorf("%s is a symbolic link", terminal.Sanitize(name)), "Check who added it, and remove it.")
		}
	}
	data, err := f.tree.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return append([]byte{}, data...), err
}

// checkIsCurrent returns an error if the clone's upstream has another version of the file, because git cannot merge two
// encrypted files.
func (f *file) checkIsCurrent(ctx context.Context) error {
	f.repo.FetchUpstream(ctx)
	pattern := ":(glob)" + strings.Replace(globEscaper.Replace(f.path), secretfile.AllPreviews, "*", 1)
	// A branch may have no upstream.
	changed, _ := f.repo.Output(ctx, "diff", "--name-only", "HEAD...@{upstream}", "--", pattern)
	if changed == "" {
		return nil
	}
	return cli.WithHint(fmt.Errorf("a newer commit has changed %s, so nothing was changed", terminal.Sanitize(f.path)),
		"Update the clone, and repeat the command. To update it, run: "+status.PullCommand)
}

// globEscaper quotes the special characters of a pattern for git.
var globEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// isCommitted reports whether the file has no uncommitted change.
func (f *file) isCommitted(ctx context.Context) bool {
	changes, err := f.repo.Output(ctx, "status", "--porcelain", "--", ":(literal)"+f.path)
	return err == nil && changes == ""
}

// quotedPath returns the path for a command.
func (f *file) quotedPath() string { return status.ShellQuote(terminal.Sanitize(f.path)) }

func (f *file) parse() (*sops.File, error) {
	if f.data == nil {
		return nil, fmt.Errorf("%s does not exist", f.path)
	}
	parsed, err := sops.Parse(f.path, f.data)
	if errors.Is(err, sops.ErrNotEncrypted) {
		return nil, cli.WithHint(fmt.Errorf("%s is not encrypted", f.path), "Move it out of the clone, and set each value with this command.")
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}
	return parsed, nil
}

func (f *file) decrypt(parsed *sops.File) (plain *sops.Plaintext, dataKey []byte, err error) {
	plain, dataKey, err = f.identities().Open(parsed)
	if errors.Is(err, secretfile.ErrNoIdentity) {
		return nil, nil, cli.WithHint(fmt.Errorf("cannot read %s: %w", f.path, err), secretfile.IdentityHint+
			"\nIf you are not a reader, put the secret in a new file, which needs no private key.")
	} else if err != nil {
		return nil, nil, cli.WithHint(fmt.Errorf("cannot read %s: %w", f.path, err), "To see who changed it, run: git log -- "+f.quotedPath())
	}
	return plain, dataKey, nil
}

// show prints the file as a container gets it, or the value of the variable, ending with a line break.
func (f *file) show(out io.Writer) error {
	parsed, err := f.parse()
	if err != nil {
		return err
	}
	plain, _, err := f.decrypt(parsed)
	if err != nil {
		return err
	}
	data, err := plain.Bytes()
	if f.variable != "" {
		data, err = f.valueIn(plain)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f.path, err)
	}
	if terminal.IsTerminal(out) { // anyone who can push can encrypt escape sequences to the user
		for line := range bytes.Lines(data) {
			fmt.Fprintln(out, terminal.Sanitize(strings.TrimSuffix(string(line), "\n")))
		}
		return nil
	}
	_, err = out.Write(data)
	return err
}

func (f *file) valueIn(plain *sops.Plaintext) ([]byte, error) {
	values, err := plain.Variables()
	value, found := values[f.variable]
	if err == nil && !found {
		err = errors.New("the file has no variable " + f.variable)
	}
	return []byte(strings.TrimSuffix(value, "\n") + "\n"), err
}
