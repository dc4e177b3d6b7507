package desired

import (
	"io/fs"
	"strings"
)

// ServiceImage is the image of one service.
type ServiceImage struct {
	Service   string
	Reference string // such as "shop/web:1.4@sha256:…"
	// Idle is set for a job with triggers, and for a service that is scaled to 0.
	Idle bool
}

// ServiceImages returns the image of each service of a deployment, sorted by service. The
// parameters have the same meaning as for Compile and Options.Environment.
//
// It reads the files as Options.Legacy does. The result decides whether a receipt matches, so all versions of JACO must agree on it.
// ServiceImages therefore only merges and interpolates the files, and does not validate any field.
// It fails only if it cannot find the services.
//
// The files may be unapproved, and every file that is read is copied into the raft log.
// ServiceImages therefore reads only the files that define the services.
func ServiceImages(fsys fs.FS, name, prefix, environment string) ([]ServiceImage, error) {
	c := newCompilation(fsys, name, prefix).in(environment)
	c.legacy = true
	return c.readImages()
}

// ServiceImagesBudgeted is like ServiceImages, but without Options.Legacy. It fails if it exceeds the budget of
// Options.Strict, and succeeds for every deployment that compiles within that budget.
func ServiceImagesBudgeted(fsys fs.FS, name, prefix, environment string) ([]ServiceImage, error) {
	c := newCompilation(fsys, name, prefix).in(environment)
	c.budget.enforced = true
	images, err := c.readImages()
	if c.budget.exceeded() {
		return nil, c.budget.problem(prefix)
	}
	return images, err
}

func (c *compilation) readImages() ([]ServiceImage, error) {
	c.skipValidation = true
	over, _, tree, err := c.read()
	if err != nil {
		return nil, err
	}
	var images []ServiceImage
	for _, e := range sortedEntries(tree.child("services")) {
		image := ServiceImage{Service: e.key, Idle: isIdle(e.value, over.service(e.key))}
		if reference := e.value.child("image"); reference != nil {
			image.Reference = reference.text
		}
		images = append(images, image)
	}
	return images, nil
}

// isIdle reports whether a service has no permanent replicas. It follows applyPlacement.
func isIdle(service *value, over *overlayService) bool {
	if service.child("triggers") != nil {
		return true
	}
	if over.placement != nil && over.placement.text == string(Global) {
		return false
	}
	deploy := service.child("deploy")
	if mode := deploy.child("mode"); over.placement == nil && mode != nil && strings.HasPrefix(mode.text, string(Global)) {
		return false
	}
	for _, replicas := range []*value{over.replicas, deploy.child("replicas"), service.child("scale")} {
		if replicas != nil {
			return replicas.text == "0"
		}
	}
	return false
}
