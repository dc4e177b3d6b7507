package verified

import (
	"strings"
	"testing"
	"time"

	"github.com/jaco-sh/jaco/cluster"
)

// writerProfile parses "DEPLOYMENT SERVICE IMAGE SOURCE TARGET". The source is a host path or the name of a volume.
func writerProfile(text string) profile {
	f := strings.Fields(text)
	p := profile{ServiceKey: cluster.ServiceKey{Deployment: f[0], Service: f[1]}, image: f[2]}
	storage := Storage{HostPath: f[3]}
	if !strings.HasPrefix(f[3], "/") {
		storage, p.volumes = Storage{Volume: f[0] + "_" + f[3]}, f[3:4]
	}
	p.mounts = []DataMount{{p.ServiceKey, cluster.Writer{Image: f[2], Target: f[4]}, storage}}
	return p
}

// TestEvidence follows the table in docs/reference/data-rules.md.
func TestEvidence(t *testing.T) {
	for next, want := range map[string]struct{ samePush, laterPush evidence }{
		"shop kv valkey data /kv":       {sameStorage, sameStorage},
		"store db pg files /x":          {moved, sameProgram},
		"shop db mysql files /x":        {renamed, renamed},
		"shop sql pg files /x":          {renamed, sameProgram},
		"store sql pg files /x":         {sameProgram, similar},
		"shop sql fork files /data":     {similar, similar},
		"store db fork files /data":     {similar, similar},
		"store db fork data /x":         {similar, similar},
		"store db fork files /x":        {similar, unrelated},
		"store sql fork data /x":        {similar, unrelated},
		"store cache redis files /data": {unrelated, unrelated},
		"shop search meili index /x":    {unrelated, unrelated},
	} {
		for sameChange, want := range map[bool]evidence{true: want.samePush, false: want.laterPush} {
			old := formerService{profile: writerProfile("shop db pg data /data"), sameChange: sameChange}
			if got := old.evidenceFor(new(writerProfile(next))); got != want {
				t.Errorf("%s, in the same push: %t: the evidence is %d, want %d", next, sameChange, got, want)
			}
		}
	}
}

func TestClearMatchExcludesOthers(t *testing.T) {
	matchOf := func(old, next string, removedAt int64) match {
		m := match{old: formerService{profile: writerProfile(old), removedAt: time.Unix(removedAt, 0)}, next: new(writerProfile(next))}
		m.evidence = m.old.evidenceFor(m.next)
		return m
	}
	const old, next = "shop db pg /srv/a /data", "store db pg /srv/a /data"
	for name, test := range map[string]struct {
		other match
		want  bool
	}{
		"an earlier removal":             {matchOf("blog db pg data /data", next, 1), true},
		"a later removal":                {matchOf("blog db pg data /data", next, 3), false},
		"another installation":           {matchOf(old, "blog db pg data /data", 2), true},
		"the original returns elsewhere": {matchOf(old, "shop db pg /srv/b /data", 2), false},
	} {
		if got := matchOf(old, next, 2).excludes(test.other); got != test.want {
			t.Errorf("%s: excluded = %t", name, got)
		}
	}
}
