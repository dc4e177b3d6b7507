package main

import (
	"fmt"
	"io"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/display"
	"github.com/jaco-sh/jaco/cluster/status"
)

// renderVolumes prints the volumes and host paths that the cluster has recorded.
func renderVolumes(out io.Writer, st *status.Status, _ bool) error {
	if err := renderVolumeTable(out, st); err != nil || len(st.HostPaths) == 0 {
		return err
	}
	fmt.Fprintln(out)
	t := newTable(out, "HOST PATH", "NODE", "STATE", "WRITERS", "USED BY", "REASON")
	for _, h := range st.HostPaths {
		state := cell{string(h.State), green}
		switch h.State {
		case status.HostPathMissing:
			state = cell{string(h.State), red}
		case status.HostPathUnused:
			state = cell{string(h.State), grey}
		case status.HostPathLive, status.HostPathShared:
		}
		t.add(textCell(h.Path), textCell(h.Node), state, textCell(st.Cluster.DisplayList(h.Writers)),
			textCell(st.Cluster.DisplayList(h.UsedBy)), t.reason(h.Path+" on "+h.Node, h.Reason))
	}
	return t.flush()
}

func renderVolumeTable(out io.Writer, st *status.Status) error {
	if len(st.Volumes) == 0 {
		_, err := fmt.Fprintln(out, "No volumes.")
		return err
	}
	t := newTable(out, "VOLUME", "NODE", "OWNER", "STATE", "SINCE", "SIZE", "USED BY", "LAST USED", "REASON")
	for i := range st.Volumes {
		v := &st.Volumes[i]
		used := timeText(v.UsedAt)
		if len(v.UsedBy) > 0 {
			used = "now"
		}
		t.add(textCell(v.Engine), textCell(v.Node), textCell(st.Cluster.DisplayName(volumeOwner(v))),
			volumeCell(v), textCell(timeText(&v.Since)), textCell(volumeSizeText(v.Size)),
			textCell(st.Cluster.DisplayList(v.UsedBy)), textCell(used), t.reason(v.Engine+" on "+v.Node, v.Reason))
	}
	return t.flush()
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

func volumeCell(v *status.Volume) cell {
	state := v.ShownState()
	switch {
	case v.CopiedFrom != "":
		done := ""
		if v.Copied != nil && v.Size != nil && *v.Size > 0 {
			done = fmt.Sprintf(" %d%%", min(100, *v.Copied*100 / *v.Size))
		}
		return cell{state + done, yellow}
	case v.State == cluster.VolumeCopying || v.State == cluster.VolumeSuperseded:
		return cell{state, grey}
	case v.GivenUp != "":
		return cell{"given up by " + shortID(v.GivenUp), yellow}
	case v.State == cluster.VolumeMissing || v.NodeLeft && !v.Orphan:
		return cell{state, red}
	case v.Orphan:
		return cell{state + ", orphan", yellow}
	case v.State == cluster.VolumePlanned:
		return cell{state, yellow}
	}
	return cell{state, green}
}

// timeText formats a time in UTC. It returns "" for a nil or zero time.
func timeText(at *time.Time) string {
	if at == nil || at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.DateTime)
}

// sizeText formats a size in bytes. It returns "" for nil.
func sizeText(bytes *int64) string {
	if bytes == nil {
		return ""
	}
	return display.Size(*bytes)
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
			if s.Note == "" || service != "" && s.Name != service {
				continue
			}
			fmt.Fprintf(out, "%sNote     %s/%s: %s (docs/data/volumes.md)\n", prefix, deployments[i].DisplayName(), s.Name, s.Note)
			prefix = ""
		}
	}
}
