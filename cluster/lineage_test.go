package cluster

import (
	"testing"
	"time"
)

func TestLiveCopy(t *testing.T) {
	now := time.Unix(1e9, 0)
	used := Volume{Node: "used", Engine: "data", State: VolumeHeld, Begun: true, UsedAt: now, VolumeCopy: VolumeCopy{Generation: 2}}
	other := func(node string, change func(*Volume)) Volume {
		v := used
		v.Node = node
		change(&v)
		return v
	}
	found := func(generation uint64) func(*Volume) {
		return func(v *Volume) { v.Generation, v.UsedAt, v.Origin = generation, now.Add(time.Hour), OriginFound }
	}
	for name, tt := range map[string]struct {
		all  []Volume
		want string
	}{
		"an older generation dated later": {[]Volume{other("old", func(v *Volume) { v.Generation, v.UsedAt = 0, now.Add(time.Hour) }), used}, "used"},
		"a superseded copy":               {[]Volume{used, other("old", func(v *Volume) { v.Generation, v.State = 3, VolumeSuperseded })}, "used"},
		"a reported newer generation":     {[]Volume{used, other("new", found(99))}, "used"},
		"only reported copies":            {[]Volume{other("old", found(1)), other("new", found(2))}, "new"},
		"the live copy is missing":        {[]Volume{other("gone", func(v *Volume) { v.State = VolumeMissing }), other("new", found(99))}, ""},
	} {
		got := ""
		if live := LiveCopy(tt.all, "data"); live != nil {
			got = live.Node
		}
		if got != tt.want {
			t.Errorf("%s: the live copy is on %q, want %q", name, got, tt.want)
		}
	}
}
