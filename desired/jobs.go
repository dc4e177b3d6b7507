package desired

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
)

// Docker Swarm's deploy.mode values for jobs.
const (
	replicatedJob = "replicated-job"
	globalJob     = "global-job"
)

// applyJobDefaults applies two rules to a job. A job that succeeded is never restarted. All
// replicas of a job run at once, unless the compose file sets a parallelism.
func (b *builder) applyJobDefaults(s *Service, svc types.ServiceConfig) {
	if !s.Job {
		return
	}
	deploy := []string{"services", svc.Name, "deploy"}
	if !b.has(append(deploy, "update_config", "parallelism")) {
		s.Update.Parallelism = 0
	}
	if s.Rollback != nil && !b.has(append(deploy, "rollback_config", "parallelism")) {
		s.Rollback.Parallelism = 0
	}
	if s.Restart.Condition != RestartAny {
		return
	}
	s.Restart.Condition = RestartOnFailure
	for _, at := range [][]string{{"deploy", "restart_policy", "condition"}, {"restart"}} {
		if at = append([]string{"services", svc.Name}, at...); b.has(at) {
			b.notef(at, "treated as on-failure, because a job that succeeded is not restarted")
			return
		}
	}
}

// Entries of the jobs section are converted to services with a `triggers` field as soon as a file
// is read. They are then merged, extended, built and approved like any other service.

// anyJob is the path of a job in the field table.
const anyJob = "jobs.*"

func jobFields() []field {
	const triggers = anyJob + ".triggers"
	return []field{
		{path: "jobs", verdict: honoured, note: "runs one container each time the job is due or requested"},
		{path: anyJob, verdict: honoured, note: "accepts the fields of a service except `deploy`, `restart`, `scale`, " +
			"`extends`, `container_name`, `links` and hooks; `placement` and `hosts` in `jaco.yaml` select its nodes"},
		{path: triggers, verdict: honoured},
		{path: triggers + ".manual", verdict: honoured, note: "whether a signed tag can run the job; default `true` if it has a schedule"},
		{path: triggers + ".schedule", verdict: honoured, note: "a list of cron expressions, or of mappings with `cron`"},
		{path: triggers + ".schedule.[]", verdict: honoured},
		{path: triggers + ".schedule.[].cron", verdict: honoured, note: "the five fields of crontab(5)"},
		{path: triggers + ".schedule.[].timezone", verdict: honoured, note: "default UTC"},
		{path: triggers + ".schedule.[].concurrency", verdict: honoured,
			note: "if a run is due while another is in progress, `forbid` (default) skips it and `queue` starts one run afterwards"},
		{path: triggers + ".schedule.[].missed_fires", verdict: honoured,
			note: "`one` (default): a single run makes up for missed runs; `skip`: missed runs are skipped"},
	}
}

// adoptJobs moves a file's jobs into its services section.
func (m *composer) adoptJobs(tree *value, rep *report) {
	jobs, services := tree.get("jobs"), tree.get("services")
	if jobs == nil || jobs.value.shape != mapping || services != nil && services.value.shape != mapping {
		return // schema validation reports this
	}
	all, line := jobs.value.entries, jobs.line
	tree.remove("jobs")
	if services == nil {
		tree.entries = append(tree.entries, entry{"services", line, &value{shape: mapping, line: line}})
	}
	services = tree.get("services")
	for _, e := range all {
		switch {
		case e.value.shape != mapping:
			rep.addf(e.line, "jobs."+e.key, "must be a mapping")
			m.check.broken = true
			continue
		case services.value.get(e.key) != nil:
			rep.addf(e.line, "jobs."+e.key, "a service has the same name")
			m.check.broken = true
			continue
		case e.value.get("triggers") == nil: // an earlier file may define the triggers
			e.value.entries = append(e.value.entries, entry{"triggers", e.line, &value{shape: mapping, line: e.line}})
		}
		rep.jobs[e.key] = true
		services.value.entries = append(services.value.entries, e)
	}
}

// validateWithJobs validates the tree against the Compose schema. The schema expects jobs in their
// own section, so they are temporarily moved back there from the services section. validateWithJobs
// then removes each job's triggers field from the tree, and returns those fields by job name.
func validateWithJobs(tree *value, rep *report) map[string]*value {
	services := tree.get("services")
	all := services.value.entries
	isJob := func(e entry) bool { return e.value.get("triggers") != nil }
	jobs := &value{shape: mapping, line: services.line, entries: slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !isJob(e) })}
	if len(jobs.entries) == 0 {
		validate(tree, plainMapping(tree), rep)
		return nil
	}
	services.value.entries = slices.DeleteFunc(slices.Clone(all), isJob)
	for _, e := range jobs.entries {
		if t := e.value.child("triggers"); t.shape == mapping && len(t.entries) == 0 { // a placeholder, because the schema rejects empty triggers
			t.entries = []entry{{"manual", t.line, &value{line: t.line, scalar: true, text: "false"}}}
		}
	}
	tree.entries = append(tree.entries, entry{"jobs", services.line, jobs})
	validate(tree, plainMapping(tree), rep)
	tree.remove("jobs")
	tree.get("services").value.entries = all
	triggers := map[string]*value{}
	for _, e := range jobs.entries {
		triggers[e.key] = e.value.remove("triggers").value
	}
	return triggers
}

// originalField returns a field's name as written in the file. It replaces "services." with "jobs."
// for fields of a job.
func (r *report) originalField(field string) string {
	rest, found := strings.CutPrefix(field, "services.")
	for job := range r.jobs {
		if below, is := strings.CutPrefix(rest, job); found && is && (below == "" || below[0] == '.') {
			return "jobs." + rest
		}
	}
	return field
}

// maxSchedules bounds the schedules of one job.
const maxSchedules = 32

// applyTriggers turns a service into a job that runs on a schedule, on request, or both.
func (b *builder) applyTriggers(s *Service, triggers *value, over *overlayService) {
	at := "jobs." + s.Name + ".triggers"
	var schedules []*value
	if list := triggers.child("schedule"); list != nil {
		schedules = list.items
	}
	s.OnDemand = len(schedules) > 0
	if manual := triggers.child("manual"); manual != nil && !manual.isNull() {
		on, err := strconv.ParseBool(manual.text)
		if err != nil {
			b.rep.addf(manual.line, at+".manual", "%s is neither true nor false", quoted(manual.text))
			return
		}
		s.OnDemand = on
	}
	switch {
	case len(schedules) == 0 && !s.OnDemand:
		b.rep.addf(triggers.line, at, "the job would never run: add a schedule, or set manual: true to run it on demand")
		return
	case len(schedules) > maxSchedules:
		b.rep.addf(triggers.line, at+".schedule", "%d schedules, more than the limit of %d", len(schedules), maxSchedules)
		return
	}
	for i, item := range schedules {
		if schedule, ok := readSchedule(item, fmt.Sprintf("%s.schedule[%d]", at, i), b.rep); ok {
			s.Schedules = append(s.Schedules, schedule)
		}
	}
	if s.Mode == Global || s.Replicas != 1 {
		b.failOverlayf(over.at, "job %s runs one container at a time: remove placement: global or replicas", quoted(s.Name))
	}
	s.Job, s.Restart, s.Update.Order = true, Restart{Condition: RestartNone}, StopFirst
}

// readSchedule reads a cron expression such as "0 2 * * *", or its mapping form. The caller must
// have validated the mapping's keys.
func readSchedule(item *value, at string, rep *report) (Schedule, bool) {
	s, cron, zone := Schedule{Timezone: "UTC"}, item, item
	if item.shape == mapping {
		cron = item.child("cron")
		if named := item.child("timezone"); named != nil {
			s.Timezone, zone = named.text, named
		}
		s.Queue = item.child("concurrency") != nil && item.child("concurrency").text == "queue"
		s.SkipMissed = item.child("missed_fires") != nil && item.child("missed_fires").text == "skip"
	}
	s.Cron = strings.Join(strings.Fields(cron.text), " ")
	location, err := zoneOf(s.Timezone)
	if err != nil {
		rep.addf(zone.line, at+".timezone", "%s", err)
		return s, false
	}
	if s.times, err = newTimetable(s.Cron, location); err != nil {
		rep.addf(cron.line, at, "%s is not a valid schedule: %s", quoted(cron.text), err)
		return s, false
	}
	if expandCron(s.Cron) != s.Cron {
		rep.refuseIfLegacy(cron.line, at)
	}
	return s, true
}

// checkJobDependencies refuses dependencies on a job with triggers, because the job may not run for
// a long time.
func (b *builder) checkJobDependencies(d *Deployment) {
	for i := range d.Services {
		for _, on := range d.Services[i].DependsOn {
			if b.triggers[on.Service] != nil {
				b.failf([]string{"services", d.Services[i].Name, "depends_on", on.Service},
					"cannot depend on a job that has triggers; use a service with deploy.mode: replicated-job, which runs once for each version")
			}
		}
	}
}

const timeoutField = "x-jaco-timeout"

// applyTimeout reads x-jaco-timeout. A time limit shows that the service is meant to finish, so the
// service becomes a job unless its restart policy restarts it after a success.
func (b *builder) applyTimeout(s *Service, svc types.ServiceConfig) {
	limit, ok := svc.Extensions[timeoutField]
	if !ok {
		return
	}
	at, text := []string{"services", svc.Name, timeoutField}, fmt.Sprint(limit)
	var d types.Duration
	switch number, err := strconv.ParseUint(text, 10, 32); {
	case err == nil && number > 0:
		b.failf(at, "%s needs a unit: write %[1]ss for seconds or %[1]sm for minutes", text)
	case d.DecodeMapstructure(limit) != nil, time.Duration(d) < time.Second, time.Duration(d) > maxDuration:
		b.failf(at, "must be a duration with a unit, like 10m, between 1s and 366d; remove the field for no limit")
	default:
		s.Timeout = time.Duration(d)
		s.Job = s.Job || s.Restart.Condition != RestartAny
	}
}

// checkTimeouts refuses a time limit on a service that is not a job. It must run after
// markAwaitedJobs.
func (b *builder) checkTimeouts(d *Deployment) {
	for i := range d.Services {
		if s := &d.Services[i]; s.Timeout > 0 && !s.Job {
			b.failf([]string{"services", s.Name, timeoutField}, `only a service that runs to completion can have a time limit: set restart: "no", or remove the field`)
		}
	}
}
