package secret

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/jaco-sh/jaco/cluster/rpc"
	"github.com/jaco-sh/jaco/cluster/wait"
	"github.com/jaco-sh/jaco/cmd/jaco/cli"
	"github.com/jaco-sh/jaco/cmd/jaco/localgit"
	"github.com/jaco-sh/jaco/cmd/jaco/secretfile"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
	"github.com/jaco-sh/jaco/signing"
)

// content holds the plaintext of a file while it is edited.
type content struct {
	values map[string]string // as they are stored, with the quotes of an env file
	nonces map[string]string // of the unchanged values
}

// edit sets or removes a value. It asks for the value last, so that the user types no secret in vain.
func (f *file) edit(cmd *cobra.Command, client *rpc.Client, options flags) error {
	ctx, out := cmd.Context(), cmd.OutOrStdout()
	cluster, err := f.openCluster(ctx, client)
	if err != nil {
		return err
	}
	current, err := f.parseForEdit(options.remove)
	if err != nil {
		return err
	}
	readers, err := chooseReaders(ctx, f, cluster, current, options)
	if err != nil {
		return err
	}
	c, err := f.contentToKeep(ctx, cluster, current, readers.deployments)
	if err != nil {
		return err
	}
	if options.remove {
		err = f.remove(c)
	} else {
		err = f.set(cmd, c)
	}
	if err != nil {
		return err
	}
	data, err := secretfile.Encrypt(f.format, c.values, readers.recipients(), c.nonces)
	if err == nil {
		_, err = sops.Parse(f.path, data) // checks the size
	}
	if err != nil {
		return fmt.Errorf("encrypt %s: %w", f.path, err)
	}
	if _, err := os.Stat(filepath.Join(f.root, "deployments", readers.at.Folder)); err != nil {
		readers.notes = append(readers.notes, "The folder deployments/"+readers.at.Folder+" is new, so check its name.")
	}
	before := secretfile.Compile(ctx, f.root, readers.at.Folder)
	if err := cli.WriteChanges(f.root, []cli.FileChange{{Path: f.path, Data: data, IsNew: f.data == nil}}); err != nil {
		return err
	}
	fmt.Fprintf(out, "Wrote %s. Readers: %s\n", terminal.Sanitize(f.path), joinReaders(readers.names()))
	for _, note := range readers.notes {
		fmt.Fprintln(out, terminal.Sanitize(note))
	}
	f.printUsers(ctx, out, readers.at, before)
	return nil
}

// acceptTimeout limits the wait for a trust policy that was just pushed, and acceptInterval is the time between checks.
const (
	acceptTimeout  = 10 * time.Second
	acceptInterval = 200 * time.Millisecond
)

// openCluster returns the node's state. If the file is in an environment that the node lacks, the user may just have pushed
// that environment. The cluster then polls the repository first.
func (f *file) openCluster(ctx context.Context, client *rpc.Client) (*secretfile.Cluster, error) {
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
	var lost string
	switch {
	case parsed.HasOtherKeys():
		lost = "an OpenPGP or cloud key"
	case len(parsed.NonStringKeys()) > 0:
		lost = "values that are nested or are not strings"
	case f.format != sops.Binary && sops.HasComments(f.data):
		lost = "comments"
	default:
		return parsed, nil
	}
	return nil, cli.WithHint(fmt.Errorf("%s has %s, which this command cannot keep", f.path, lost), "Run: sops edit "+f.quotedPath())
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
	plain, err := f.decrypt(ctx, current)
	if err != nil {
		return nil, err
	}
	return &content{values: plain.Strings(), nonces: current.Nonces()}, nil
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

func (f *file) set(cmd *cobra.Command, c *content) error {
	value, err := readValue(cmd)
	if err != nil {
		return err
	}
	line := withoutLineBreak(value)
	if f.format != sops.Binary {
		delete(c.nonces, f.variable)
		c.values[f.variable], err = f.stored(string(line))
		return err
	}
	if len(line) < len(value) && !bytes.Contains(line, []byte("\n")) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Warning: the value ends with a line break, which the file keeps. To omit it, use the prompt, or printf instead of echo.")
	}
	c.values = sops.SingleValue(value)
	return nil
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

// printUsers prints which services restart, or how to use the file.
func (f *file) printUsers(ctx context.Context, out io.Writer, at secretfile.Location, before secretfile.Compiled) {
	if len(localgit.WouldIgnore(ctx, f.root, []string{f.path})) > 0 {
		fmt.Fprintln(out, "Warning: git ignores the file. To add it, run: git add -f", f.quotedPath())
	}
	after := secretfile.Compile(ctx, f.root, at.Folder)
	name := strings.TrimPrefix(strings.TrimPrefix(f.path, "deployments/"+at.Folder+"/"), "env/"+at.Environment+"/")
	secretName, _, _ := strings.Cut(path.Base(name), ".sops.")
	name, secretName = terminal.Sanitize(name), terminal.Sanitize(secretName)
	switch restarts := before.Replaced(after); {
	case !after.MayUse(f.path) && f.format == sops.Binary:
		fmt.Fprintf(out, "No service uses it yet. Add this to compose.yaml, and `secrets: [%s]` to a service:\n  secrets: {%[1]s: {file: %s}}\n", secretName, name)
	case !after.MayUse(f.path):
		fmt.Fprintf(out, "No service uses it yet. To use its variables in compose.yaml, list it in jaco.yaml:\n  environment: [%s]\n", name)
	case f.data != nil && len(restarts) > 0:
		fmt.Fprintln(out, "Once you push it, these services restart:", terminal.Sanitize(strings.Join(restarts, ", ")))
	}
}
