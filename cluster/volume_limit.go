package cluster

import "fmt"

// Limits on the volume records of one node. The leader enforces them before it appends a report.
const (
	maxNodeVolumes     = 2 * MaxVolumeReports // leaves room for the records of missing volumes
	maxNodeVolumeBytes = 16 << 20             // total size of names and paths
)

// CheckVolumeRoom returns an error that wraps ErrInvalid if a report adds volume records beyond
// the limits for one node. A report that adds no record always passes.
func (s *Snapshot) CheckVolumeRoom(c *ReportVolumes) error {
	if err := s.checkPathRoom(c); err != nil {
		return err
	}
	count, size := 0, 0
	for i := range c.Volumes {
		if r := &c.Volumes[i]; volumes().get(s.tables, VolumeKey(c.Node, r.DockerName)) == nil {
			count++
			size += len(r.DockerName) + len(r.Deployment) + len(r.Name) + len(r.Service) + len(r.Target)
		}
	}
	if count == 0 {
		return nil
	}
	volumes().walk(s.tables, func(v *Volume) bool {
		count++
		size += len(v.DockerName) + len(v.Deployment) + len(v.Name) + len(v.Service) + len(v.Target)
		return true
	}, indexed("node", c.Node))
	if count > maxNodeVolumes || size > maxNodeVolumeBytes {
		return fmt.Errorf("%w: node %s would have %d volume records with %d bytes of names; the limits are %d and %d: discard unused volumes (jaco status volumes)",
			ErrInvalid, c.Node, count, size, maxNodeVolumes, maxNodeVolumeBytes)
	}
	return nil
}
