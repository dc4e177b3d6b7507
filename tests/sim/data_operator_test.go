package sim

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster"
	"github.com/jaco-sh/jaco/cluster/status"
)

// minuteFormat is the format of a time in x-jaco-restore.
const minuteFormat = "2006-01-02T15:04"

// folders are the names that the deployment has in turn.
var folders = []string{"shop", "store", "market"}

// composeFile is the deployment under test: a database with one volume, and a web service.
type composeFile struct {
	folder string
	web    string // the image
	db     string // the database's image, if it is not db:1
	routed bool   // the database has an HTTP route
	keep   int    // how many backups retention keeps
	// wikiNode, if set, stops the wiki and names its next node.
	wikiNode string
	wikiTag  string // appended to the tag of the wiki's image
	// The values of the volume's x-jaco-* fields; empty if absent. Failover is enabled unless home
	// is set.
	from, restore, node, home, ignoreBackups string

	// With an environment, the settings above are in its override file, and production runs only the
	// shared file. sharedFrom is x-jaco-from in that file.
	environment, sharedFrom string
	prune                   bool
}

// name returns the name of the deployment that clients write to.
func (c composeFile) name() string {
	if c.environment == "" {
		return c.folder
	}
	return c.folder + "--" + c.environment
}

// fields returns the volume's fields that the operator edits.
func (c composeFile) fields() (text string) {
	for _, field := range [][2]string{{"from", c.from}, {"restore", c.restore}, {"node", c.node}, {"home", c.home}, {"ignore-backups", c.ignoreBackups}} {
		if field[1] != "" {
			text += fmt.Sprintf(", x-jaco-%s: %s", field[0], field[1])
		}
	}
	if c.prune {
		text += ", x-jaco-prune: true"
	}
	if c.home == "" {
		text += ", x-jaco-failover: restore"
	}
	return text
}

func (c composeFile) String() string { return c.name() + ", " + c.web + c.fields() }

// files returns the working tree with the compose file.
func (d *dataRun) files(c composeFile) map[string]string {
	files := d.git.baseFiles()
	if d.wiki != nil {
		files["deployments/wiki/compose.yaml"] = wikiFile(c)
	}
	db := `
  db:
    image: ` + cmp.Or(c.db, "db:1") + `
    stop_grace_period: 1s
    healthcheck: {test: [CMD, "true"], interval: 2s}
    volumes: ["data:/data"]
`
	web := fmt.Sprintf(`
  web:
    image: %s
    stop_grace_period: 1s
    healthcheck: {test: [CMD, "true"], interval: 2s}
`, c.web)
	volumes := fmt.Sprintf("volumes:\n  data: {x-jaco-backup: {schedule: \"* * * * *\", keep: {last: %d}}%s}\n", c.keep, c.fields())
	folder := "deployments/" + c.folder + "/"
	routes := ""
	if c.routed {
		routes = strings.Replace(webRoute, "service: web", "service: db", 1)
	}
	if c.environment == "" {
		files[folder+"compose.yaml"] = "services:" + web + db + volumes
		if c.routed {
			files[folder+"jaco.yaml"] = routes
		}
		return files
	}
	shared := ""
	if c.sharedFrom != "" {
		shared = "x-jaco-from: " + c.sharedFrom
	}
	files[folder+"compose.yaml"] = "services:" + db + "volumes:\n  data: {" + shared + "}\n"
	files[folder+"env/prod/.gitkeep"] = ""
	files[folder+"env/"+c.environment+"/jaco.yaml"] = "files: [compose.yaml, override.yaml]\n" + routes
	files[folder+"env/"+c.environment+"/override.yaml"] = "services:" + web + volumes
	return files
}

// file returns the compose file at the head of the branch.
func (d *dataRun) file() composeFile { return d.commits[len(d.commits)-1] }

// edit returns the compose file for the next commit, which also fixes a broken web service and
// may drop x-jaco-node.
func (d *dataRun) edit() composeFile {
	c := d.file()
	if d.dice.IntN(2) == 0 {
		c.node = ""
	}
	c.prune = false
	return d.withWorkingWeb(c)
}

func (d *dataRun) withWorkingWeb(c composeFile) composeFile {
	c.db = ""
	c.routed = false
	if strings.HasSuffix(c.web, "-sick") {
		c.web = fmt.Sprintf("web:%d", len(d.commits))
	}
	return c
}

// status returns the status of the leader, or of another reachable node while there is no leader.
func (d *dataRun) status() *status.Status {
	st := d.console.node.Load().Status()
	if st == nil { // jacod is starting
		return &status.Status{}
	}
	for _, m := range d.machines {
		if m != d.console && m != d.lost && m.name == st.Cluster.Leader {
			if own := m.node.Load().Status(); own != nil {
				d.console, st = m, own
			}
		}
	}
	return st
}

// deployment returns the status of the deployment, or a zero status.
func (d *dataRun) deployment(st *status.Status) status.Deployment {
	for _, deployment := range st.Deployments {
		if len(d.commits) > 0 && deployment.Name == d.file().name() {
			return deployment
		}
	}
	return status.Deployment{}
}

// settled reports whether the last commit has had its effect or was rolled back, and clients are served.
func (d *dataRun) settled() bool {
	if !d.serving {
		return false
	}
	st := d.status()
	state, c := d.deployment(st), d.file()
	return st.Sync.Accepted == d.git.head && len(st.Sync.Pending) == 0 && state.Health == status.HealthHealthy &&
		(state.Sync == status.AxisHeld || state.Sync == status.AxisSynced && (c.node == "" || c.node == d.live.place.node))
}

// await lets time pass until the condition holds, and reports whether it does.
func (d *dataRun) await(timeout time.Duration, condition func() bool) bool {
	for end := time.Now().Add(timeout); !condition(); d.pass(time.Second) {
		if d.failed() != "" || time.Now().After(end) {
			return false
		}
	}
	return true
}

// awaitCommit waits for the effect of the last commit, which may never come.
func (d *dataRun) awaitCommit() { d.await(time.Until(d.pushed.Add(effectTimeout)), d.settled) }

// ask runs `jaco status plan` as soon as the cluster has a leader.
func (d *dataRun) ask(c composeFile) planOutput {
	if d.lost == d.machines[0] { // it has the repository, so nothing can be pushed without it
		d.returnNode()
	}
	var plan planOutput
	var err error
	if !d.await(time.Minute, func() bool {
		if s := d.status(); s.Cluster.Leader != d.console.name || !s.Cluster.Quorum {
			return false
		}
		plan, err = d.console.plan(d.files(c))
		return err == nil
	}) {
		d.fail("status plan failed: %v", err)
	}
	return plan
}

// submit asks for the plan and pushes the commit, unless the plan says that it would be refused.
func (d *dataRun) submit(c composeFile, message string) bool {
	plan := d.ask(c)
	if d.grantPrivileges(plan) {
		plan = d.ask(c)
	}
	if len(plan.Refused) > 0 {
		d.say("operator: plan refuses %q (%s): %s", message, c, plan.Refused[0].Message)
		d.count(eventRefused)
		return false
	}
	if d.failed() != "" {
		return false
	}
	d.say("git: %q (%s); plan lists %v, hides %v and warns %q", message, c, plan.Volumes, plan.HiddenWrites, plan.Warnings)
	d.expect(c, plan)
	d.commits, d.pushed, d.rollbackCopy = append(d.commits, c), time.Now(), place{}
	d.pushFiles(d.files(c), message)
	d.approve()
	return true
}

// pushFiles pushes a commit, and waits until the cluster has accepted it.
func (d *dataRun) pushFiles(files map[string]string, message string) {
	d.git.commit(files, message, time.Now())
	d.fetch()
	if !d.await(2*time.Minute, func() bool { return d.status().Sync.Accepted == d.git.head }) {
		d.fail("the commit is not accepted: %+v", d.status().Sync)
	}
}

func (d *dataRun) fetch() {
	if err := d.console.refresh(); err != nil {
		d.say("operator: the leader will find the push by polling: %v", err)
	}
}

func (h hiddenWrites) String() string {
	switch {
	case h == hiddenWrites{}:
		return "nothing"
	case h.Since.IsZero():
		return "all of " + place{h.Node, h.Engine}.String()
	}
	return place{h.Node, h.Engine}.String() + " since " + clockTime(h.Since)
}

// withRestore returns the file with a new x-jaco-restore: latest, or the time of a listed backup.
func (d *dataRun) withRestore(c composeFile) composeFile {
	c.restore, c.home = "latest", ""
	for _, b := range d.status().Backups {
		if b.Deployment != cluster.StateBackup && len(b.Kept) > 0 && d.dice.IntN(5) < 3 {
			c.restore = b.Kept[d.dice.IntN(len(b.Kept))].UTC().Format(minuteFormat)
		}
	}
	if d.lost != nil && c.node == d.lost.name {
		c.node = ""
	}
	return c
}

func (d *dataRun) restore() {
	converged, live := d.lost == nil && d.settled() && d.deployment(d.status()).Sync == status.AxisSynced, d.live.place
	if d.submit(d.withRestore(d.edit()), "Restore") && converged {
		d.rollbackCopy = live
	}
}

func (d *dataRun) abandonRestore() {
	c := d.edit()
	if c.restore == "" || c.restore == "none" {
		d.restore()
		return
	}
	c.restore = "none"
	d.submit(c, "Return to the data from before the restore")
}

func (d *dataRun) revert() {
	if n := len(d.commits); n > 1 && d.submit(d.commits[n-2], "Revert") {
		d.count(eventRevert)
	}
}

// breakWeb pushes a commit that fails, half of the time with a restore in it. Usually the next
// commit fixes only the web service.
func (d *dataRun) breakWeb() {
	c, event := d.edit(), eventRollback
	if d.dice.IntN(2) == 0 {
		c = d.withRestore(c)
	}
	if c.restore != d.file().restore {
		event = eventRollbackWithRestore
	}
	// A slow web service fails only after a restore in the same commit has finished.
	c.web = fmt.Sprintf("web:%d%s-sick", len(d.commits), []string{"", "-slow", "-slow"}[d.dice.IntN(3)])
	if !d.submit(c, "Break web") {
		return
	}
	if d.await(effectTimeout, func() bool { return d.deployment(d.status()).Sync == status.AxisHeld }) {
		d.count(event)
	}
	if d.dice.IntN(3) > 0 {
		d.pause()
		d.submit(d.edit(), "Fix web")
	}
}

// fromAdvice matches the line that JACO suggests for keeping the data after a rename.
var fromAdvice = regexp.MustCompile(`x-jaco-from: (\w+/[\w.]*\w)`)

// rename renames the deployment's folder and adds the line that plan suggests. Sometimes the
// operator overlooks the warning, and adds the line when status asks for it.
func (d *dataRun) rename() {
	if d.file().environment != "" {
		d.renameEnvironment()
		return
	}
	c := d.edit()
	c.folder = folders[(slices.Index(folders, c.folder)+1+d.dice.IntN(len(folders)-1))%len(folders)]
	if c.from == c.folder+"/data" {
		c.from = ""
	}
	var advice string
	if d.dice.IntN(4) == 0 {
		if !d.submit(c, "Rename") {
			return
		}
		d.pause()
		advice = d.reasons()
	} else {
		plan := d.ask(c)
		advice = fmt.Sprint(plan.Refused, plan.Warnings)
	}
	if line := fromAdvice.FindStringSubmatch(advice); line != nil {
		c.from = line[1]
	}
	if c == d.file() || d.submit(c, "Rename and keep the data") {
		d.count(eventRename)
	}
}

// moveVolume sets x-jaco-node. It prefers the nodes whose loss does not keep the operator from pushing.
func (d *dataRun) moveVolume() {
	c := d.edit()
	others := slices.DeleteFunc(slices.Concat(d.machines, d.machines[1:]), func(m *machine) bool { return m.name == d.live.place.node })
	c.node, c.home = others[d.dice.IntN(len(others))].name, ""
	d.submit(c, "Move")
}

// chooseHome selects another node's copy of the live volume with x-jaco-home, or removes that line.
func (d *dataRun) chooseHome() {
	c := d.edit()
	var nodes []string
	for _, v := range d.status().Volumes {
		// Status lists a volume for a while after the operator has removed it.
		if v.Engine == d.live.place.volume && v.Node != d.live.place.node && d.held[place{v.Node, v.Engine}] != 0 {
			nodes = append(nodes, v.Node)
		}
	}
	switch {
	case len(nodes) > 0 && (c.home == "" || d.dice.IntN(2) == 0):
		c.node, c.home = "", nodes[d.dice.IntN(len(nodes))]
		d.submit(c, "Use the copy on another node")
	case c.home != "":
		c.home = ""
		d.submit(c, "Enable failover again")
	default:
		d.moveVolume()
	}
}

// giveUp signs a Give-Up for a copy that is not live, and then cleans up.
func (d *dataRun) giveUp() {
	unused := slices.DeleteFunc(d.status().Volumes, func(v status.Volume) bool {
		return v.GivenUp != "" || len(v.UsedBy) > 0 || !v.Orphan && v.State != cluster.VolumeSuperseded
	})
	if len(unused) > 0 && d.settled() {
		v := unused[d.dice.IntN(len(unused))]
		at := place{v.Node, v.Engine}
		if d.submit(d.file(), "Discard an old copy\n\nGive-Up: "+d.giveUpValue(at)) {
			for _, id := range d.writes.missing(d.held[at], d.live.holds) {
				d.writes[id].discarded = true
			}
			d.count(eventGiveUp)
			d.pass(adviceInterval)
		}
	}
	d.cleanUp()
}

// cleanUp runs every `docker volume rm` that status prints.
func (d *dataRun) cleanUp() {
	status := d.status()
	d.checkAdvice(status)
	for at := range removalAdvice(status) {
		m := d.machine(at.node)
		if m == nil {
			continue
		}
		e := m.engine
		e.mu.Lock()
		if _, exists := e.volumes[at.volume]; exists && !e.dark && len(e.usersLocked(at.volume)) == 0 {
			e.removeVolumeLocked(at.volume)
			delete(d.promised.kept, at)
			d.say("operator: docker volume rm %s", at)
			d.count(eventVolumeRemoved)
		}
		e.mu.Unlock()
	}
}

// reasons returns everything that status says about the deployment.
func (d *dataRun) reasons() string {
	state := d.deployment(d.status())
	texts := []string{state.Reason}
	for _, s := range state.Services {
		texts = append(texts, s.Reason)
		for _, r := range s.Replicas {
			texts = append(texts, r.Reason)
		}
	}
	return strings.Join(slices.Compact(slices.DeleteFunc(texts, func(text string) bool { return text == "" })), "; ")
}
