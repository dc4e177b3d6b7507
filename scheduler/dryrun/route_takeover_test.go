package dryrun_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/signing"
)

// site is a folder's compose file, and the service that serves shop.test, if any. The zero value removes the folder.
type site struct{ compose, routed string }

// sites maps folders to their files.
type sites map[string]site

const (
	webOnVolume = "services: {web: {image: shop:1, volumes: ['data:/data']}}\nvolumes: {data: {}}"
	beganEmpty  = "services: {web: {image: shop:1, volumes: ['data:/data']}}\nvolumes: {data: {x-jaco-from: none}}"
	webAndDB    = "services: {web: {image: shop:1}, db: {image: pg:1, volumes: ['data:/data']}}\nvolumes: {data: {}}"
	webOnPath   = "services: {web: {image: shop:1, volumes: ['/srv/a:/data']}}"
	blueGreen   = "services: {web: {image: shop:1, volumes: ['data:/data']}, " +
		"next: {image: shop:2, volumes: ['new:/data']}}\nvolumes: {data: {}, new: {}}"
)

func (f *fleet) writeSites(all sites) {
	for folder, s := range all {
		f.writeAll(composeFiles{folder: s.compose})
		if s.routed != "" {
			routes := "routes: [{domain: shop.test, port: 80, service: " + s.routed + "}]\n"
			f.write("deployments/"+folder+"/jaco.yaml", routes)
		}
	}
}

// deploySites is deploy on nodes that find every routed port open.
func (f *fleet) deploySites(all sites) {
	f.t.Helper()
	f.writeSites(all)
	f.deploy(nil)
	for range 2 { // a replica may wait for another
		for _, r := range f.running() {
			report := cluster.ReplicaReport{ID: r.ID, Ports: cluster.PortState{Reported: true, Open: "80"}}
			f.apply(&cluster.ReportReplicas{Node: r.Node, Reports: []cluster.ReplicaReport{report}})
		}
		f.settleDisks()
	}
}

// wantConverged is like wantSynced, but ignores the health, because the fake replicas have no addresses for routes.
func (f *fleet) wantConverged(name string) {
	f.t.Helper()
	if d := f.statusOf(name); d.Sync != status.AxisSynced {
		f.t.Fatalf("%s is %s: %s", name, d.Sync, d.Reason)
	}
}

// wantServedFrom checks which deployment serves the domain, and that it mounts a Docker volume or a host path.
func (f *fleet) wantServedFrom(deployment, location string) {
	f.t.Helper()
	var got []string
	for name, a := range verified.RunningView(f.state.Read(), f.verifier.View()).Deployments {
		for i := 0; len(a.Desired.Routes) > 0 && i < len(a.Desired.Services); i++ {
			for _, m := range verified.DataMounts(a.Desired, &a.Desired.Services[i]) {
				got = append(got, name+" "+m.Location())
			}
		}
	}
	if want := []string{deployment + " " + location}; !slices.Equal(got, want) {
		f.t.Errorf("the domain is served from %q, want %q", got, want)
	}
}

// withRemedy returns a compose file with the edit of a remedy.
func withRemedy(compose string, r verified.Remedy) string {
	var lines []string
	for _, s := range r.Set {
		lines = append(lines, s.Key+": "+s.Value)
	}
	if r.LeaveData != "" {
		service := r.Service + ": {"
		return strings.Replace(compose, service, service+"x-jaco-leave-data: ["+r.LeaveData+"], ", 1)
	}
	return strings.Replace(compose, r.Volume+": {}", r.Volume+": {"+strings.Join(lines, ", ")+"}", 1)
}

// TestCopiedFolderTakesOverDomain copies blog to wiki, and later moves the domain. It applies each remedy.
func TestCopiedFolderTakesOverDomain(t *testing.T) {
	for name, test := range map[string]struct {
		original, copied string
		routed           string
		originalStays    bool
		data             string
		results          []string // the storage after each remedy; "" for a manual step
	}{
		"the service has the data": {
			original: webOnVolume, copied: webOnVolume, routed: "web",
			data: "jaco_blog_data", results: []string{"jaco_blog_data", "jaco_wiki_data"},
		},
		"its database has the data": {
			original: webAndDB, copied: webAndDB, routed: "web",
			data: "jaco_blog_data", results: []string{"jaco_blog_data", "jaco_wiki_data"},
		},
		"the copy has other names": {
			original: webAndDB, copied: strings.NewReplacer("web:", "app:", "db:", "pg2:").Replace(webAndDB),
			routed: "app", data: "jaco_blog_data", results: []string{"jaco_blog_data", "jaco_wiki_data"},
		},
		"the original stays": {
			original: webOnVolume, copied: webOnVolume, routed: "web", originalStays: true,
			data: "jaco_blog_data", results: []string{"", "jaco_wiki_data"},
		},
		"a host path": {
			original: webOnPath, copied: strings.Replace(webOnPath, "/srv/a", "/srv/b", 1), routed: "web",
			data: "/srv/a", results: []string{"", "/srv/b"},
		},
		"the confirmation was copied too": {
			original: beganEmpty, copied: beganEmpty, routed: "web",
			data: "jaco_blog_data", results: []string{"", "jaco_wiki_data"},
		},
	} {
		for i, result := range test.results {
			if result == "" {
				continue
			}
			t.Run(name+"/"+result, func(t *testing.T) {
				f := newWriterFleet(t, nil)
				f.deploySites(sites{"blog": {test.original, "web"}})
				f.deploySites(sites{"wiki": {compose: test.copied}})
				f.wantConverged("wiki")
				before, change := f.running(), sites{"blog": {}, "wiki": {test.copied, test.routed}}
				if test.originalStays {
					change["blog"] = site{compose: test.original}
				}
				f.writeSites(change)
				if waits := f.plan().DataWaits; len(waits) != 1 || waits[0].Deployment != "wiki" {
					t.Errorf("the plan has the waits %+v", waits)
				}
				f.deploySites(nil)
				verdict := f.wantHeld("wiki", verified.WouldStartEmpty, "shop.test")
				if changes := happened(before, f.running()); len(changes) > 0 {
					t.Errorf("replicas changed during the hold: %q", changes)
				}
				f.wantServedFrom("blog", test.data)

				f.deploySites(sites{"wiki": {withRemedy(test.copied, verdict.Remedies[i]), test.routed}})
				f.wantConverged("wiki")
				f.wantServedFrom("wiki", result)
				if _, runs := f.running()["blog/web.1"]; runs != test.originalStays {
					t.Errorf("the original runs: %t", runs)
				}
			})
		}
	}
}

// TestOtherWaysToTakeOverDomain pushes series of commits. The last commit gives the domain to wiki.
func TestOtherWaysToTakeOverDomain(t *testing.T) {
	first, copied := sites{"blog": {webOnVolume, "web"}}, sites{"wiki": {compose: webOnVolume}}
	moved := sites{"wiki": {webOnVolume, "web"}}
	const otherApp = "services: {notes: {image: notes, volumes: ['data:/data']}}\nvolumes: {data: {}}"
	for name, test := range map[string]struct {
		pushes []sites
		isHeld bool
	}{
		"after the removal":         {[]sites{first, copied, {"blog": {}}, moved}, true},
		"after the route's removal": {[]sites{first, copied, {"blog": {compose: webOnVolume}}, moved}, true},
		"together with the copy":    {[]sites{first, {"blog": {compose: webOnVolume}, "wiki": moved["wiki"]}}, true},
		"within one folder":         {[]sites{{"wiki": {blueGreen, "web"}}, {"wiki": {blueGreen, "next"}}}, true},
		"a domain that nothing had": {[]sites{{"blog": {compose: webOnVolume}}, copied, moved}, false},
		"another application": {[]sites{
			first, {"wiki": {compose: otherApp}}, {"blog": {}, "wiki": {otherApp, "notes"}},
		}, false},
		"a service without the data": {[]sites{
			{"blog": {webAndDB, "web"}},
			{
				"blog": {compose: strings.Replace(webAndDB, "web: {image: shop:1}, ", "", 1)},
				"wiki": {"services: {web: {image: shop:1}}", "web"},
			},
		}, false},
		"back to the original": {[]sites{
			moved,
			{"wiki": {compose: webOnVolume}, "blog": {beganEmpty, "web"}},
			{"blog": {}, "wiki": moved["wiki"]},
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newWriterFleet(t, nil)
			for _, push := range test.pushes {
				f.deploySites(push)
			}
			if test.isHeld {
				last := test.pushes[len(test.pushes)-1]["wiki"]
				verdict := f.wantHeld("wiki", verified.WouldStartEmpty, "x-jaco-from: none")
				f.deploySites(sites{"wiki": {withRemedy(last.compose, verdict.Remedies[1]), last.routed}})
			}
			f.wantConverged("wiki")
		})
	}
}

func TestEarlierRulesHoldNoRouteTakeover(t *testing.T) {
	f := newWriterFleet(t, nil)
	f.deploySites(sites{"wiki": {blueGreen, "web"}})
	f.deploySites(sites{"wiki": {blueGreen, "next"}})
	in := f.input()
	in.View.Deployments["wiki"].Rules = signing.RulesRelease8
	if hold := in.DataGate().Check("wiki"); hold != nil {
		t.Errorf("wiki is held: %s", hold)
	}
}
