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
	ActionRun      Action = "run"      // runs a job
	ActionBackup   Action = "backup"   // backs up a deployment's volumes
	ActionExec     Action = "exec"     // runs a one-off command
	ActionRestart  Action = "restart"  // restarts a service
	ActionRetry    Action = "retry"    // retries a failed revision
	ActionRollback Action = "rollback" // returns to the previous revision, to which the tag points

	ActionMaintenance Action = "maintenance" // starts or ends maintenance; see Intervention
	ActionScale       Action = "scale"       // sets or resets the replica count of a service
)

// ApprovalSeparator follows the name of an exec tag in the names of the tags that approve it.
const ApprovalSeparator = "+"

// RequestKind describes the tags that request one Action.
type RequestKind struct {
	Action Action
	// Target is "JOB" or "SERVICE" if the tag's name has such a part after the deployment, or "".
	Target string
	// Value describes the part of the name that follows the target, or is "" if there is no such part.
	Value string
	// HasCommand is set if the tag's message is a Command. Such a request needs as many signers as a
	// change of the compose files. Other requests run only approved content, and need one signer, except
	// as described at Trust.EmergencyApprovals.
	HasCommand bool
	// BindsContent is set if the request is valid only for the deployment's content at the tagged
	// commit.
	BindsContent bool
}

// RequestKinds lists all kinds of request tag.
func RequestKinds() []RequestKind {
	return []RequestKind{
		{Action: ActionRun, Target: "JOB"},
		{Action: ActionBackup},
		{Action: ActionExec, Target: "SERVICE", HasCommand: true, BindsContent: true},
		{Action: ActionRestart, Target: "SERVICE"},
		{Action: ActionRetry, BindsContent: true},
		{Action: ActionRollback, BindsContent: true},
		{Action: ActionMaintenance, Value: "on|off"},
		{Action: ActionScale, Target: "SERVICE", Value: "COUNT|off"},
	}
}

// RequestKindOf returns the kind of request tag with the given name, or the zero value.
func RequestKindOf(name string) RequestKind {
	first, _, nested := strings.Cut(name, "/")
	for _, kind := range RequestKinds() {
		if nested && string(kind.Action) == first {
			return kind
		}
	}
	return RequestKind{}
}

// RequestTag is an annotated tag that requests an Action, or approves a one-off command.
type RequestTag struct {
	// ID is the SHA-256 of the signed payload, which includes the name and the time. The tag's
	// object id is not unique enough: some signatures have two encodings, so anyone could derive
	// a second valid object from a signed tag.
	ID     [sha256.Size]byte
	Name   string // "run/shop/report/2026-12-21"
	Action Action
	// Deployment is the name in the tag, such as "shop" or "shop@prod"; see Position.Resolve.
	Deployment string
	Service    string // the service or job; empty if the kind has no Target
	// Approves is the name of the exec tag that this tag approves. It is empty for a request.
	Approves     string
	Commit       Hash         // the tagged commit
	Time         time.Time    // by the tagger's clock
	Command      Command      // only for ActionExec
	Intervention Intervention // only for ActionMaintenance and ActionScale
	// Malformed is the problem with the tag's name, object or message, or nil. Such a tag still has
	// a signer and an ID, so that its refusal can be recorded.
	Malformed error
	tag       *Tag
}

// DecodeRequestTag decodes a request tag. It returns an error only if the data is too large or is
// not a tag; see RequestTag.Malformed. It does not verify the signature: use Trust.SignedRequest.
func DecodeRequestTag(data []byte) (*RequestTag, error) {
	if len(data) > MaxApprovalTag {
		return nil, malformed("the tag has %d bytes, the limit is %d", len(data), MaxApprovalTag)
	}
	tag, err := DecodeTag(data)
	if err != nil {
		return nil, err
	}
	r := &RequestTag{ID: sha256.Sum256(tag.Payload), Name: tag.Name, Commit: tag.Object, Time: tag.Tagger.Time.UTC(), tag: tag}
	r.Malformed = r.parse()
	return r, nil
}

// parse sets the fields that come from the tag's name and message.
func (r *RequestTag) parse() (err error) {
	if err := r.parseName(r.Name); err != nil {
		return err
	}
	if r.tag.Type != CommitObject {
		return malformed("tag %q points to a %s, not to a commit", clip([]byte(r.Name)), r.tag.Type)
	}
	if RequestKindOf(r.Name).HasCommand {
		r.Command, err = parseCommand(r.tag.Message)
	}
	return err
}

// parseName sets the fields that come from the tag's name.
func (r *RequestTag) parseName(whole string) (err error) {
	kind := RequestKindOf(whole)
	if r.Action = kind.Action; r.Action == "" {
		return malformed("tag %q: expected the name of a request, such as run/DEPLOYMENT/JOB/NAME", clip([]byte(whole)))
	}
	name := whole
	if request, _, approves := strings.Cut(name, ApprovalSeparator); approves && kind.HasCommand {
		name = request
		r.Approves = request
	}
	pattern := path.Join(string(r.Action), "DEPLOYMENT", kind.Target, kind.Value, "NAME")
	want := strings.Count(pattern, "/") + 1
	parts := strings.SplitN(name, "/", want)
	if r.Deployment = parts[1]; len(parts) != want || slices.Contains(parts, "") {
		return malformed("tag %q: expected the name %s", clip([]byte(whole)), pattern)
	}
	if kind.Target != "" {
		r.Service = parts[2]
	}
	if !r.Action.IsIntervention() {
		return nil
	}
	if r.Intervention, err = parseIntervention(r.Action, r.Service, parts[want-2]); err != nil {
		return malformed("tag %q: %v", clip([]byte(whole)), err)
	}
	return nil
}

// TagSigner returns the listed signer who signed a tag of any kind. The signature may be valid
// either now or at the tag's date, and its key may be suspended, so the result gives no rights. If
// the same call can succeed later, the error wraps ErrKeyNotYetValid.
func (t *Trust) TagSigner(tag *Tag, now time.Time) (string, error) {
	t = t.suspending(nil) // a suspended root key may still approve a policy
	who, err := t.signature(tag.Payload, tag.Signature, now)
	if r, refused := errors.AsType[*refusalError](err); refused && r.reason == ReasonExpired {
		if then, errThen := t.signature(tag.Payload, tag.Signature, tag.Tagger.Time); errThen == nil {
			return then.Signer, nil
		}
	}
	return who.Signer, err
}

// SignedRequest verifies the signature of a request tag. The signer must be allowed to approve the
// deployment's compose files, and both signer and key must be valid at the given time. The policy
// must be scoped to the deployment's environment (see Trust.For). The parameter "folder" is the name
// of the deployment's folder, and "tree" is its content, or zero if it does not exist.
//
// In the result, Have holds the tag's signer, and Need is the number of signers that the request
// needs.
func (t *Trust) SignedRequest(a *RequestTag, src Source, folder string, tree Hash, now time.Time) (Requirement, error) {
	who, err := t.signature(a.tag.Payload, a.tag.Signature, now)
	if err != nil {
		return Requirement{}, err
	}
	paths, err := t.ComposePaths(src, folder, tree)
	if err != nil {
		return Requirement{}, err
	}
	r, err := t.requestRequirement(a.Action, who.Signer, paths, now)
	switch {
	case err != nil, RequestKindOf(a.Name).HasCommand:
	case !a.Action.IsIntervention():
		r.Need = 1
	case t.EmergencyApprovals > 0:
		r.Need = min(r.Need, t.EmergencyApprovals)
	}
	return r, err
}

// requestRequirement returns the approvals that a change of all paths needs. It returns an error
// unless the signer may approve each path.
func (t *Trust) requestRequirement(action Action, signer string, paths []string, now time.Time) (Requirement, error) {
	r := Requirement{Paths: paths, Have: []string{signer}, Eligible: t.approvers(paths[0], now)}
	for _, file := range paths {
		if t.isForge(signer) || !t.mayApprove(file, signer) {
			return Requirement{}, fmt.Errorf("%s may not sign %s tags, because that requires permission to approve %s (allowed signers: %s)",
				signer, action, file, joinOrNone(t.approvers(file, now)))
		}
		r.Eligible = slices.DeleteFunc(r.Eligible, func(name string) bool { return !t.mayApprove(file, name) })
		r.Need = max(r.Need, t.needed(file))
	}
	return r, nil
}

// ComposePaths returns the paths of a deployment's compose files, including those of the policy's
// environment. These are the files that jaco.yaml lists, or else the files with a standard name. The
// result is never empty.
func (t *Trust) ComposePaths(src Source, folder string, tree Hash) ([]string, error) {
	dir, names := path.Join(deployDir, folder), composeNames()
	if tree.IsZero() {
		return []string{path.Join(dir, names[0])}, nil
	}
	overlay, err := subtree(src, tree, EnvironmentsDir, t.environment)
	if err != nil {
		return nil, err
	}
	layers := []string{"."}
	if !overlay.IsZero() {
		layers = append(layers, path.Join(EnvironmentsDir, t.environment))
	}
	files := NewTreeFS(src, tree)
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
