package agent

import (
	"slices"
	"strconv"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// inventory is what the cluster does not know yet of this node's volumes; nil when
// the state says it all, or cannot hold it.
//
// It tells of the volumes that JACO made, for this cluster or an earlier one, of
// those that an accepted file names, and of the unnamed ones of its containers. What
// else is on the engine is nobody's business. Nor is an empty one of an earlier cluster: a
// start that failed left it, and it must not pass for data.
func (d *differ) inventory() *cluster.ReportVolumes {
	if d.format < cluster.FormatVolumes || d.view == nil {
		return nil
	}
	told := d.relevant()
	report := &cluster.ReportVolumes{Node: d.node, Complete: !d.told}
	for _, name := range sortedKeys(d.recorded) {
		if _, there := d.volumes[name]; there {
			continue
		}
		if d.pruned(name) {
			report.Removed = append(report.Removed, name)
		} else if r := d.recorded[name]; r.State == cluster.VolumeHeld || r.IsCopy() && !r.Follows() {
			report.Complete = true
		}
	}
	for _, name := range sortedKeys(told) {
		v := told[name]
		r := d.recorded[name]
		news := r == nil || !r.IsCopy() && (r.State != cluster.VolumeHeld || v.Size != 0 && sizeDiffers(r.Size, v.Size))
		if news || report.Complete {
			report.Volumes = append(report.Volumes, v)
		}
	}
	if len(report.Volumes)+len(report.Removed) == 0 && !report.Complete {
		return nil
	}
	if len(report.Volumes) > cluster.MaxVolumeReports { // those that are recorded are not told of again
		report.Volumes, report.Complete = report.Volumes[:cluster.MaxVolumeReports], false
	}
	return report
}

// relevant are the volumes of the engine that the cluster is to know of.
func (d *differ) relevant() map[string]cluster.VolumeReport {
	told := map[string]cluster.VolumeReport{}
	named := namedVolumes(d.view)
	for name, v := range d.volumes {
		r := d.recorded[name]
		if awaitsRestore(v, r) {
			continue
		}
		if v.Mark.Partial && d.format < cluster.FormatCopies {
			continue // nobody could be told that it is not whole
		}
		ours := v.Labels[LabelDeployment] != ""
		leftover := ours && v.Empty && v.Labels[LabelCluster] != d.cluster
		if r == nil && (leftover || !ours && !named[name]) {
			continue
		}
		slot, _ := strconv.Atoi(v.Labels[LabelSlot]) // 0 says nothing
		report := cluster.VolumeReport{
			Engine: name, Deployment: v.Labels[LabelDeployment], Name: v.Labels[LabelVolume],
			Service: v.Labels[LabelService], Slot: max(slot, 0), Target: v.Labels[LabelTarget], Size: d.sizes[name],
		}
		if r == nil && d.format >= cluster.FormatCopies {
			report.Generation, report.Partial = v.Mark.Generation, v.Mark.Partial
		}
		told[name] = report
	}
	// Builds before had the engine name what no file names: its containers tell, also
	// those that are gone meanwhile.
	for slot, unnamed := range d.unnamed {
		for target, name := range unnamed {
			if _, there := d.volumes[name]; !there {
				continue
			}
			if v, known := told[name]; !known || v.Deployment == "" {
				told[name] = cluster.VolumeReport{
					Engine: name, Deployment: slot.deployment, Service: slot.service, Slot: slot.number, Target: target, Size: d.sizes[name],
				}
			}
		}
	}
	return told
}

// awaitsRestore reports whether a volume must be left out of the inventory because it is not known
// to hold a complete restore. The start that restores it reports it.
func awaitsRestore(v Volume, record *cluster.Volume) bool {
	if record == nil || !unused(record) {
		return record == nil && v.Mark.Restoring
	}
	planned := record.Origin == cluster.OriginBackup || !record.Restored.IsZero() || v.Labels[LabelRestored] != ""
	return planned || v.Mark.discardable()
}

// namedVolumes are the engine's names of all volumes that accepted files name.
func namedVolumes(v *cluster.View) map[string]bool {
	named := map[string]bool{}
	for _, first := range v.Deployments {
		for a := first; a != nil; a = a.Previous {
			if a.Desired == nil {
				continue
			}
			for _, volume := range a.Desired.Volumes {
				named[a.Desired.EngineVolume(volume.Name)] = true
			}
		}
	}
	return named
}

// unnamed maps the paths of a container at which volumes are that the engine named to
// those names.
func (c *Container) unnamed() map[string]string {
	out := map[string]string{}
	for _, m := range c.Mounts {
		if isEngineName(m.Volume) {
			out[m.Target] = m.Volume
		}
	}
	return out
}

// isEngineName reports whether the engine itself gave a volume its name: 64
// hexadecimal digits.
func isEngineName(name string) bool {
	return len(name) == 64 && !slices.ContainsFunc([]byte(name), func(c byte) bool {
		return (c < '0' || c > '9') && (c < 'a' || c > 'f')
	})
}

// unnamedTargets are the paths of a container at which a volume is that no file names:
// those of the file itself, and those that the image declares and nothing covers.
func unnamedTargets(s *desired.Service, img Image) []string {
	var targets []string
	covered := map[string]bool{}
	for _, m := range s.Container.Mounts {
		covered[m.Target] = true
		if m.Kind == desired.VolumeMount && m.Volume == "" {
			targets = append(targets, m.Target)
		}
	}
	for _, secret := range s.Container.Secrets {
		covered[secret.Target] = true
	}
	for _, target := range img.Volumes {
		if !covered[target] {
			targets = append(targets, target)
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets)
}
