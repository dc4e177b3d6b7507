package cluster

import (
	"fmt"

	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

func (w *encoder) volume(v Volume) *jacov1.Volume {
	return &jacov1.Volume{
		Node: v.Node, Engine: v.DockerName, Deployment: v.Deployment, Name: v.Name, Service: v.Service, Slot: int64(v.Slot),
		Target: w.text(v.Target), State: string(v.State), Since: w.time(v.Since), CreatedAt: w.time(v.CreatedAt), UsedAt: w.time(v.UsedAt),
		Size: v.Size, GivenUp: w.hash(v.GivenUp), Heard: v.GiveUpIndex, CreateIndex: v.CreateIndex, ModifyIndex: v.ModifyIndex, Begun: v.HasData,
		Generation: v.Generation, Source: v.Source, Step: string(v.Step), SteppedAt: w.time(v.SteppedAt), Copied: v.Copied, Problem: w.text(v.Problem),
		Fenced: v.Fenced, Restored: w.time(v.Restored),
		Origin: string(v.Origin), Parent: w.text(v.Parent), AsOf: w.time(v.AsOf), Branch: v.Branch, Written: v.Written, Path: w.text(v.Path),
		Binding:  w.binding(v.Binding),
		Backing:  w.backing(v.Backing),
		Empty:    v.Empty,
		Ancestry: w.ancestry(v.Ancestry),
	}
}

func (w *encoder) binding(b Binding) *jacov1.VolumeBinding {
	if b == (Binding{}) {
		return nil
	}
	return &jacov1.VolumeBinding{
		State: string(b.State), Since: w.time(b.Since), ReleasedAt: w.time(b.ReleasedAt), From: w.text(b.From), RestoreNone: b.RestoreNone,
		Writer: w.writer(b.Writer),
	}
}

func (r *decoder) binding(m *jacov1.VolumeBinding) Binding {
	return Binding{
		State: BindingState(m.GetState()), Since: r.time(m.GetSince()), ReleasedAt: r.time(m.GetReleasedAt()), From: m.GetFrom(), RestoreNone: m.GetRestoreNone(),
		Writer: r.writer(m.GetWriter()),
	}
}

func (w *encoder) writer(v Writer) *jacov1.DataWriter {
	if v == (Writer{}) {
		return nil
	}
	return &jacov1.DataWriter{Image: w.text(v.Image), Target: w.text(v.Target)}
}

func (*decoder) writer(m *jacov1.DataWriter) Writer {
	return Writer{Image: m.GetImage(), Target: m.GetTarget()}
}

func (w *encoder) backing(b Backing) *jacov1.VolumeBacking {
	if b == (Backing{}) {
		return nil
	}
	return &jacov1.VolumeBacking{Driver: w.text(b.Driver), Device: w.text(b.Device)}
}

func (*decoder) backing(m *jacov1.VolumeBacking) Backing {
	return Backing{Driver: m.GetDriver(), Device: m.GetDevice()}
}

func (r *decoder) volume(m *jacov1.Volume) Volume {
	return Volume{
		Node: m.GetNode(), DockerName: m.GetEngine(), Deployment: m.GetDeployment(), Name: m.GetName(), Service: m.GetService(), Slot: int(m.GetSlot()),
		Target: m.GetTarget(), State: VolumeState(m.GetState()), Since: r.time(m.GetSince()), CreatedAt: r.time(m.GetCreatedAt()), UsedAt: r.time(m.GetUsedAt()),
		Size: m.GetSize(), GivenUp: r.hash(m.GetGivenUp()), GiveUpIndex: m.GetHeard(),
		CreateIndex: m.GetCreateIndex(), ModifyIndex: m.GetModifyIndex(), HasData: m.GetBegun(), Fenced: m.GetFenced(),
		Empty: m.GetEmpty(),
		VolumeCopy: VolumeCopy{
			Generation: m.GetGeneration(), Source: m.GetSource(), Step: CopyStep(m.GetStep()),
			SteppedAt: r.time(m.GetSteppedAt()), Copied: m.GetCopied(), Problem: m.GetProblem(),
			Restored: r.time(m.GetRestored()),
		},
		Lineage: Lineage{
			Origin: Origin(m.GetOrigin()), Parent: m.GetParent(), AsOf: r.time(m.GetAsOf()), Branch: m.GetBranch(), Written: m.GetWritten(), Path: m.GetPath(),
			Ancestry: r.ancestry(m.GetAncestry()),
		},
		Binding: r.binding(m.GetBinding()),
		Backing: r.backing(m.GetBacking()),
	}
}

func (w *encoder) inventory(v Inventory) *jacov1.Inventory {
	return &jacov1.Inventory{Node: v.Node, At: w.time(v.At), ModifyIndex: v.ModifyIndex}
}

func (r *decoder) inventory(m *jacov1.Inventory) Inventory {
	return Inventory{Node: m.GetNode(), At: r.time(m.GetAt()), ModifyIndex: m.GetModifyIndex()}
}

func (c *ReportVolumes) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportVolumes{ReportVolumes: &jacov1.ReportVolumes{
		Node: c.Node, Volumes: each(c.Volumes, w.volumeReport), Complete: c.Complete, Removed: c.Removed, Paths: each(c.Paths, w.pathReport),
	}}
}

func (r *decoder) reportVolumes(m *jacov1.ReportVolumes) *ReportVolumes {
	return &ReportVolumes{
		Node: m.GetNode(), Volumes: each(m.GetVolumes(), r.volumeReport), Complete: m.GetComplete(), Removed: m.GetRemoved(), Paths: each(m.GetPaths(), r.pathReport),
	}
}

func (w *encoder) volumeReport(v VolumeReport) *jacov1.VolumeReport {
	return &jacov1.VolumeReport{
		Engine: w.text(v.DockerName), Deployment: w.text(v.Deployment), Name: w.text(v.Name), Service: w.text(v.Service), Slot: int64(v.Slot),
		Target: w.text(v.Target), Size: v.Size, Generation: v.Generation, Partial: v.Partial, Restored: w.time(v.Restored),
		Parent: w.text(v.Parent), AsOf: w.time(v.AsOf), Backing: w.backing(v.Backing), Content: string(v.Content),
	}
}

func (r *decoder) volumeReport(m *jacov1.VolumeReport) VolumeReport {
	return VolumeReport{
		DockerName: m.GetEngine(), Deployment: m.GetDeployment(), Name: m.GetName(), Service: m.GetService(), Slot: int(m.GetSlot()),
		Target: m.GetTarget(), Size: m.GetSize(), Generation: m.GetGeneration(), Partial: m.GetPartial(), Restored: r.time(m.GetRestored()),
		Parent: m.GetParent(), AsOf: r.time(m.GetAsOf()), Backing: r.backing(m.GetBacking()),
		Content: PathContent(m.GetContent()),
	}
}

func (c *ReportCopy) encode(w *encoder, m *jacov1.Entry) {
	m.Command = &jacov1.Entry_ReportCopy{ReportCopy: &jacov1.ReportCopy{
		Node: c.Node, Engine: w.text(c.DockerName), Generation: c.Generation, Step: string(c.Step), Copied: c.Copied, Size: c.Size, Problem: w.text(c.Problem),
	}}
}

func (r *decoder) reportCopy(m *jacov1.ReportCopy) *ReportCopy {
	return &ReportCopy{
		Node: m.GetNode(), DockerName: m.GetEngine(), Generation: m.GetGeneration(),
		Step: CopyStep(m.GetStep()), Copied: m.GetCopied(), Size: m.GetSize(), Problem: m.GetProblem(),
	}
}

// format rejects a log format that is newer than this version can read.
func (r *decoder) format(format uint32) uint32 {
	if format > FormatNewest {
		r.fail(fmt.Errorf("%w: format %d", ErrUnknownCommand, format))
		return 0
	}
	return format
}
