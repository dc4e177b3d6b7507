package secret

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/jaco-sh/jaco/cluster/review"
	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/cmd/jaco/worktree"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// Questions asks for the values that the edits in a clone need, and writes them to the clone. These are the secrets
// that an edited deployment lacks, and the secrets of the files that have lost a reader.
type Questions struct {
	Client  *rpc.Client
	Cluster *secretfile.Cluster // the state in which the edits will be pushed
	Repo    *cli.Clone          // its directory is the root of the clone
	Before  fs.FS               // the files without the edits
	Edited  []string            // the paths of the edits
	// Keyboard is the user's terminal. If it is nil, Ask prints the commands that set the values.
	Keyboard *os.File
	Out      io.Writer
}

// question is one value of an encrypted file.
type question struct {
	path, variable string
	isMissing      bool
	needsSOPS      bool     // only sops can edit the file, so the question stands for all its values
	databases      []string // the services that use the value as the password of a database
}

// command returns the command that sets the value.
func (q question) command() string {
	name := status.ShellName(terminal.Sanitize(q.path))
	if q.needsSOPS {
		return "sops edit " + name
	}
	command := "jaco bootstrap secret " + name
	if q.variable == "" {
		return command
	}
	return command + " " + status.ShellQuote(terminal.Sanitize(q.variable))
}

// prompt returns the text that asks for the value.
func (q question) prompt() string {
	name := terminal.Sanitize(strings.TrimSpace(strings.TrimPrefix(q.path, "deployments/") + " " + q.variable))
	if q.isMissing {
		return "Value of " + name + " (Enter generates one): "
	}
	return "New value of " + name + " (Enter keeps it): "
}

// errKept means that the user has entered no new value.
var errKept = errors.New("the value is kept")

// Ask asks the questions. It returns an error if a secret is still missing.
func (a Questions) Ask(ctx context.Context) error {
	tree, err := worktree.Open(ctx, a.Repo.Dir)
	if err != nil {
		return nil //nolint:nilerr // an unreadable file of another deployment must not block the edits
	}
	questions, err := a.find(ctx, tree)
	if err != nil {
		return err
	}
	identities := sync.OnceValue(func() secretfile.Identities { return secretfile.FindIdentities(ctx, a.Repo.Dir) })
	var missing, known []string
	for _, q := range joinPreviews(tree, questions) {
		switch err := a.ask(ctx, q, identities); {
		case errors.Is(err, errKept) && q.isMissing:
			missing = append(missing, q.command())
		case errors.Is(err, errKept):
			known = append(known, q.command())
		case err != nil:
			return err
		}
	}
	if len(known) > 0 {
		fmt.Fprintf(
			a.Out,
			"A former reader still knows these values. To change them, run:\n  %s\n",
			strings.Join(known, "\n  "),
		)
	}
	if len(missing) > 0 {
		return cli.WithHint(errors.New("the deployments were not pushed, because they lack secrets"),
			"Set them, and then run the review again. For a random value, add --generate.\n  "+
				strings.Join(missing, "\n  "))
	}
	return nil
}

// ask asks one question, and writes the answer to the clone.
func (a Questions) ask(ctx context.Context, q question, identities func() secretfile.Identities) (err error) {
	if a.Keyboard == nil || q.needsSOPS {
		return errKept
	}
	format, _ := sops.FormatOf(q.path) // each question is about an encrypted file
	f := &file{repo: a.Repo, root: a.Repo.Dir, path: q.path, format: format, variable: q.variable,
		identities: identities, cluster: a.Cluster}
	if f.tree, err = worktree.Open(ctx, f.root); err != nil {
		return err
	}
	if f.data, err = f.read(); err != nil {
		return err
	}
	answer := sync.OnceValues(func() ([]byte, error) {
		if len(q.databases) > 0 {
			terminal.Println(a.Out,
				terminal.Sanitize("The next value is a password of "+strings.Join(q.databases, ", ")+
					". A database ignores a new secret, so first change the password in the database; see "+review.PasswordGuide+"."), "  ")
		}
		return terminal.AskHiddenAt(a.Keyboard, a.Out, q.prompt())
	})
	updates, _, err := f.write(ctx, a.Client, flags{}, func() ([]byte, error) {
		value, err := answer()
		switch {
		case err != nil || len(value) > 0:
			return value, err
		case q.isMissing:
			return generateValue()
		}
		return nil, errKept
	})
	if err == nil {
		printReaderNotes(a.Out, updates)
	}
	return err
}

// find returns the questions about the edited deployments.
func (a Questions) find(ctx context.Context, tree *worktree.Tree) (questions []question, err error) {
	cluster := a.Cluster
	drafts, _ := worktree.Drafts(tree.Files, cluster.Position.Environments) // the review reports invalid files
	var deployments []*desired.Deployment
	for _, name := range slices.Sorted(maps.Keys(drafts)) {
		draft := drafts[name]
		isEdited := slices.ContainsFunc(a.Edited, func(file string) bool {
			return strings.HasPrefix(file, draft.Path()+"/")
		})
		if !isEdited || draft.OnlyIfRunning {
			continue
		}
		d, err := draft.Compile()
		if err == nil {
			deployments = append(deployments, d)
		}
		problems, _ := errors.AsType[desired.Problems](err)
		for _, file := range problems.MissingSecrets() {
			questions = append(questions, missingValues(tree, cluster.Trust, file)...)
		}
	}
	for _, file := range a.Edited {
		names, err := a.knownValues(ctx, cluster, tree, file)
		if err != nil {
			return nil, err
		}
		if len(names) > 0 && needsSOPS(tree, file) {
			questions = append(questions, question{path: file, needsSOPS: true})
			continue
		}
		for _, name := range names {
			questions = append(questions,
				question{path: file, variable: name, databases: databasesUsing(deployments, tree, file, name)})
		}
	}
	return questions, nil
}

// missingValues returns the questions for a file that does not exist. A file of variables gets the names that it has
// in another environment.
func missingValues(tree *worktree.Tree, trust *signing.Trust, file string) (questions []question) {
	if format, _ := sops.FormatOf(file); format == sops.Binary {
		return []question{{path: file, isMissing: true}}
	}
	for _, environment := range trust.Environments {
		other := inEnvironment(file, environment)
		data, _ := tree.ReadFile(other) // a missing file does not parse
		parsed, err := sops.Parse(other, data)
		if err != nil {
			continue
		}
		for _, name := range parsed.Keys() {
			questions = append(questions, question{path: file, variable: name, isMissing: true})
		}
		break
	}
	return questions
}

// knownValues returns the names of a file's unchanged values, if the edit takes the file from a person. The name is ""
// for a file with one value.
func (a Questions) knownValues(
	ctx context.Context,
	cluster *secretfile.Cluster,
	tree *worktree.Tree,
	file string,
) ([]string, error) {
	oldData, _ := fs.ReadFile(a.Before, file) // a missing file does not parse
	newData, _ := tree.ReadFile(file)
	before, errBefore := sops.Parse(file, oldData)
	after, errAfter := sops.Parse(file, newData)
	if errBefore != nil || errAfter != nil {
		return nil, nil //nolint:nilerr // the file is new, removed or not encrypted
	}
	lostPerson, err := cluster.LosesPerson(ctx, before, after)
	if err != nil || !lostPerson {
		return nil, err
	}
	was := before.Nonces()
	now := after.Nonces()
	names := slices.DeleteFunc(after.Keys(), func(name string) bool { return was[name] != now[name] })
	if after.Format() == sops.Binary && len(names) > 0 {
		return []string{""}, nil
	}
	return names, nil
}

// needsSOPS reports whether only sops can edit an encrypted file without a loss.
func needsSOPS(tree *worktree.Tree, file string) bool {
	data, _ := tree.ReadFile(file) // a missing file does not parse
	parsed, err := sops.Parse(file, data)
	return err == nil && lostByEdit(parsed, data) != ""
}

// databasesUsing returns the services that use one value of an encrypted file as the password of a database.
func databasesUsing(deployments []*desired.Deployment, tree *worktree.Tree, file, variable string) (names []string) {
	data, _ := tree.ReadFile(file) // the caller has parsed it
	for _, d := range deployments {
		for i := range d.Services {
			encrypted := desired.EncryptedFile{Path: file, Data: string(data)}
			if verified.IsDatabasePassword(&d.Services[i], encrypted, variable) {
				names = append(names, d.Reference()+"/"+d.Services[i].Name)
			}
		}
	}
	return names
}

// inEnvironment returns the path of a file of deployments/*/env/*/ in another environment. It returns other paths
// unchanged.
func inEnvironment(name, environment string) string {
	parts := strings.Split(name, "/")
	if len(parts) > 4 && parts[2] == signing.EnvironmentsDir {
		parts[3] = environment
	}
	return path.Join(parts...)
}

// joinPreviews replaces the questions that all previews of a deployment have with one question for all of them.
func joinPreviews(tree *worktree.Tree, questions []question) (joined []question) {
	for _, q := range questions {
		all := &file{tree: tree, root: tree.Dir, path: inEnvironment(q.path, secretfile.AllPreviews)}
		previews, _ := all.expand() // a deployment may have no previews
		isPreview := slices.ContainsFunc(previews, func(f *file) bool { return f.path == q.path })
		lacksQuestion := func(f *file) bool {
			return !slices.ContainsFunc(questions, func(other question) bool {
				isSameValue := other.path == f.path && other.variable == q.variable
				return isSameValue && other.isMissing == q.isMissing && !other.needsSOPS
			})
		}
		if isPreview && !q.needsSOPS && !slices.ContainsFunc(previews, lacksQuestion) {
			q.path = all.path
		}
		if !slices.ContainsFunc(joined, func(other question) bool { return other.command() == q.command() }) {
			joined = append(joined, q)
		}
	}
	return joined
}
