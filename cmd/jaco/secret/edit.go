package secret

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// content holds the plaintext of a file while it is edited.
type content struct {
	values map[string]string // as they are stored, with the quotes of an env file
	nonces map[string]string // of the unchanged values
	// source is the file that the values come from, and dataKey is its key. Both are nil if no value is kept.
	source  *sops.File
	dataKey []byte
}

// update is a file whose readers and other values are known.
type update struct {
	*file
	readers *readerList
	content *content
}

// edit sets or removes a value, and prints the result.
func (f *file) edit(cmd *cobra.Command, client *rpc.Client, options flags) error {
	ctx := cmd.Context()
	out := cmd.OutOrStdout()
	nextValue := sync.OnceValues(func() ([]byte, error) { return f.askValue(cmd) })
	if options.generate {
		nextValue = generateValue
	}
	if err := f.checkIsCurrent(ctx); err != nil {
		return err
	}
	updates, result, err := f.write(ctx, client, options, nextValue)
	if err != nil {
		return err
	}
	if !options.signing.Sign { // the review shows the files and their readers
		printReaders(out, f, updates)
	}
	printReaderNotes(out, updates)
	if options.signing.Sign && mayUse(result, updates[0].path) { // the review shows the effects
		return nil
	}
	if len(result.Restarts) > 0 || mayUse(result, updates[0].path) {
		result.Print(out)
	} else {
		printUsage(out, updates)
	}
	printPasswordWarnings(out, result)
	if st, err := client.Status(ctx); err == nil {
		result.PrintRollbacks(out, st)
	}
	return nil
}

// write sets or removes a value in all files that the path selects, or in none. It calls nextValue for each file. It
// does that last, so that the user types no secret in vain.
func (f *file) write(ctx context.Context, client *rpc.Client, options flags,
	nextValue func() ([]byte, error)) ([]*update, *worktree.Result, error) {
	files, err := f.expand()
	if err != nil {
		return nil, nil, err
	}
	updates := make([]*update, len(files))
	for i, selected := range files {
		if updates[i], err = selected.prepare(ctx, client, options); err != nil {
			return nil, nil, err
		}
		if l := updates[i].readers; selected != f && l.cluster.IsApprovedAsNonPreview(l.at) {
			return nil, nil, cli.WithHint(fmt.Errorf("%s is a preview in your clone, but not in its approved revision",
				l.deployments[0].name),
				"To see who changed that, run: git log -p -G preview")
		}
	}
	if err := checkSameApprovers(updates); err != nil && !options.generate && !options.remove {
		return nil, nil, err
	}
	changes := make([]cli.FileChange, len(updates))
	for i, u := range updates {
		if options.remove {
			err = u.remove(u.content)
		} else {
			err = u.set(u.content, nextValue)
		}
		if err != nil {
			return nil, nil, err
		}
		if changes[i], err = u.encrypt(ctx); err != nil {
			return nil, nil, err
		}
	}
	result, err := f.tree.Apply(ctx, editOf(updates, changes))
	return updates, result, err
}

// printPasswordWarnings warns about each database password that an edit changes.
func printPasswordWarnings(out io.Writer, result *worktree.Result) {
	var warnings []string
	for _, edited := range result.Deployments {
		warnings = append(warnings, review.PasswordWarnings(edited.Before, edited.After)...)
	}
	slices.Sort(warnings)
	for _, warning := range slices.Compact(warnings) {
		terminal.Println(out, "Warning: "+terminal.Sanitize(warning), "  ")
	}
}

// editOf returns an edit that may change only the deployments which can read the files. Any of their services may gain or
// lose a variable.
func editOf(updates []*update, changes []cli.FileChange) worktree.Edit {
	pinned := updates[0].readers.cluster.Position.Environments
	units := map[string]bool{"": true} // the user cannot name another cluster's environment
	for _, u := range updates {
		for _, d := range u.readers.deployments {
			units[d.unit] = true
		}
	}
	return worktree.Edit{
		Changes: changes,
		Allows:  func(e worktree.Effect) bool { return units[signing.UnitName(pinned, e.Folder, e.Environment)] },
		Advice: "Name each environment that uses the file with --environment, or give each its own file in env/NAME/.\n" +
			"To add an environment, see `jaco bootstrap environment add --help`.",
		Cluster: &worktree.Cluster{Environments: pinned},
	}
}

// prepare chooses the file's readers, and decrypts its other values.
func (f *file) prepare(ctx context.Context, client *rpc.Client, options flags) (*update, error) {
	cluster, err := f.openCluster(ctx, client)
	if err != nil {
		return nil, err
	}
	if err := f.tree.CheckNotIgnored(ctx, []string{f.path}); err != nil {
		return nil, err
	}
	current, err := f.parseForEdit(options.remove)
	if err != nil {
		return nil, err
	}
	readers, err := chooseReaders(ctx, f, cluster, current, options)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(f.root, "deployments", readers.at.Folder)); err != nil {
		readers.notes = append(readers.notes, "The folder deployments/"+readers.at.Folder+" is new, so check its name.")
	}
	c, err := f.contentToKeep(ctx, cluster, current, readers.deployments)
	return &update{file: f, readers: readers, content: c}, err
}

// keepsDataKey reports whether the file keeps its data key. If not, it adds a note with the reason.
func (u *update) keepsDataKey(ctx context.Context) bool {
	if u.content.source == nil {
		return false
	}
	reason := u.checkDataKey(ctx)
	if reason != nil && len(u.readers.approved) > 0 {
		u.readers.notes = append(u.readers.notes, "The file gets a new data key, because "+reason.Error()+".")
	}
	return reason == nil
}

func (u *update) encrypt(ctx context.Context) (_ cli.FileChange, err error) {
	var data []byte
	if c := u.content; u.keepsDataKey(ctx) {
		data, err = secretfile.Update(c.source, u.readers.approved[0], c.dataKey, c.values, u.readers.recipients())
	} else {
		data, err = secretfile.Encrypt(u.format, c.values, u.readers.recipients(), c.nonces)
	}
	if err == nil {
		_, err = sops.Parse(u.path, data) // checks the size
	}
	if err != nil {
		return cli.FileChange{}, fmt.Errorf("encrypt %s: %w", u.path, err)
	}
	return cli.FileChange{Path: u.path, Data: data, IsNew: u.data == nil}, nil
}

// acceptTimeout limits the wait for a trust policy that was just pushed, and acceptInterval is the time between checks.
const (
	acceptTimeout  = 10 * time.Second
	acceptInterval = 200 * time.Millisecond
)

// openCluster returns the node's state. If the file is in an environment that the node lacks, the user may just have pushed
// that environment. The cluster then polls the repository first.
func (f *file) openCluster(ctx context.Context, client *rpc.Client) (*secretfile.Cluster, error) {
	if f.cluster != nil {
		return f.cluster, nil
	}
	cluster, err := secretfile.OpenCluster(ctx, client, f.repo)
	if err != nil || f.environmentFolder() == "" || cluster.Trust.Declares(f.environmentFolder()) {
		return cluster, err
	}
	waiting, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	head, _, unreachable := client.Refresh(waiting, "")
	for err == nil && unreachable == nil && cluster.Position.Commit.String() != head && wait.Sleep(waiting, acceptInterval) {
		cluster, err = secretfile.OpenCluster(ctx, client, f.repo)
	}
	return cluster, err
}

// environmentFolder returns NAME for a file in deployments/*/env/NAME/, and otherwise "".
func (f *file) environmentFolder() string {
	if parts := strings.Split(f.path, "/"); len(parts) > 4 && parts[2] == signing.EnvironmentsDir {
		return parts[3]
	}
	return ""
}

// parseForEdit returns the existing file, or nil if the command starts a new file. It refuses a file that would lose something.
func (f *file) parseForEdit(mustExist bool) (*sops.File, error) {
	if f.data == nil && !mustExist {
		return nil, nil
	}
	parsed, err := f.parse()
	if err != nil && f.format == sops.Binary { // the new value replaces everything
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if lost := lostByEdit(parsed, f.data); lost != "" {
		return nil, cli.WithHint(fmt.Errorf("%s has %s, which this command cannot keep", f.path, lost),
			"Run: sops edit "+f.quotedPath())
	}
	return parsed, nil
}

// lostByEdit describes the content of a file that only sops can keep. It returns "" if there is none.
func lostByEdit(parsed *sops.File, data []byte) string {
	switch {
	case parsed.HasOtherKeys():
		return "an OpenPGP or cloud key"
	case len(parsed.NonStringKeys()) > 0:
		return "values that are nested or are not strings"
	case parsed.Format() != sops.Binary && sops.HasComments(data):
		return "comments"
	}
	return ""
}

// contentToKeep decrypts the other variables of the file, if every deployment that will read them can already do so.
func (f *file) contentToKeep(ctx context.Context, cluster *secretfile.Cluster, current *sops.File, deployments []deployment) (*content, error) {
	if current == nil || f.format == sops.Binary {
		return &content{values: map[string]string{}}, nil
	}
	for _, d := range deployments {
		_, err := secretfile.CheckOpens(ctx, cluster.Node, d.unit, f.path, f.data)
		if errors.Is(err, secretfile.ErrOtherKey) {
			return nil, cli.WithHint(fmt.Errorf("%s cannot decrypt %s, so that file may be a copy of another deployment's secrets", d.name, f.path),
				"To see who added it, run: git log -- "+f.quotedPath()+
					"\nAfter a rename, read its values with --show. Then delete the file, and set each variable that "+d.name+" needs.")
		} else if err != nil {
			return nil, fmt.Errorf("cannot change %s: %w", f.path, err)
		}
	}
	plain, dataKey, err := f.decrypt(current)
	if err != nil {
		return nil, err
	}
	return &content{values: plain.Strings(), nonces: current.Nonces(), source: current, dataKey: dataKey}, nil
}

func (f *file) remove(c *content) error {
	if _, found := c.values[f.variable]; !found {
		return fmt.Errorf("%s has no variable %s", f.path, f.variable)
	}
	if len(c.values) == 1 {
		return cli.WithHint(fmt.Errorf("%s is the only variable of %s", f.variable, f.path), "To delete the file, run: git rm -f "+f.quotedPath())
	}
	delete(c.values, f.variable)
	return nil
}

func (f *file) set(c *content, nextValue func() ([]byte, error)) error {
	value, err := nextValue()
	if err != nil {
		return err
	}
	if f.format == sops.Binary {
		c.values = sops.SingleValue(value)
		return nil
	}
	text, err := f.stored(string(trimSingleLine(value)))
	if text != c.values[f.variable] {
		delete(c.nonces, f.variable)
	}
	c.values[f.variable] = text
	return err
}

// askValue is like readValue, and warns about a line break that the user probably did not intend.
func (f *file) askValue(cmd *cobra.Command) ([]byte, error) {
	value, err := readValue(cmd)
	if f.format == sops.Binary && len(trimSingleLine(value)) < len(value) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: the value ends with a line break, which the file keeps. To omit it, use the prompt, or printf instead of echo.")
	}
	return value, err
}

// stored returns the text that gives the variable a value, and that survives `sops edit`.
func (f *file) stored(value string) (string, error) {
	stem := strings.TrimSuffix(f.path, path.Ext(f.path))
	if !utf8.ValidString(value) || strings.ContainsRune(value, 0) {
		return "", cli.WithHint(errors.New("a variable cannot hold binary data"), "Put the value in its own file, such as "+stem+".txt.")
	}
	text, survives := value, sops.SurvivesEdit(f.format, f.variable, value)
	if f.format == sops.Dotenv {
		text, survives = desired.QuoteEncryptedValue(f.variable, value)
	}
	if !survives {
		return "", cli.WithHint(fmt.Errorf("the format of %s cannot keep this name or value unchanged", f.path),
			"Use "+stem+".json for the variable, or put the value in its own file, such as "+stem+".txt.")
	}
	return text, nil
}

// printReaders prints one line for all files that the same people can read.
func printReaders(out io.Writer, named *file, updates []*update) {
	deployments := map[string][]string{} // by the other readers of their files
	for _, u := range updates {
		others := joinReaders(u.readers.namesOf(u.readers.keys))
		deployments[others] = append(deployments[others], u.readers.deployments[0].name)
	}
	if len(updates) == 1 {
		fmt.Fprintf(out, "Wrote %s. Readers: %s\n", terminal.Sanitize(updates[0].path), joinReaders(updates[0].readers.names()))
	} else {
		for _, others := range slices.Sorted(maps.Keys(deployments)) {
			fmt.Fprintf(out, "Wrote %s for %s. Readers of each file: its preview, %s\n",
				terminal.Sanitize(path.Base(named.path)), joinReaders(deployments[others]), others)
		}
	}
}

// printReaderNotes prints each note about the readers once.
func printReaderNotes(out io.Writer, updates []*update) {
	var notes []string
	for _, u := range updates {
		notes = append(notes, slices.DeleteFunc(u.readers.notes, func(note string) bool {
			return slices.Contains(notes, note)
		})...)
	}
	for _, note := range notes {
		fmt.Fprintln(out, terminal.Sanitize(note))
	}
}
