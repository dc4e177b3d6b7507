package desired

import (
	"slices"
	"time"
)

// VolumeFailover configures the automatic restore of a volume's newest backup on another node after
// its own node is lost (x-jaco-failover).
type VolumeFailover struct {
	// MaxAge is the maximum age of the backup to restore, measured at the time the node was lost.
	MaxAge time.Duration
	// After is how long the node must be unreachable before the failover starts. 0 selects the
	// shortest safe time.
	After time.Duration `json:",omitempty"`
}

const (
	// FenceAfter is how long a node waits, after losing contact with the cluster, before it stops
	// the containers that write to volumes with failover. It is not configurable, because all nodes
	// must agree on it.
	FenceAfter = time.Minute
	// fenceSlack is the safety margin in addition to FenceAfter and the containers' stop grace
	// period. It covers a slow engine, late timers and clock drift.
	fenceSlack = 30 * time.Second
	// defaultMaxAge is long enough for daily backups.
	defaultMaxAge = 25 * time.Hour
	maxMaxAge     = 366 * 24 * time.Hour
	maxAfter      = 24 * time.Hour
	// failoverRestore is the x-jaco-failover value that enables failover with the default settings.
	failoverRestore = "restore"
)

// FencedAfter returns how long an unreachable node may keep writing to the volume, counted from the
// last contact. By then, the node has stopped all of the deployment's containers that write to the
// volume.
func (d *Deployment) FencedAfter(volume string) time.Duration {
	var grace time.Duration
	for i := range d.Services {
		if c := &d.Services[i].Container; slices.ContainsFunc(c.Mounts, func(m Mount) bool { return m.Volume == volume }) {
			grace = max(grace, c.StopGrace)
		}
	}
	return FenceAfter + grace + fenceSlack
}

func failoverFields() []field {
	const failover = "volumes.*.x-jaco-failover"
	return []field{
		{path: failover, verdict: honoured,
			note: "`restore` or a mapping: restores the newest backup on another node if the volume's node is lost; see [Failover](../data/failover.md)"},
		{path: failover + ".max_age", verdict: honoured, note: "the maximum age of that backup; default 25h"},
		{path: failover + ".after", verdict: honoured, note: "how long the node must be unreachable; default: the shortest safe time"},
	}
}

// volumeFailover reads x-jaco-failover.
func (b *builder) volumeFailover(v *Volume) {
	e := b.extension(v.Name, "x-jaco-failover")
	if e == nil || e.value.isNull() {
		return
	}
	at, rep := "volumes."+v.Name+".x-jaco-failover", b.rep
	f := &VolumeFailover{MaxAge: defaultMaxAge}
	v.Failover = f // set even if invalid, so that checkFailover does not report it as missing
	switch {
	case e.value.shape == mapping:
		ok := rep.fields(e.value, at, map[string]func(entry, string){
			"max_age": func(e entry, name string) { f.MaxAge = readPositiveDuration(e.value, name, maxMaxAge, rep) },
			"after":   func(e entry, name string) { f.After = readPositiveDuration(e.value, name, maxAfter, rep) },
		})
		if !ok {
			return
		}
	case e.value.shape != scalar || e.value.text != failoverRestore:
		rep.addf(e.line, at, "must be %s, or a mapping with max_age and after, such as {max_age: 2h}", failoverRestore)
		return
	}
	switch {
	case v.External:
		rep.addf(e.line, at, "cannot be combined with external, because JACO never creates an external volume; remove one of the two")
	case v.Driver != "" || len(v.Options) > 0:
		rep.addf(e.line, at, "needs a volume on the node's own disk, but this volume has a driver or driver_opts, so its data may be stored elsewhere; "+
			"remove the line")
	case v.Home != "":
		rep.addf(e.line, at, "cannot be combined with x-jaco-home, which pins the volume to one node; remove one of the two")
	case v.NoBackup:
		rep.addf(e.line, at, "restores a backup, but this volume has `x-jaco-backup: none`; remove one of the two")
	case v.Backup == nil: // a failover needs backups in every environment
		v.Backup = newVolumeBackup()
	}
}

// readPositiveDuration reads a duration in the range (0, most].
func readPositiveDuration(v *value, name string, most time.Duration, rep *report) time.Duration {
	d, err := time.ParseDuration(v.text)
	if v.shape != scalar || err != nil || d <= 0 || d > most {
		rep.addf(v.line, name, "must be a duration such as 2h, at most %s", most)
		return 0
	}
	return d
}

// checkFailover refuses x-jaco-failover in two cases:
//   - A service that uses the volume has other data that would stay on the lost node.
//   - The failover could start before the lost node has stopped the volume's services.
func (b *builder) checkFailover(d *Deployment, v *Volume) {
	if v.Failover == nil {
		return
	}
	place := []string{"volumes", v.Name, "x-jaco-failover"}
	if least := d.FencedAfter(v.Name); v.Failover.After != 0 && v.Failover.After < least {
		b.failf(append(place, "after"), "is %s, but containers on a disconnected node may keep writing for %s (%s, "+
			"plus their stop_grace_period, plus a margin of %s); increase the value, or remove the line",
			v.Failover.After, least, FenceAfter, fenceSlack)
	}
	for _, s := range d.Services {
		mounts := s.Container.Mounts
		if !slices.ContainsFunc(mounts, func(m Mount) bool { return m.Volume == v.Name }) {
			continue
		}
		for _, m := range mounts {
			if m.Kind == BindMount && !m.ReadOnly {
				b.failf(place, "service %s writes to the host path %s, which would stay behind; "+
					"mount a volume with `x-jaco-from: %[2]s` instead, or mount the path read-only if its data need not move",
					quoted(s.Name), m.Source)
			}
			if other := d.Volume(m.Volume); m.Volume != "" && other != nil && other.Failover == nil {
				b.failf(place, "service %s also uses the volume %s, which would stay behind; add x-jaco-failover to that volume too", quoted(s.Name), quoted(m.Volume))
			}
		}
	}
}
