package signing

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"
	"strings"
)

// DeclaredImage is the image that a deployment's files name for a service.
type DeclaredImage struct {
	Service   string
	Reference string // such as "shop/web:1.4@sha256:…"
	Idle      bool   // see ServiceImage.Idle
}

// ImageReader returns the images of the deployment whose folder is the root of files, sorted by
// service. The environment is "" for a folder without environments. The result must be the same in
// every version of JACO, and must agree with the code that runs the deployment.
type ImageReader func(files fs.FS, deployment, folder, environment string) ([]DeclaredImage, error)

// digest returns the digest in the image's reference, or "" if the image is not pinned.
func (i DeclaredImage) digest() string {
	_, digest, _ := strings.Cut(i.Reference, "@")
	return digest
}

// unitContent is one version of a deployment's files.
type unitContent struct {
	tree        Hash
	environment string // "" for a folder without environments
}

// contentChange is a change of a deployment that does not remove it.
type contentChange struct {
	unit, folder  string
	approved, now unitContent
	paths         []string // the paths that differ
	imageReader   ImageReader
	source        *watchedSource
}

func (h *history) newContentChange(images ImageReader, at site, approved unitContent, now Hash) *contentChange {
	_, environment := at.origin()
	return &contentChange{
		unit: at.unit, folder: at.folder, approved: approved, now: unitContent{now, environment},
		imageReader: images, source: &watchedSource{src: h.computed.Over(h.src)},
	}
}

// watchedSource records a failure of the source. Without it, a missing object would look like
// invalid files.
type watchedSource struct {
	src Source
	err error
}

// Object implements Source.
func (w *watchedSource) Object(id Hash) (Object, error) {
	object, err := w.src.Object(id)
	if err != nil {
		w.err = err
	}
	return object, err
}

// receiptsNeeded returns the verified_in requirements for the change, sorted by environment.
//
// The rule of a changed shared file always applies. For a new image, the rules of the environment's
// changed files and of the compose file apply too. Otherwise a later rule that lets a bot change
// images.env would also exempt the images from verification.
func (c *contentChange) receiptsNeeded(t *Trust) []VerifiedIn {
	var shared, all []VerifiedIn
	for _, path := range c.paths {
		all = t.addRequirement(all, path)
		if c.isShared(path) {
			shared = t.addRequirement(shared, path)
		}
	}
	for _, name := range composeNames() {
		all = t.addRequirement(all, deployDir+"/"+c.folder+"/"+name)
	}
	if !slices.Equal(all, shared) && c.bringsNewImages() {
		return all
	}
	return shared
}

// isShared reports whether a path is outside the folder of the unit's environment.
func (c *contentChange) isShared(path string) bool {
	return c.now.environment == "" || environmentOfPath(path) != c.now.environment
}

// bringsNewImages reports whether a service has an image that it did not have in the approved
// content. Files that cannot be read count as new images. So does a service that is no longer idle,
// because its image may have been promoted without running anywhere.
func (c *contentChange) bringsNewImages() bool {
	if c.approved.tree.IsZero() {
		return true
	}
	before, errBefore := c.readImages(c.approved)
	after, errAfter := c.readImages(c.now)
	known := make(map[string]DeclaredImage, len(before))
	for _, image := range before {
		known[image.Service] = image
	}
	return errBefore != nil || errAfter != nil || slices.ContainsFunc(after, func(image DeclaredImage) bool {
		was := known[image.Service]
		return was.Reference != image.Reference || was.Idle && !image.Idle
	})
}

func (c *contentChange) readImages(content unitContent) ([]DeclaredImage, error) {
	if c.imageReader == nil {
		return nil, errors.New("the image reader (Options.Images) is not set")
	}
	return c.imageReader(NewTreeFS(c.source, content.tree), c.unit, c.folder, content.environment)
}

// addRequirement adds the verified_in field of a path's rule to a list that is sorted by
// environment. The longest time wins.
func (t *Trust) addRequirement(list []VerifiedIn, path string) []VerifiedIn {
	r := t.rule(path)
	if r == nil || r.verifiedIn == (VerifiedIn{}) {
		return list
	}
	at, found := slices.BinarySearchFunc(list, r.verifiedIn, func(a, b VerifiedIn) int { return cmp.Compare(a.Environment, b.Environment) })
	if !found {
		return slices.Insert(list, at, r.verifiedIn)
	}
	list[at].For = max(list[at].For, r.verifiedIn.For)
	return list
}

// NeedsReceipt reports whether the rule for a path has verified_in. The policy must be scoped to an environment; see In.
func (t *Trust) NeedsReceipt(path string) bool { return len(t.addRequirement(nil, path)) > 0 }

// hasVerifiedIn reports whether a rule that applies in the policy's environment has verified_in.
func (t *Trust) hasVerifiedIn() bool {
	return slices.ContainsFunc(t.rules, func(r rule) bool {
		return r.verifiedIn != VerifiedIn{} && appliesIn(r.environments, t.environment)
	})
}

// reviewPromotion sets u.VerifiedIn.
func (r *reviewer) reviewPromotion(u *UnitReview, at site, approved Unit) error {
	trust := r.trust.In(at.environment)
	if u.Unit == ClusterUnit || u.Tree.IsZero() || !trust.hasVerifiedIn() {
		return nil
	}
	change := r.history.newContentChange(r.images, at, unitContent{approved.Tree, approved.Environment}, u.Tree)
	change.paths = u.Paths
	u.VerifiedIn = change.receiptsNeeded(trust)
	return change.source.err
}
