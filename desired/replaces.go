package desired

import "slices"

// ReplacedProjects returns the Compose projects and Swarm stacks that `replaces` in jaco.yaml names. No replica starts
// on a node until all of them are gone from that node.
func (d *Deployment) ReplacedProjects() []string {
	if d.Replaces == "" {
		return nil
	}
	return append([]string{d.Replaces}, d.AlsoReplaces...)
}

// readReplaces sets d.Replaces and d.AlsoReplaces.
func (b *builder) readReplaces(d *Deployment) {
	if b.overlay.replaces == nil {
		return
	}
	rep := b.overlayReport(b.overlay, b.overlay.replaces)
	if b.legacy {
		rep.addf(b.overlay.replaces.line, "replaces", "%s", needsUpgrade)
		return
	}
	for _, v := range listOf(b.overlay.replaces).items {
		switch {
		case len(v.text) > maxEngineName || !objectName.MatchString(v.text):
			rep.addf(v.line, "replaces", "%s is not the name of a Compose project or a Swarm stack", quoted(v.text))
		case d.Replaces == "":
			d.Replaces = v.text
		case !slices.Contains(d.ReplacedProjects(), v.text):
			d.AlsoReplaces = append(d.AlsoReplaces, v.text)
		}
	}
}
