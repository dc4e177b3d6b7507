package verified

import (
	"fmt"
	"maps"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/desired"
)

// IgnoresDeclaration reports whether an existing Docker volume keeps its files elsewhere than its declaration says. Docker
// never changes the driver or the options of a volume. A declaration with only a `name` accepts any volume.
func IgnoresDeclaration(actual cluster.Backing, v *desired.Volume) bool {
	hasOnlyName := v.Engine != "" && v.From == "" && v.Driver == "" && len(v.Options) == 0
	return !hasOnlyName && !v.External && actual.Contradicts(cluster.NewBacking(v.Driver, v.Options))
}

// BackingAdvice returns the remedies for a volume whose declaration Docker ignores.
func BackingAdvice(volume *desired.Volume) []Remedy {
	rename := "give volume " + volume.Name + " another name in the compose file"
	if volume.HasOwnName() {
		rename = "change the `name` of volume " + volume.Name
	}
	return []Remedy{
		{Purpose: "to keep the data where it is, declare the earlier driver and driver_opts"},
		{Purpose: "to use the new settings, " + rename + ", and copy its data first if the location differs"},
	}
}

// backingObjection returns a verdict if revision a declares a driver or options that its existing volume v will not get.
// The revision that runs and the volume's data may be nil. A mismatch that already runs only causes a warning in status.
func backingObjection(a *Accepted, running *desired.Deployment, v *desired.Volume, own *boundVolume) *Verdict {
	if own == nil || v.External || a.MayIgnoreBacking() {
		return nil
	}
	var old *desired.Volume
	if running != nil {
		old = (&Accepted{Desired: running}).VolumeOf(own.DockerName)
	}
	actual, differs := own.Backing, IgnoresDeclaration(own.Backing, v)
	if old != nil && !old.External {
		declared := cluster.NewBacking(old.Driver, old.Options)
		isCorrection := actual.Contradicts(declared) && actual == cluster.NewBacking(v.Driver, v.Options)
		differs = (old.Driver != v.Driver || !maps.Equal(old.Options, v.Options)) && !isCorrection
		if actual.Driver == "" {
			actual = declared
		}
	}
	if !differs {
		return nil
	}
	return &Verdict{
		Code:     WouldUseOldData,
		Problem:  fmt.Sprintf("volume %s would keep its files in %s, because Docker cannot change the driver or driver_opts of %s", v.Name, actual, own.describe()),
		Remedies: BackingAdvice(v),
	}
}
