package scheduler

import (
	"cmp"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/liveness"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// reportVolumes makes the nodes report the VOLUME paths for an update of every replica to a spec.
func (m *rollbackSim) reportVolumes(specHash, before, after string) {
	beat := &liveness.PrefetchStatus{Claim: m.view.Claim, Here: []string{"db:v2"}, Volumes: map[string]liveness.ImageVolumes{}}
	for id := range m.replicas {
		beat.Volumes[id] = liveness.ImageVolumes{SpecHash: specHash, Old: strings.Fields(before), New: strings.Fields(after)}
	}
	m.images = map[string]*liveness.PrefetchStatus{"n1": beat, "n2": beat, "n3": beat}
}

func leavesDataAt(target string) func(*desired.Service) {
	return func(s *desired.Service) { s.LeaveData = []string{target} }
}

func TestImageThatMovesItsVolume(t *testing.T) {
	for name, test := range map[string]struct {
		before, after string // the VOLUME paths; the data is mounted at /lib/data
		secondTarget  string
		stops         bool
	}{
		"moved":                  {before: "/lib/data", after: "/new", stops: true},
		"one of several moved":   {before: "/lib/data /logs", after: "/logs /new", stops: true},
		"mounted inside":         {before: "/lib", after: "/new", stops: true},
		"moved to a child":       {before: "/lib/data", after: "/lib/data/db", stops: true},
		"moved to the parent":    {before: "/lib/data", after: "/lib"},
		"unchanged":              {before: "/lib/data", after: "/lib/data"},
		"added":                  {before: "/lib/data", after: "/lib/data /new"},
		"first added":            {after: "/new"},
		"dropped":                {before: "/lib/data /logs", after: "/logs"},
		"unmounted volume moved": {before: "/logs", after: "/new"},
		"mounted at both paths":  {before: "/lib/data", after: "/config /new", secondTarget: "/new"},
	} {
		for kind, mount := range map[string]desired.Mount{
			"volume":    {Kind: desired.VolumeMount, Volume: "data", Target: "/lib/data"},
			"host path": {Kind: desired.BindMount, Source: "/srv/db", Target: "/lib/data"}, // updated start-first
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				addMount := func(s *desired.Service) { s.Container.Mounts = append(s.Container.Mounts, mount) }
				m, _ := newPathShop(t, svc("db", "v1", 1, addMount))
				next := svc("db", "v2", 1, addMount)
				if mount.Target = test.secondTarget; mount.Target != "" {
					addMount(&next)
				}
				m.commit("", next)
				m.reportVolumes("another spec", "", "")
				m.rounds(10)
				m.wantStatus("is checking where the image keeps its data")
				m.reportVolumes("v2-db", test.before, test.after)
				m.run()
				if !test.stops {
					m.wantRunning("v2-db:1")
					return
				}
				m.wantRunning("v1-db:1")
				m.wantStarts("v1-db", 1)
				m.wantStarts("v2-db", 0)
				m.wantStatus("no longer declares a VOLUME for " + kind)
			})
		}
	}
}

// shipMovedImage pushes a spec whose image has moved its VOLUME from /data to /new.
func (m *rollbackSim) shipMovedImage(db desired.Service) {
	m.commit("", db)
	m.reportVolumes(db.SpecHash, "/data", "/new")
	m.run()
}

func TestMovedVolumeNeedsANewConfirmation(t *testing.T) {
	confirmed := func(version string) desired.Service {
		return svc("db", version, 2, volume("data"), leavesDataAt("/data"))
	}
	m, _ := newPathShop(t, confirmed("v1"))
	m.shipMovedImage(confirmed("v2"))
	m.wantRunning("v1-db:2")
	m.wantStatus("the entry /data was used before, so first push the earlier version without it")
	m.ship(svc("db", "v1", 2, volume("data")))
	m.shipMovedImage(confirmed("v2"))
	m.wantRunning("v2-db:2")
}

func TestRestartDoesNotUseImageWithMovedVolume(t *testing.T) {
	for _, action := range []desired.FailureAction{desired.Rollback, desired.Pause, desired.Continue} {
		m, _ := newPathShop(t, dbService("v1"))
		m.shipMovedImage(dbService("v2", func(s *desired.Service) {
			s.Update.FailureAction = action
			s.Update.MaxFailureRatio = 1
		}))
		m.report(m.await("v1-db", cluster.Healthy), cluster.Failed, "killed", 137)
		m.run()
		m.wantRunning("v1-db:1")
		m.wantStarts("v2-db", 0)
		m.wantStatus("x-jaco-leave-data: [/data]")
		m.shipMovedImage(dbService("v2", leavesDataAt("/data")))
		m.wantRunning("v2-db:1")
	}
}

func TestRollbackSkipsImageCheck(t *testing.T) {
	m, first := newPathShop(t, pathDB("v1"))
	m.ship(pathDB("v2"))
	m.markOld() // otherwise db would stay on its new image
	m.reportVolumes("v1-db", "/srv/db", "/new")
	m.requestRollback("alice", first, 1)
	m.wantRunning("v1-db:1")
}

func TestEarlierRulesSkipImageCheck(t *testing.T) {
	m, _ := newPathShop(t, dbService("v1"))
	m.commit("", dbService("v2"))
	m.view.Deployments["shop"].Rules = signing.RulesRelease6
	m.reportVolumes("v2-db", "/data", "/new")
	m.run()
	m.wantRunning("v2-db:1")
}

func TestVolumeMoveWaitsForImageCheck(t *testing.T) {
	base, d := newDataSim(t, "n1", "n2")
	m := &rollbackSim{sim: base, t: t}
	m.moveData(t, d, "n1", dbService("v1"))
	m.accept("shop", dbService("v2"))
	m.options("shop", desired.Volume{Name: "data", Node: "n2"})
	for _, step := range []struct{ inspected, want string }{{"another spec", "db@n1"}, {"v2-db", "db@n2"}} {
		m.reportVolumes(step.inspected, "/data", "/data")
		if err := m.settleData(d); err != nil {
			t.Fatal(err)
		}
		m.wantPlacement(t, step.want)
	}
}

func TestChangeOfDataDirectory(t *testing.T) {
	for name, test := range map[string]struct {
		oldImage, newImage string // the PGDATA of the images; the data is mounted at /data
		was, is            string // the PGDATA of the compose files
		isConfirmed        bool
		rules              signing.Rules
		stops              bool
	}{
		"set to a subdirectory":      {oldImage: "/data", newImage: "/data", is: "/data/pg", stops: true},
		"set outside of the volume":  {oldImage: "/data", newImage: "/data", is: "/tmp/pg", stops: true},
		"removed":                    {oldImage: "/data", newImage: "/data", was: "/data/pg", stops: true},
		"changed by the image":       {oldImage: "/data", newImage: "/data/18/docker", stops: true},
		"set to the default":         {oldImage: "/data", newImage: "/data", is: "/data/"},
		"kept despite the new image": {oldImage: "/data", newImage: "/data/18/docker", is: "/data"},
		"was outside of the volume":  {was: "/tmp/pg", is: "/data"},
		"confirmed":                  {was: "/data", is: "/data/pg", isConfirmed: true},
		"under earlier rules":        {was: "/data", is: "/data/pg", rules: signing.RulesRelease7},
	} {
		t.Run(name, func(t *testing.T) {
			withDirectory := func(directory string) func(*desired.Service) {
				return func(s *desired.Service) { s.Container.Environment = map[string]string{"PGDATA": directory} }
			}
			m, _ := newPathShop(t, dbService("v1", withDirectory(test.was)))
			next := dbService("v2", withDirectory(test.is))
			if test.oldImage == test.newImage {
				next.Container.Image = "db:v1"
			}
			if test.isConfirmed {
				leavesDataAt("/data")(&next)
			}
			m.commit("", next)
			m.view.Deployments["shop"].Rules = cmp.Or(test.rules, m.view.Rules)
			m.reportVolumes("v2-db", "/data", "/data")
			for id, report := range m.images["n1"].Volumes {
				report.OldData = test.oldImage
				report.NewData = test.newImage
				m.images["n1"].Volumes[id] = report
			}
			m.run()
			if !test.stops {
				m.wantRunning("v2-db:1")
				return
			}
			m.wantRunning("v1-db:1")
			m.wantStarts("v2-db", 0)
			m.wantStatus("set `PGDATA: " + cmp.Or(test.was, test.oldImage) + "`")
		})
	}
}
