package verified

import (
	"fmt"
	"slices"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// Unavailable returns why no replica can use a copy of a volume now, or nil if the copy is available.
func (w *Witness) Unavailable(c *cluster.Volume, members []cluster.Node) *Verdict {
	where := "volume " + c.DockerName + " is on node " + c.Node
	switch at := slices.IndexFunc(members, func(n cluster.Node) bool { return n.Name == c.Node }); {
	case at < 0:
		return &Verdict{
			Code:     DataLost,
			Problem:  where + ", which is no longer a cluster member",
			Remedies: w.lostRemedies(c),
		}
	case w.View.Removes(c.Node, members):
		return &Verdict{
			Code:     DataNodeRemoved,
			Problem:  where + ", which cluster.yaml removes",
			Remedies: w.removalRemedies(c, &members[at], members),
		}
	case w.RunsWhileDown != nil && w.RunsWhileDown(&members[at]):
		return &Verdict{
			Code:     DataNodeDown,
			Problem:  where + ", which is running but does not reach the leader",
			Remedies: manualStep("reconnect the node, as `jaco status nodes` describes"),
		}
	case members[at].State == cluster.NodeDown:
		return &Verdict{
			Code:     DataNodeDown,
			Problem:  where + ", which is down" + sinceText(members[at].Since),
			Remedies: w.downRemedies(c),
		}
	case c.State == cluster.VolumeMissing:
		return &Verdict{
			Code:     DataLost,
			Problem:  fmt.Sprintf("volume %s is missing from node %s%s", c.DockerName, c.Node, sinceText(c.Since)),
			Remedies: w.lostRemedies(c),
		}
	}
	return nil
}

// UnavailableVolumes returns a verdict for each live copy of a revision's volumes that is unavailable.
func (w *Witness) UnavailableVolumes(d *desired.Deployment, members []cluster.Node) (verdicts []Verdict) {
	for i := range d.Volumes {
		for _, live := range w.liveCopies(d.Volumes[i].EngineName(d.Name)) {
			if verdict := w.Unavailable(live, members); verdict != nil {
				verdicts = append(verdicts, *verdict)
			}
		}
	}
	return verdicts
}

// liveCopies returns the newest copy of a volume, or all copies if each replica has its own.
func (w *Witness) liveCopies(dockerName string) (copies []*cluster.Volume) {
	for k := range w.Volumes {
		if c := &w.Volumes[k]; c.DockerName == dockerName && c.PinsService() {
			copies = append(copies, c)
		}
	}
	if len(copies) < 2 || w.isMemberCopy(copies[0]) {
		return copies
	}
	return []*cluster.Volume{slices.MaxFunc(copies, cluster.CompareCopies)}
}

func sinceText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return " (since " + t.UTC().Format(time.DateTime) + " UTC)"
}

// declarationOf returns the volume of a newest revision that continues the data of a copy, or nil.
func (w *Witness) declarationOf(c *cluster.Volume) (*desired.Deployment, *desired.Volume) {
	name := cluster.DataName{Deployment: c.Deployment, Volume: c.Name}
	if v := w.View.DeclaredVolume(name); v == nil || v.EngineName(c.Deployment) != c.DockerName {
		if continued, found := w.View.nameOf(c.DockerName); found {
			name = continued
		}
	}
	return w.View.definition(name.Deployment), w.View.DeclaredVolume(name)
}

// downRemedies offers the backup of a copy whose node is down. A volume with failover needs no commit.
func (w *Witness) downRemedies(c *cluster.Volume) []Remedy {
	restore := w.restoreElsewhere(c)
	if _, v := w.declarationOf(c); restore == nil || v.Failover != nil {
		return []Remedy{}
	}
	last := &restore[len(restore)-1]
	last.Note = cluster.JoinReasons(last.Note, "switch that machine off first")
	return append(manualStep("bring the node back"), restore...)
}

// restoreElsewhere returns the remedies that restore the backup of a copy on another node, or nil.
func (w *Witness) restoreElsewhere(c *cluster.Volume) []Remedy {
	d, v := w.declarationOf(c)
	if v == nil || v.Backup == nil || v.EngineName(d.Name) != c.DockerName {
		return nil
	}
	without := *w
	without.IsMember = func(node string) bool { return node != c.Node && w.IsMember(node) }
	without.reported = true
	if advice := without.RestoreAdvice(d.Name, v.Name); advice.Restore != "" {
		return advice.Remedies
	}
	return nil
}

// removalRemedies lists the remedies for a copy whose node cluster.yaml removes.
func (w *Witness) removalRemedies(c *cluster.Volume, node *cluster.Node, members []cluster.Node) []Remedy {
	remedies := manualStep("revert the removal")
	if w.isMemberCopy(c) {
		return append(remedies, w.replaceMember(c))
	}
	d, v := w.declarationOf(c)
	target := slices.IndexFunc(members, func(n cluster.Node) bool {
		availability := w.View.Cluster.Nodes[n.Name].Availability
		return n.State == cluster.NodeReady && (availability == "" || availability == desired.NodeActive)
	})
	canMove := v != nil && !v.External && v.Driver == "" && len(v.Options) == 0 && node.State != cluster.NodeDown && c.State == cluster.VolumePresent
	if canMove && target >= 0 {
		move := Remedy{
			Purpose: "move the data first",
			Note:    "do the same for the other volumes of its services, revert the removal in that commit, and remove the node after the move",
		}
		var remove []string
		if v.Home != "" {
			remove = []string{KeyHome}
		}
		remedies = []Remedy{move.Edit(d, v.Name, []Setting{{KeyNode, members[target].Name}}, remove)}
	}
	if restore := w.restoreElsewhere(c); restore != nil {
		return append(remedies, restore...)
	}
	return append(remedies, w.giveUp(c))
}

func (w *Witness) giveUp(c *cluster.Volume) Remedy {
	return Remedy{Purpose: "start empty", Trailer: giveUpLine(c, w.View), HidesWrites: true}
}

// isMemberCopy reports whether a copy belongs to a service with a separate copy for each replica. These copies
// cannot be moved, or restored in place.
func (w *Witness) isMemberCopy(c *cluster.Volume) bool {
	d := w.View.definition(c.Deployment)
	if d == nil {
		return false
	}
	_, v := w.declarationOf(c)
	isDeclared := v != nil && v.EngineName(d.Name) == c.DockerName
	return isDeclared && slices.Contains(separateVolumes(d, d.Service(c.Service)), v.Name)
}

func (w *Witness) replaceMember(c *cluster.Volume) Remedy {
	r := w.giveUp(c)
	r.Purpose, r.Note = "start this replica empty", "only a clustered service copies the data from its other members; see "+ReplaceMemberGuide
	if w.View.Cluster.HasBackupTarget() {
		r.Note += "; `jaco status backups " + w.View.DisplayName(c.Deployment) + "` shows how to restore this copy's backups"
	}
	return r
}

// LostAdvice describes the remedies for a copy that is missing, or whose node has left the cluster.
func (w *Witness) LostAdvice(lost *cluster.Volume) string {
	return Verdict{Remedies: w.lostRemedies(lost)}.String()
}

// lostRemedies returns the remedies of LostAdvice. The remedy that keeps the newest data comes first.
func (w *Witness) lostRemedies(lost *cluster.Volume) []Remedy {
	if w.isMemberCopy(lost) {
		return []Remedy{w.replaceMember(lost)}
	}
	var restore RestoreAdvice
	if name, found := w.View.nameOf(lost.DockerName); found {
		declared, dismiss := w.View.DeclaredVolume(name), Remedy{Purpose: "remove it from this list", Trailer: giveUpLine(lost, w.View)}
		if engine := declared.EngineName(name.Deployment); engine != lost.DockerName && cluster.LiveCopy(w.Volumes, engine) != nil {
			return append(manualStep(engine+" has replaced it"), dismiss)
		}
		if live := cluster.LiveCopy(w.Volumes, lost.DockerName); live != nil && live.Node != lost.Node && live.Node == declared.Home {
			return append(manualStep("the copy on node "+live.Node+" has replaced it"), dismiss)
		}
		restore = w.RestoreAdvice(name.Deployment, name.Volume)
	}
	remedies := w.recoveries(restore, lost)
	if node := w.LaterCopy(lost.DockerName); node != "" {
		later := *lost
		later.Node = node
		remedies = slices.Insert(remedies, 0, w.homeRemedy("use the later copy", &later))
	}
	bringBack := "if the node still exists, let it join again"
	if w.IsMember(lost.Node) {
		bringBack = "if you have its files, restore the volume on that node"
	}
	remedies = append(remedies, Remedy{Purpose: bringBack})
	if len(restore.Remedies) == 0 { // with backups, the service would still wait after a Give-Up
		remedies = append(remedies, w.giveUp(lost))
	}
	return remedies
}

// recoveries returns the ways to get the data of a lost copy back: from a backup, and from a copy that
// was superseded. The way that keeps the newest data comes first.
func (w *Witness) recoveries(restore RestoreAdvice, lost *cluster.Volume) []Remedy {
	other := cluster.Survivor(w.Volumes, lost.DockerName)
	if other == nil || !w.IsMember(other.Node) {
		return restore.Remedies
	}
	back := w.homeRemedy("return to the superseded copy", other)
	back.HidesWrites = true
	if restore.Unknown {
		back.Note = "a backup may be newer than that copy"
	}
	b := restore.Backup
	leftByHome := b.DockerName == lost.DockerName && slices.Contains(restore.Remove, KeyHome)
	hasOtherWrites := b.Branch != 0 && b.Branch != other.Branch && (b.Branch == lost.Branch || leftByHome)
	if restore.Unknown || b.At.After(other.UsedAt) || hasOtherWrites {
		return append(restore.Remedies, back)
	}
	return slices.Insert(restore.Remedies, 0, back)
}

// homeRemedy returns the remedy that makes a copy the live copy.
func (w *Witness) homeRemedy(purpose string, c *cluster.Volume) Remedy {
	d, v := w.declarationOf(c)
	if v == nil {
		return Remedy{Purpose: purpose + " with " + homeAdvice(c.Node)}
	}
	var remove []string
	if v.Node != "" {
		remove = append(remove, KeyNode)
	}
	if v.Failover != nil {
		remove = append(remove, "x-jaco-failover")
	}
	return Remedy{Purpose: purpose}.Edit(d, v.Name, []Setting{{KeyHome, c.Node}}, remove)
}
