package desired

import (
	"strings"
	"testing"
	"time"
)

func TestBackupOnDemandFields(t *testing.T) {
	backup := func(fields string) string { return "x-jaco-backup: {schedule: '1 2 * * *', " + fields + "}" }
	plain := mustCompileVolume(t, "shop", backup(""))
	if !plain.Volumes[0].Backup.BeforeUpdate {
		t.Error("before_update is off by default")
	}
	for fields, hours := range map[string]time.Duration{"": 14 * 24, "keep_on_demand: 30d": 30 * 24, "keep_on_demand: 12h": 12} {
		d := mustCompileVolume(t, "shop", backup("before_update: true, "+fields))
		if b := d.Volumes[0].Backup; !b.BeforeUpdate || b.OnDemandRetention() != hours*time.Hour {
			t.Errorf("%q: %+v", fields, b)
		}
		if d.Services[0].SpecHash != plain.Services[0].SpecHash {
			t.Errorf("%q changes the spec hash", fields)
		}
	}
	for _, value := range []string{"0d", "-1d", "5m", "3651d", "65535d", "d", "1.5d", "14", "[1d]"} {
		if _, err := compileVolume("shop", backup("keep_on_demand: "+value)); err == nil || !strings.Contains(err.Error(), "such as 30d") {
			t.Errorf("keep_on_demand: %s: %v", value, err)
		}
	}
}
