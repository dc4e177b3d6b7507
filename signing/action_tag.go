package signing

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Action is an operation on a running deployment that a signed tag can request. Its value is the
// first part of the tag's name.
type Action string

// The actions.
const (
	ActionExec    Action = "exec"    // exec/<deployment>/<service>/<anything> runs a one-off command
	ActionRestart Action = "restart" // restart/<deployment>/<service>/<anything> restarts a service
	ActionRetry   Action = "retry"   // retry/<deployment>/<anything> retries a failed revision
)

// ApprovalSeparator follows the name of an exec tag in the names of the tags that approve it.
const ApprovalSeparator = "+"

// ActionOf returns the action that a tag's name requests, or "" for any other name.
func ActionOf(name string) Action {
	first, _, nested := strings.Cut(name, "/")
	if a := Action(first); nested && (a == ActionExec || a == ActionRestart || a == ActionRetry) {
		return a
	}
	return ""
}

// ActionTag is an annotated tag that requests an Action, or approves a one-off command.
type ActionTag struct {
	// ID is the SHA-256 of the signed payload; see RunTag.ID.
	ID     [sha256.Size]byte
	Name   string
	Action Action
	// Deployment is the name in the tag, such as "shop" or "shop@prod"; see Position.Resolve.
	Deployment string
	Service    string // empty for ActionRetry
	// Approves is the name of the exec tag that this tag approves. It is empty for a request.
	Approves string
	Commit   Hash      // the tagged commit
	Time     time.Time // by the tagger's clock
	Command  Command   // only for ActionExec
	tag      *Tag
}

// ReadActionTag decodes a tag that requests an action. It does not verify the signature: use
// Trust.SignedAction.
func ReadActionTag(data []byte) (*ActionTag, error) {
	if len(data) > MaxApprovalTag {
		return nil, malformed("the tag has %d bytes, the limit is %d", len(data), MaxApprovalTag)
	}
	tag, err := DecodeTag(data)
	if err != nil {
		return nil, err
	}
	a := &ActionTag{ID: sha256.Sum256(tag.Payload), Name: tag.Name, Action: ActionOf(tag.Name), Commit: tag.Object, Time: tag.Tagger.Time.UTC(), tag: tag}
	pattern := "/DEPLOYMENT/SERVICE/NAME"
	switch a.Action {
	case "":
		return nil, malformed("tag %q: expected a name below exec/, restart/ or retry/", clip([]byte(tag.Name)))
	case ActionRetry:
		pattern = "/DEPLOYMENT/NAME"
	case ActionExec, ActionRestart:
	}
	name := tag.Name
	if request, _, approves := strings.Cut(name, ApprovalSeparator); approves && a.Action == ActionExec {
		name, a.Approves = request, request
	}
	want := strings.Count(pattern, "/") + 1
	parts := strings.SplitN(name, "/", want)
	if len(parts) != want || slices.Contains(parts, "") {
		return nil, malformed("tag %q: expected the name %s%s", clip([]byte(tag.Name)), a.Action, pattern)
	}
	if tag.Type != CommitObject {
		return nil, malformed("tag %q points to a %s, not to a commit", clip([]byte(tag.Name)), tag.Type)
	}
	a.Deployment = parts[1]
	if a.Action != ActionRetry {
		a.Service = parts[2]
	}
	if a.Action == ActionExec {
		if a.Command, err = parseCommand(tag.Message); err != nil {
			return nil, err
		}
	}
	return a, nil
}

// SignedAction verifies an action tag. The signer must be allowed to approve the deployment's
// compose files, and both signer and key must be valid at the given time. The policy must be scoped
// to the deployment's environment (see Trust.For). The parameter "tree" is the content of the
// deployment, whose folder in deployments/ has the name "folder".
//
// In the result, Have holds the tag's signer. Need is 1 for a restart or a retry, which run only
// approved content. A one-off command needs as many signers as a change of the compose files.
func (t *Trust) SignedAction(a *ActionTag, src Source, folder string, tree Hash, now time.Time) (Requirement, error) {
	who, err := t.signature(a.tag.Payload, a.tag.Signature, now)
	if err != nil {
		return Requirement{}, err
	}
	paths, err := t.composePaths(src, folder, tree)
	if err != nil {
		return Requirement{}, err
	}
	r := Requirement{Need: 1, Paths: paths, Have: []string{who.Signer}, Eligible: t.approvers(paths[0], now)}
	for _, file := range paths {
		if t.isForge(who.Signer) || !t.mayApprove(file, who.Signer) {
			return Requirement{}, fmt.Errorf("%s may not sign %s tags, because that requires permission to approve %s (allowed signers: %s)",
				who.Signer, a.Action, file, joinOrNone(t.approvers(file, now)))
		}
		r.Eligible = slices.DeleteFunc(r.Eligible, func(name string) bool { return !t.mayApprove(file, name) })
		if a.Action == ActionExec {
			r.Need = max(r.Need, t.needed(file))
		}
	}
	return r, nil
}

// composePaths returns the paths of a deployment's compose files, including those of the policy's
// environment. These are the files that jaco.yaml lists, or else the files with a standard name. The
// result is never empty.
func (t *Trust) composePaths(src Source, folder string, tree Hash) ([]string, error) {
	overlay, err := subtree(src, tree, EnvironmentsDir, t.environment)
	if err != nil {
		return nil, err
	}
	layers := []string{"."}
	if !overlay.IsZero() {
		layers = append(layers, path.Join(EnvironmentsDir, t.environment))
	}
	files, dir, names := NewTreeFS(src, tree), path.Join(deployDir, folder), composeNames()
	for _, layer := range layers {
		settings := path.Join(layer, "jaco.yaml")
		listed, err := listedComposeFiles(files, settings)
		if err != nil {
			return nil, fmt.Errorf("read %s/%s: %w", dir, settings, err)
		}
		if len(listed) > 0 {
			names = listed
		}
	}
	var paths []string
	for _, layer := range layers {
		for _, name := range names {
			if _, err := fs.Stat(files, path.Join(layer, name)); !errors.Is(err, fs.ErrNotExist) {
				paths = append(paths, path.Join(dir, layer, name))
			}
		}
	}
	if len(paths) == 0 {
		paths = []string{path.Join(dir, names[0])}
	}
	return paths, nil
}

// listedComposeFiles returns the field "files" of a jaco.yaml, or nil if the file does not exist.
func listedComposeFiles(files fs.FS, name string) ([]string, error) {
	data, err := fs.ReadFile(files, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	var settings struct {
		Files []string `yaml:"files"`
	}
	if err == nil {
		err = yaml.Unmarshal(data, &settings)
	}
	return settings.Files, err
}

// subtree returns the id of the directory with the given path below a tree, or zero if there is no
// such directory.
func subtree(src Source, tree Hash, names ...string) (Hash, error) {
	for _, name := range names {
		entries, err := ReadTree(src, tree)
		i := slices.IndexFunc(entries, func(e TreeEntry) bool { return e.Name == name && e.Mode == ModeTree })
		if err != nil || i < 0 {
			return Hash{}, err
		}
		tree = entries[i].ID
	}
	return tree, nil
}

// ContentAt returns the content of a deployment at a commit, in the form of Unit.Tree. The
// environment is empty for a folder without environments. The result is zero if the commit does not
// have the deployment.
func ContentAt(src Source, commit Hash, folder, environment string) (Hash, error) {
	c, err := ReadCommit(src, commit)
	if err != nil {
		return Hash{}, err
	}
	tree, err := subtree(src, c.Tree, deployDir, folder)
	if err != nil || tree.IsZero() || environment == "" {
		return tree, err
	}
	return EnvironmentTree(src, tree, environment, Objects{})
}
