package signing

import (
	"errors"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// A rule with image_tags_by lets a forge choose the tags and digests of images without a person's
// approval. The checks do not use the compose compiler, because a verdict must not change with the
// compiler's version. Whenever they are in doubt, the change waits for a person.

// Limits of these checks. A unit that exceeds them needs a person's approval.
const (
	maxImageFileSize = 1 << 20
	maxImageFiles    = 20 // changed files
)

// ImageTagRule describes a rule of trust.yaml that has image_tags_by.
type ImageTagRule struct {
	Paths  []string `json:"paths"`
	Forges []string `json:"forges"`
	// Environments is empty if the rule applies in every environment.
	Environments []string `json:"environments,omitempty"`
}

// ImageTagRules returns the rules that let a forge change image tags, in file order.
func (t *Trust) ImageTagRules() []ImageTagRule {
	var list []ImageTagRule
	for i := range t.rules {
		if r := &t.rules[i]; r.imageTags != nil {
			list = append(list, *r.imageTags)
		}
	}
	return list
}

// imageTagsBy reads the field image_tags_by of a rule with the given patterns. The node may be nil.
func (r *trustReader) imageTagsBy(made *rule, n *yaml.Node, paths []string) error {
	if n == nil {
		return nil
	}
	names, err := texts(n, "rule: image_tags_by")
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return trustError(n.Line, "rule: image_tags_by: the list is empty")
	}
	for _, name := range names {
		if !r.trust.proposes(name) {
			return trustError(n.Line, "rule: image_tags_by: %q is not a signer with `class: forge` and `commits: propose`", clip([]byte(name)))
		}
	}
	slices.Sort(names)
	made.imageTags = &ImageTagRule{Paths: paths, Forges: names, Environments: made.environments}
	return nil
}

// mayChangeImageTags reports whether the rule for the path lists the signature's forge in
// image_tags_by, and the signature's key is still valid.
func (t *Trust) mayChangeImageTags(path string, by Approval) bool {
	return t.setsImageTags(path, by.Signer) && t.stillValid(by)
}

// setsImageTags reports whether the path's rule lists the forge under image_tags_by.
func (t *Trust) setsImageTags(path, forge string) bool {
	r := t.rule(path)
	return r != nil && r.imageTags != nil && slices.Contains(r.imageTags.Forges, forge)
}

// countingApprovals is like validApprovals. If those approvals are too few, and a forge's approval
// counts because of image_tags_by, it returns only the forge's approval.
func (t *Trust) countingApprovals(path string, approvals []Approval) []Approval {
	good := t.validApprovals(path, approvals)
	at := slices.IndexFunc(approvals, func(a Approval) bool { return a.ImageTags && t.mayChangeImageTags(path, a) })
	if at >= 0 && !rightsTo(t, path).enough(signerNames(good)) {
		return []Approval{approvals[at]}
	}
	return good
}

// byForge reports whether the approvals include a forge's approval of image tags.
func byForge(approvals []Approval) bool {
	return slices.ContainsFunc(approvals, func(a Approval) bool { return a.ImageTags })
}

// satisfied reports whether the approvals are enough for the path.
func (t *Trust) satisfied(path string, approvals []Approval) bool {
	good := t.countingApprovals(path, approvals)
	return byForge(good) || rightsTo(t, path).enough(signerNames(good))
}

// addImageTagApprovals adds the forge's approval to each differing path, if all of the unit's
// differences from its approved content are image tags that a forge may change and has changed.
// The function forgeOf returns the signature of the forge that alone changed a path, or zero.
func (s *step) addImageTagApprovals(at site, trust *Trust, state unitState, differing []difference, forgeOf func(path string) Approval) error {
	_, environment := at.origin()
	approvedDeployment := at.unit != ClusterUnit && !state.tree.IsZero()
	switchesEnvironment := environment != state.environment
	examinable := state.blocked == nil && len(differing) <= maxImageFiles
	if !approvedDeployment || switchesEnvironment || !examinable {
		return nil
	}
	signatures := make([]Approval, len(differing))
	for i, d := range differing {
		if signatures[i] = forgeOf(d.path); !trust.mayChangeImageTags(d.path, signatures[i]) {
			return nil
		}
		signatures[i].ImageTags = true
	}
	approved := approvedFiles{history: s.verifier.history, versions: map[string]version{}}
	fault, err := approved.history.eachDifference(at, Hash{}, version{mode: ModeTree, id: state.tree}, func(path string, v version) error {
		approved.versions[path] = v
		return nil
	})
	if err != nil || fault.kind != notBlocked {
		return err
	}
	for _, d := range differing {
		if only, err := approved.differsOnlyInImageTags(d); err != nil || !only {
			return err
		}
	}
	for i := range differing {
		differing[i].signers = append(differing[i].signers, signatures[i])
	}
	return nil
}

// approvedFiles is the approved content of a unit.
type approvedFiles struct {
	history  *history
	versions map[string]version // by repository path
}

// differsOnlyInImageTags reports whether d is a compose file or an images.env that differs from its
// approved version only in the tags and digests of images.
func (a approvedFiles) differsOnlyInImageTags(d difference) (bool, error) {
	was, name := a.versions[d.path], settingsFileName(d.path)
	isCompose := isYAMLFile(name) && (strings.HasPrefix(name, "compose.") || strings.HasPrefix(name, "docker-compose."))
	holdsImages := isCompose || name == imagesFile
	keepsMode := isFile(was.mode) && was.mode == d.now.mode
	if !holdsImages || !keepsMode {
		return false, nil
	}
	var texts [2]string
	for i, id := range []Hash{was.id, d.now.id} {
		data, err := ReadObject(a.history.src, id, BlobObject)
		if isSourceError(err) {
			return false, err
		}
		if err != nil || len(data) > maxImageFileSize {
			return false, nil //nolint:nilerr // an oversized file, or an object that is not a blob, is no change of a tag
		}
		texts[i] = string(data)
	}
	if isCompose {
		return onlyImageTagsDiffer(texts[0], texts[1]), nil
	}
	variables := changedImageVariables(texts[0], texts[1])
	if len(variables) == 0 {
		return false, nil
	}
	return a.useOnlyAsImageTags(variables)
}

// useOnlyAsImageTags reports whether each variable is the tag of an image, and has no other use. It
// also returns false if a file refers to images.env, for example as an env_file.
func (a approvedFiles) useOnlyAsImageTags(variables []string) (bool, error) {
	references, asTags := map[string]int{}, map[string]int{}
	onlyTags := true
	for file, v := range a.versions { // read every file, so that the evidence does not depend on the order
		if !isFile(v.mode) || path.Ext(file) == ".md" {
			continue
		}
		data, err := ReadObject(a.history.src, v.id, BlobObject)
		if errors.Is(err, ErrOversized) {
			onlyTags = false // the file might use the variables
			continue
		}
		if err != nil {
			return false, err
		}
		for line := range strings.Lines(string(data)) {
			if strings.HasPrefix(strings.TrimSpace(line), "#") {
				continue
			}
			onlyTags = onlyTags && !strings.Contains(line, imagesFile)
			for _, match := range variableUse.FindAllStringSubmatch(line, -1) {
				references[match[1]]++
			}
		}
		if isYAMLFile(file) && len(data) <= maxImageFileSize {
			for image := range imageNodes(parseYAMLDocument(string(data))) {
				if match := variableTag.FindStringSubmatch(image.Value); match != nil {
					asTags[match[1]+match[2]]++
				}
			}
		}
	}
	return onlyTags && !slices.ContainsFunc(variables, func(name string) bool { return asTags[name] == 0 || asTags[name] != references[name] }), nil
}

// settingsFileName returns the name of a file that is directly in a deployment's folder or in
// env/NAME/, and "" for any other path.
func settingsFileName(file string) string {
	parts := strings.Split(file, "/")
	if len(parts) == 3 || len(parts) == 5 && parts[2] == EnvironmentsDir {
		return parts[len(parts)-1]
	}
	return ""
}

func isYAMLFile(name string) bool { return path.Ext(name) == ".yaml" || path.Ext(name) == ".yml" }

// addImageTagGround records that a forge changed the path's image tags, and removes the record of
// an earlier such change from the unit's previous state. The other records of the path stay, because
// the rest of the file still rests on those approvals.
func (u *unitState) addImageTagGround(before *unitState, path string, by []Approval) {
	u.addGround(path, signerNames(by))
	before.grounds = slices.Clone(before.grounds)
	for i, g := range before.grounds {
		if approvals, _ := before.approvalsOf(g); byForge(approvals) {
			before.grounds[i].Paths = slices.DeleteFunc(slices.Clone(g.Paths), func(other string) bool { return other == path })
		}
	}
}
