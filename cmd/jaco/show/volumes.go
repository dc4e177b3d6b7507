package show

import (
	"fmt"
	"io"
	"strings"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cmd/jaco/terminal"
)

// renderVolumes prints the volumes and host paths that the cluster has recorded.
func renderVolumes(out io.Writer, st *status.Status, wide bool) error {
	if err := renderVolumeTable(out, st, wide); err != nil || len(st.HostPaths) == 0 {
		return err
	}
	fmt.Fprintln(out)
	t := terminal.NewTable(out, "HOST PATH", "NODE", "STATE", "WRITERS", "USED BY", "REASON")
	t.MayOmit(wide, "USED BY", "WRITERS", terminal.ReasonColumn)
	for _, h := range st.HostPaths {
		state := terminal.Cell{Text: string(h.State), Colour: terminal.Green}
		switch h.State {
		case status.HostPathMissing:
			state = terminal.Cell{Text: string(h.State), Colour: terminal.Red}
		case status.HostPathUnused:
			state = terminal.Cell{Text: string(h.State), Colour: terminal.Grey}
		case status.HostPathLive, status.HostPathShared:
		}
		t.Add(
			terminal.TextCell(h.Path),
			terminal.TextCell(h.Node),
			state,
			terminal.TextCell(st.Cluster.DisplayList(h.Writers)),
			terminal.TextCell(st.Cluster.DisplayList(h.UsedBy)),
			t.Reason(h.Path+" on "+h.Node, h.Reason),
		)
	}
	return t.Flush()
}

func renderVolumeTable(out io.Writer, st *status.Status, wide bool) error {
	if len(st.Volumes) == 0 {
		_, err := fmt.Fprintln(out, "No volumes.")
		return err
	}
	t := terminal.NewTable(out, "VOLUME", "NODE", "OWNER", "STATE", "SINCE", "SIZE", "USED BY", "LAST USED", "REASON")
	t.MayOmit(wide, "SIZE", "USED BY", "OWNER", "LAST USED", "SINCE", terminal.ReasonColumn)
	for i := range st.Volumes {
		v := &st.Volumes[i]
		used := terminal.TimeText(v.UsedAt)
		if len(v.UsedBy) > 0 {
			used = "now"
		}
		t.Add(
			terminal.TextCell(v.Engine),
			terminal.TextCell(v.Node),
			terminal.TextCell(st.Cluster.DisplayName(volumeOwner(v))),
			volumeCell(v),
			terminal.TextCell(terminal.TimeText(&v.Since)),
			terminal.TextCell(volumeSizeText(v.Size)),
			terminal.TextCell(st.Cluster.DisplayList(v.UsedBy)),
			terminal.TextCell(used),
			t.Reason(v.Engine+" on "+v.Node, v.Reason),
		)
	}
	return t.Flush()
}

// volumeOwner returns "DEPLOYMENT/NAME" for a named volume, "DEPLOYMENT/SERVICE.SLOT:PATH" for an
// anonymous volume, and "" for a volume that JACO did not create.
func volumeOwner(v *status.Volume) string {
	switch {
	case v.Deployment == "":
		return ""
	case v.Path != "":
		return fmt.Sprintf("%s/%s.%d:%s", v.Deployment, v.Service, v.Slot, v.Path)
	}
	return v.Deployment + "/" + v.Name
}

func volumeCell(v *status.Volume) terminal.Cell {
	state := v.ShownState()
	switch {
	case v.CopiedFrom != "":
		done := ""
		if v.Copied != nil && v.Size != nil && *v.Size > 0 {
			done = fmt.Sprintf(" %d%%", min(100, *v.Copied*100 / *v.Size))
		}
		return terminal.Cell{Text: state + done, Colour: terminal.Yellow}
	case v.State == cluster.VolumeCopying || v.State == cluster.VolumeSuperseded:
		return terminal.Cell{Text: state, Colour: terminal.Grey}
	case v.GivenUp != "":
		return terminal.Cell{Text: "given up by " + terminal.ShortID(v.GivenUp), Colour: terminal.Yellow}
	case v.State == cluster.VolumeMissing || v.NodeLeft && !v.Orphan:
		return terminal.Cell{Text: state, Colour: terminal.Red}
	case v.Orphan:
		return terminal.Cell{Text: state + ", orphan", Colour: terminal.Yellow}
	case v.State == cluster.VolumePlanned:
		return terminal.Cell{Text: state, Colour: terminal.Yellow}
	}
	return terminal.Cell{Text: state, Colour: terminal.Green}
}

// volumeSizeText formats a volume's recorded size, or returns "" if it has not been measured.
func volumeSizeText(bytes *int64) string {
	if bytes == nil {
		return ""
	}
	return display.VolumeSize(*bytes)
}

// renderNotes prints the services' notes, which are informational and do not indicate a failure. If
// service is set, it prints only that service's note.
func renderNotes(out io.Writer, deployments []status.Deployment, service string) {
	prefix := "\n"
	for i := range deployments {
		for _, s := range deployments[i].Services {
			note := s.CanaryNote
			if s.Note != "" {
				note = s.Note + " (docs/data/volumes.md)"
			}
			if s.LastFailure != nil {
				note = cluster.JoinLines(cluster.QuietNote(*s.LastFailure), note)
			}
			if note == "" || service != "" && s.Name != service {
				continue
			}
			fmt.Fprint(out, prefix)
			newProblemWriter(out, false).text("Note     ", strings.Repeat(" ", labelWidth), deployments[i].DisplayName()+"/"+s.Name+": "+note)
			prefix = ""
		}
	}
}
