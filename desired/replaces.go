package desired

// ReplacedProjects returns the Compose projects and Swarm stacks that `replaces` in jaco.yaml names. No replica starts
// on a node until all of them are gone from that node.
func (d *Deployment) ReplacedProjects() []string {
	if d.Replaces == "" {
		return nil
	}
	return []string{d.Replaces}
}
