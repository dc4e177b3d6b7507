package desired

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
)

// NodeCopy identifies one node's copy of data of which each replica has its own.
type NodeCopy struct {
	Of   string // the name of the volume, or a HostPathName
	Node string
}

// maxCopyNode limits the part of a copy's name that spells the node.
const maxCopyNode = 28

// copySuffix returns the end of the names under which a node's copies are backed up. Existing backups are found by
// these names, so the naming must never change.
func copySuffix(node string) string {
	if len(node) > maxCopyNode {
		node = fmt.Sprintf("%.19s-%.4x", node, sha256.Sum256([]byte(node)))
	}
	return ".on-" + node
}

// IsCopyOn reports whether a name of backups has the form of a copy on the given node.
func IsCopyOn(name, node string) bool { return strings.HasSuffix(name, copySuffix(node)) }

// DeclaredName returns the name that the compose file has for the data of v.
func (v *Volume) DeclaredName() string {
	if v.Copy != nil {
		return v.Copy.Of
	}
	return v.Name
}

// onNode returns the backup of one node's copy of a volume or host path of the given deployment.
func (v Volume) onNode(deployment, node string) Volume {
	if v.HostPath == nil {
		v.Engine = v.EngineName(deployment)
	}
	v.Copy = &NodeCopy{Of: v.Name, Node: node}
	v.Name += copySuffix(node)
	return v
}

// hasCopyPerNode reports whether the replicas of a service have separate data in a volume or host path.
func (v *Volume) hasCopyPerNode(d *Deployment) bool {
	switch {
	case v.Unnamed != nil:
		return d.Service(v.Unnamed.Service).hasSeveralReplicas()
	case v.HostPath != nil:
		return d.spansNodes(d.Service(v.HostPath.Service))
	}
	return slices.ContainsFunc(d.Services, func(s Service) bool {
		if s.Mode == Global {
			return slices.ContainsFunc(s.Container.Mounts, v.IsMountedBy)
		}
		return s.Replicas > 1 && !v.Shared && v.IsWrittenBy(&s)
	})
}

// CopySettings lists volumes and host paths with x-jaco-backup of which each replica has its own copy.
type CopySettings []Volume

// takeFrom moves those settings from a deployment's volumes and services to c.
func (c *CopySettings) takeFrom(d *Deployment) {
	for _, v := range d.BackedUp() {
		if v.hasCopyPerNode(d) {
			*c = append(*c, *v)
			v.Backup = nil
		}
	}
	for i := range d.Services {
		s := &d.Services[i]
		s.PathBackups = slices.DeleteFunc(s.PathBackups, func(v Volume) bool { return v.Backup == nil })
	}
}

func (c *CopySettings) has(name string) bool {
	return slices.ContainsFunc(*c, func(v Volume) bool { return v.Name == name })
}

// MayHaveCopyPerNode reports whether each replica of a service may have its own copy of a volume or host path.
func (s *Service) MayHaveCopyPerNode() bool {
	mayHoldData := func(m Mount) bool { return m.Volume != "" || m.Kind == BindMount && !m.ReadOnly }
	return s.hasSeveralReplicas() && slices.ContainsFunc(s.Container.Mounts, mayHoldData)
}

// addCopies adds a backup for each node that has a copy of v.
func (b backupDefaults) addCopies(v *Volume) {
	nodes := b.VolumeNodes[v.EngineName(b.d.Name)]
	for i := range b.d.Services {
		if s := &b.d.Services[i]; v.HostPath != nil && v.IsWrittenBy(s) {
			nodes = slices.Concat(nodes, b.ServiceNodes[s.Name])
		}
	}
	for _, node := range nodes {
		if backup := v.onNode(b.d.Name, node); b.d.Volume(backup.Name) == nil {
			b.d.FoundBackups = append(b.d.FoundBackups, backup)
		}
	}
}
