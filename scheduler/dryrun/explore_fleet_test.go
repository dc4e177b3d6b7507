package dryrun

import (
	"crypto/sha1" //nolint:gosec // only identifies contents
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing/fstest"

	"github.com/jaco-sh/jaco/cluster/claimcheck"
	"github.com/jaco-sh/jaco/cluster/verified"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/signing"
)

// app is a service with one data mount, as the user thinks of it. Its names can change.
type app struct {
	folder, service, volume string
	path                    string // where the program writes
	target                  string // where the compose file mounts the storage; "" for nowhere
	// hostPath replaces the volume. With driverOpts, the volume binds it.
	hostPath            string
	driverOpts          bool
	readOnly, hasReader bool
	copiesData          bool // the user copies the rows to each new host path
	hasWorker           bool // a second service runs the same image on the same storage
	isStopped           bool
	name                string // the volume's own Docker name
	from, restore, node string
	leave, workerLeave  string
	vendor              string // the first part of the image's name
	absent, crashes     bool
}

// usesVolume reports whether the compose file declares the app's volume.
func (a *app) usesVolume() bool {
	isMounted := a.target != "" || a.hasReader || a.hasWorker
	return (a.hostPath == "" || a.driverOpts) && isMounted
}

// The apps of a layout.
const (
	appDB = iota
	appWeb
	appAdded // starts absent, and only a revert removes it
	appCopy  // starts absent, and is then a copy of the database
	appOther // an unrelated application, which comes and goes
	appCount
)

// layout is the content of the fleet repository.
type layout [appCount]app

// edit is one change of a layout.
type edit struct {
	name  string
	apply func(*layout)
}

// toggle switches a value between two alternatives.
func toggle(value *string, a, b string) {
	if *value == a {
		*value = b
	} else {
		*value = a
	}
}

// inFolder calls change for each app in the database's folder, apart from the added app.
func (l *layout) inFolder(change func(*app)) {
	folder := l[appDB].folder
	for _, i := range []int{appDB, appWeb} {
		if l[i].folder == folder {
			change(&l[i])
		}
	}
}

var layoutEdits = []edit{
	{"rename the folder", func(l *layout) {
		renamed := map[string]string{"shop": "store", "store": "shop", "shopdb": "orders", "orders": "shopdb"}[l[appDB].folder]
		l.inFolder(func(a *app) { a.folder = renamed })
	}},
	{"remove or add the folder", func(l *layout) {
		absent := !l[appDB].absent
		l.inFolder(func(a *app) { a.absent = absent })
	}},
	{"split or merge", func(l *layout) { toggle(&l[appDB].folder, l[appWeb].folder, "shopdb") }},
	{"rename the service", func(l *layout) { toggle(&l[appDB].service, "db", "pg") }},
	{"rename the volume", func(l *layout) { toggle(&l[appDB].volume, "data", "files") }},
	{"rename the other volume", func(l *layout) { toggle(&l[appWeb].volume, "uploads", "media") }},
	{"change the path on request", func(l *layout) {
		l[appDB].leave = l[appDB].path
		l[appDB].changePath()
	}},
	{"from shop/data", func(l *layout) { toggle(&l[appDB].from, "shop/data", "") }},
	{"from none", func(l *layout) { toggle(&l[appDB].from, "none", "") }},
	{"restore", func(l *layout) { toggle(&l[appDB].restore, `"2026-12-19T03:15"`, "") }},
	{"restore none", func(l *layout) { toggle(&l[appDB].restore, "none", "") }},
	{"move", func(l *layout) { toggle(&l[appDB].node, "node-2", "node-1") }},
	{"break or fix", func(l *layout) { l[appDB].crashes = !l[appDB].crashes }},
	{"add a volume", func(l *layout) { l.add(l[appWeb].folder) }},
	{"add an application", func(l *layout) { l.add("blog") }},
}

// mountEdits change what is behind the database's path. They combine with the edits that rename and move it.
var mountEdits = slices.Concat(layoutEdits[:4], []edit{
	{"break or fix", func(l *layout) { l[appDB].crashes = !l[appDB].crashes }},
	{"change the path", func(l *layout) { l[appDB].changePath() }},
	{"change only the target", func(l *layout) { toggle(&l[appDB].target, "/wrong", l[appDB].path) }},
	{"remove or add the mount", func(l *layout) { toggle(&l[appDB].target, "", l[appDB].path) }},
	{"read-only", func(l *layout) { l[appDB].readOnly = !l[appDB].readOnly }},
	{"add or remove a reader", func(l *layout) { l[appDB].hasReader = !l[appDB].hasReader }},
	{"rename the volume", func(l *layout) { toggle(&l[appDB].volume, "data", "files") }},
	{"host path or volume", func(l *layout) { toggle(&l[appDB].hostPath, "", "/srv/a") }},
	{"another host path", func(l *layout) { toggle(&l[appDB].hostPath, "/srv/b", "/srv/a") }},
	{"copy to another host path", func(l *layout) {
		toggle(&l[appDB].hostPath, "/srv/b", "/srv/a")
		l[appDB].copiesData = true
	}},
	{"driver_opts", func(l *layout) { l[appDB].driverOpts = !l[appDB].driverOpts }},
	{"copy the folder", func(l *layout) { l.copyTo("copy") }},
	{"add staging", func(l *layout) { l.copyTo(l[appDB].folder + "--staging") }},
})

// imageEdits change the database's image, and the applications around it. They combine with the edits that rename and move it.
var imageEdits = slices.Concat(layoutEdits[:5], []edit{
	{"another image", func(l *layout) { toggle(&l[appDB].vendor, "", "fork/") }},
	{"an image with another path", func(l *layout) {
		toggle(&l[appDB].vendor, "", "bitnami/")
		l[appDB].changePath()
	}},
	{"change only the target", func(l *layout) { toggle(&l[appDB].target, "/wrong", l[appDB].path) }},
	{"another host path", func(l *layout) { toggle(&l[appDB].hostPath, "/srv/b", "/srv/a") }},
	{"remove or add the other application", func(l *layout) { l[appOther].absent = !l[appOther].absent }},
	{"add an application", func(l *layout) { l.add("blog") }},
	{"add a search engine", func(l *layout) {
		if l[appAdded].absent {
			l[appAdded] = app{folder: l[appOther].folder, service: "search", volume: "index", path: "/index", target: "/index"}
		}
	}},
})

// destinationEdits lead the database to storage that may be empty, although the files suggest that it has the rows.
var destinationEdits = []edit{
	layoutEdits[0],
	layoutEdits[3],
	{"set or remove name", func(l *layout) { toggle(&l[appDB].name, "shop-data", "") }},
	{"mistype name", func(l *layout) { toggle(&l[appDB].name, "shop-dta", "shop-data") }},
	{"add or remove a worker", func(l *layout) { l[appDB].hasWorker = !l[appDB].hasWorker }},
	{"remove or add the mount", func(l *layout) { toggle(&l[appDB].target, "", l[appDB].path) }},
	{"stop or start", func(l *layout) { l[appDB].isStopped = !l[appDB].isStopped }},
	{"copy to a host path", func(l *layout) {
		l[appDB].hostPath = "/srv/a"
		l[appDB].copiesData = true
	}},
	{"mistype the destination", func(l *layout) {
		l[appDB].hostPath = "/srv/b"
		l[appDB].copiesData = false
	}},
	{"driver_opts", func(l *layout) { l[appDB].driverOpts = !l[appDB].driverOpts }},
}

// changePath lets the program write to another path, and moves the mount there.
func (a *app) changePath() {
	toggle(&a.path, "/data", "/srv")
	a.target = a.path
}

// copyTo adds a deployment with a copy of the database's definition.
func (l *layout) copyTo(deployment string) {
	if l[appCopy].absent && !l[appDB].absent {
		l[appCopy] = l[appDB]
		l[appCopy].folder = deployment
		l[appCopy].crashes = false
		l[appCopy].copiesData = false
	}
}

// add adds a service that looks like the database.
func (l *layout) add(folder string) {
	if l[appAdded].absent {
		l[appAdded] = app{folder: folder, service: "cache", volume: "cache", path: "/data", target: "/data"}
	}
}

// follow applies a remedy.
func (l *layout) follow(deployment string, r verified.Remedy) {
	for i := range l {
		a := &l[i]
		if a.absent || a.folder != deployment {
			continue
		}
		if r.LeaveData != "" && a.service == r.Service {
			a.leave = r.LeaveData
		}
		if r.LeaveData != "" && r.Service == "worker" {
			a.workerLeave = r.LeaveData
		}
		if r.Replaces != "" && r.Replaces == a.hostPath || a.volume == r.Volume && slices.Contains(r.Remove, "driver_opts") {
			a.hostPath, a.volume = "", r.Volume
			continue
		}
		if a.volume != r.Volume {
			continue
		}
		fields := map[string]*string{verified.KeyFrom: &a.from, verified.KeyRestore: &a.restore, "name": &a.name}
		for _, key := range r.Remove {
			*fields[key] = ""
		}
		for _, s := range r.Set {
			*fields[s.Key] = s.Value
		}
	}
}

// files returns the compose file of each folder.
func (l *layout) files() map[string]string {
	services, volumes := map[string]string{}, map[string]string{}
	for i, a := range l {
		if a.absent {
			continue
		}
		var settings []string
		for _, s := range []verified.Setting{
			{Key: "name", Value: a.name}, {Key: verified.KeyFrom, Value: a.from},
			{Key: verified.KeyRestore, Value: a.restore}, {Key: verified.KeyNode, Value: a.node},
		} {
			if s.Value != "" {
				settings = append(settings, s.Key+": "+s.Value)
			}
		}
		source, mount := a.hostPath, ""
		if a.usesVolume() {
			source = a.volume
			if a.hostPath != "" {
				settings = append(settings, "driver_opts: {type: none, o: bind, device: "+a.hostPath+"}")
			}
			volumes[a.folder] += fmt.Sprintf("  %s: {%s}\n", a.volume, strings.Join(settings, ", "))
		}
		if a.target != "" {
			mount = source + ":" + a.target + map[bool]string{true: ":ro"}[a.readOnly]
		}
		common := fmt.Sprintf("image: '%sapp%d:%t'", a.vendor, programOf(i), a.crashes)
		if a.isStopped {
			common += ", deploy: {replicas: 0}"
		}
		const service = "  %s: {%s, environment: {APP: '%d', WRITES: %s}, volumes: [%s], x-jaco-leave-data: [%s]}\n"
		services[a.folder] += fmt.Sprintf(service, a.service, common, i, a.path, mount, a.leave)
		if a.hasWorker {
			const worker = "  worker: {%s, volumes: ['%s:%s'], x-jaco-leave-data: [%s]}\n"
			services[a.folder] += fmt.Sprintf(worker, common, source, a.path, a.workerLeave)
		}
		if a.hasReader {
			services[a.folder] += fmt.Sprintf("  reader: {image: reader, volumes: ['%s:/in:ro']}\n", source)
		}
	}
	for folder := range services {
		services[folder] = "services:\n" + services[folder]
		if volumes[folder] != "" {
			services[folder] += "volumes:\n" + volumes[folder]
		}
	}
	return services
}

// programOf returns the app whose image an app runs.
func programOf(index int) int {
	if index == appCopy {
		return appDB
	}
	return index
}

// appOf returns the app that a spec runs, or -1 for a reader, and whether it crashes.
func appOf(s *desired.Service) (index int, crashes bool) {
	index, err := strconv.Atoi(s.Container.Environment["APP"])
	if err != nil {
		return -1, false
	}
	return index, strings.HasSuffix(s.Container.Image, ":true")
}

// compiler caches compiled files. The value is nil for an invalid file.
type compiler map[[2]string]*desired.Deployment

// compile returns the deployments of a layout, or nil if a node would refuse one of them.
func (c compiler) compile(l *layout) map[string]*desired.Deployment {
	all, declared := map[string]*desired.Deployment{}, map[string]bool{}
	for folder, text := range l.files() {
		d, known := c[[2]string{folder, text}]
		if !known {
			d, _ = desired.CompileWith(fstest.MapFS{"compose.yaml": {Data: []byte(text)}}, folder, "deployments/"+folder, desired.Options{Ungated: true})
			c[[2]string{folder, text}] = d
		}
		if d == nil {
			return nil
		}
		for _, v := range d.Volumes {
			base := desired.BaseVolume(v.EngineName(folder))
			if declared[base] {
				return nil
			}
			declared[base] = true
		}
		all[folder] = d
	}
	return all
}

func (l *layout) units() map[string]signing.Unit {
	units := map[string]signing.Unit{}
	for folder, text := range l.files() {
		units[folder] = signing.Unit{Tree: sha1.Sum([]byte(text))} //nolint:gosec // only identifies contents
	}
	return units
}

// accept returns the view after a commit, as cluster/verifier computes it.
func (c compiler) accept(w *simulation, old *verified.View, from, to *layout) *verified.View {
	before, after, was, is := from.units(), to.units(), c.compile(from), c.compile(to)
	view := *old
	view.Claim++
	view.ClaimIndex, view.Commit, view.Deployments = w.state.Index(), signing.Hash{byte(view.Claim)}, map[string]*verified.Accepted{}
	for name, d := range is {
		a := old.Deployments[name]
		if before[name].Tree != after[name].Tree {
			a = &verified.Accepted{Name: name, Revision: view.Commit, Claim: view.Claim, ClaimIndex: view.ClaimIndex, Desired: d, RequestedAt: w.now}
			a.Rules = view.Rules
			if previous := old.Deployments[name]; previous != nil {
				a.Previous = new(*previous)
				a.Previous.Leaving, a.Previous.Removed = false, false
			}
		}
		view.Deployments[name], view.CurrentHolders = a, verified.NextHolders(view.CurrentHolders, d)
	}
	runs := func(name string) bool {
		return verified.RunsOnData(name, w.state.Services(), w.state.Volumes(), w.state.HostPaths())
	}
	view.LeftVolumes = claimcheck.Renaming{
		Runs:   runs,
		Before: before, After: after, Commit: view.Commit, Environments: view.Environments,
		Old: func(name string) *desired.Deployment { return was[name] }, New: func(name string) *desired.Deployment { return is[name] },
	}.Left(old.LeftVolumes)
	for _, l := range view.LeftVolumes {
		a := old.Deployments[l.From]
		if a != nil && view.Deployments[l.From] == nil && runs(l.From) {
			removed := *a
			removed.Leaving, removed.Removed = true, true
			view.Deployments[l.From] = &removed
		}
	}
	for name, a := range view.Deployments {
		view.Deployments[name] = withTakeOvers(a, &view)
	}
	in := w.input(&view)
	return view.WithoutReplaced(in.DataGate)
}

// withTakeOvers returns a copy of a revision whose predecessors may not run again if another deployment has their volume.
func withTakeOvers(a *verified.Accepted, view *verified.View) *verified.Accepted {
	copied := *a
	if a.Previous == nil {
		return &copied
	}
	copied.Previous = withTakeOvers(a.Previous, view)
	copied.Previous.NoReturn = ""
	for _, v := range a.Previous.Desired.Volumes {
		if holder := view.LostTo(a.Name, v.EngineName(a.Name)); holder != "" {
			copied.Previous.NoReturn = holder + " has taken over a volume"
		}
	}
	return &copied
}
