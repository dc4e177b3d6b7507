package desired

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
)

// Templates stay unexpanded in Service.Container, so all replicas have the same spec hash. They are
// expanded only in the host name and in the values of variables, which no privilege depends on.

// Task identifies the replica that templates are expanded for. Swarm calls a replica a task.
type Task struct {
	Deployment string
	ID         string // the replica's ID
	Slot       int
	Node       string
	// Architecture is the node's architecture as uname prints it, such as "x86_64".
	Architecture string
}

// sampleTask is the Task with which a template is tried, to find errors that parsing does not.
var sampleTask = Task{Deployment: "deployment", ID: "abcdefghijkl", Slot: 1, Node: strings.Repeat("n", MaxName), Architecture: "x86_64"}

// Expand returns the host name and the environment of one replica, with Swarm's templates expanded.
// A value that is not a supported template is returned unchanged.
func (s *Service) Expand(task Task) (hostname string, environment map[string]string, err error) {
	c := &s.Container
	if s.TemplateLabels == nil {
		return c.Hostname, c.Environment, nil
	}
	if task.Slot < 1 || task.Slot > MaxReplicas {
		return "", nil, fmt.Errorf("slot %d is not from 1 to %d", task.Slot, MaxReplicas)
	}
	if hostname, err = s.expand(c.Hostname, task); err != nil {
		return "", nil, fmt.Errorf("hostname: %w", err)
	}
	environment = maps.Clone(c.Environment)
	for _, name := range slices.Sorted(maps.Keys(environment)) {
		if environment[name], err = s.expand(environment[name], task); err != nil {
			return "", nil, fmt.Errorf("environment.%s: %w", name, err)
		}
	}
	return hostname, environment, nil
}

// TaskNames returns the DNS names that templates give a replica: the task's name, and the host name
// if it is a template. It returns nil if the service uses no templates.
func (s *Service) TaskNames(task Task) []string {
	if s.TemplateLabels == nil {
		return nil
	}
	names := []string{s.templateData(task).Task.Name}
	if hostname, err := s.expand(s.Container.Hostname, task); err == nil && hostname != s.Container.Hostname && hostname != "" {
		names = append(names, hostname)
	}
	return names
}

func (s *Service) expand(text string, task Task) (string, error) {
	if !mentionsTemplate(text) {
		return text, nil
	}
	t, err := s.tryTemplate(text)
	if err != nil {
		return text, nil //nolint:nilerr // the text is a literal, and Compile has added a note
	}
	return t.execute(s.templateData(task))
}

// tryTemplate parses a template, and runs it once for sampleTask.
func (s *Service) tryTemplate(text string) (*swarmTemplate, error) {
	t, err := parseTemplate(text)
	if err == nil {
		_, err = t.execute(s.templateData(sampleTask))
	}
	return t, err
}

// serviceIDLength is the length of Swarm's IDs.
const serviceIDLength = 25

// templateData returns the values that Swarm would use if the deployment were a stack.
func (s *Service) templateData(task Task) *templateData {
	d := &templateData{}
	d.Service.Name, d.Service.Labels = task.Deployment+"_"+s.Name, s.TemplateLabels
	sum := sha256.Sum256([]byte(d.Service.Name))
	d.Service.ID = hex.EncodeToString(sum[:])[:serviceIDLength]
	d.Node.ID, d.Node.Hostname = task.Node, task.Node
	d.Node.Platform.Architecture, d.Node.Platform.OS = task.Architecture, "linux"
	d.Task.ID, d.Task.Slot = task.ID, strconv.Itoa(task.Slot)
	if s.Mode == Global {
		d.Task.Slot = d.Node.ID
	}
	d.Task.Name = d.Service.Name + "." + d.Task.Slot + "." + d.Task.ID
	return d
}

// applyTemplates sets s.TemplateLabels if the service uses templates, and adds a note for each value
// that looks like a template but cannot be expanded.
func (b *builder) applyTemplates(s *Service, svc types.ServiceConfig) {
	check := func(text string, steps ...string) {
		if b.budget.exceeded() || !mentionsTemplate(text) || !b.budget.spend(1, itemCost+parseCost*int64(len(text))) {
			return
		}
		if s.TemplateLabels == nil {
			s.TemplateLabels = b.stackLabels(svc)
		}
		if _, err := s.tryTemplate(text); err != nil {
			b.notef(append([]string{"services", s.Name}, steps...), "%s is passed to the container as written, because JACO cannot expand this template: %s",
				quoted(text), strings.TrimPrefix(err.Error(), "template: :"))
		}
	}
	check(s.Container.Hostname, "hostname")
	for _, name := range slices.Sorted(maps.Keys(s.Container.Environment)) {
		check(s.Container.Environment[name], "environment", name)
	}
}

// stackLabels returns deploy.labels together with the labels that docker stack deploy adds.
func (b *builder) stackLabels(svc types.ServiceConfig) map[string]string {
	labels := map[string]string{}
	if svc.Deploy != nil {
		maps.Copy(labels, svc.Deploy.Labels)
	}
	labels["com.docker.stack.namespace"], labels["com.docker.stack.image"] = b.name, svc.Image
	return labels
}

// keepServiceLabels rewrites deploy.labels as a valid list of KEY=VALUE items, with variables
// expanded. Only templates read these labels, so an invalid label is dropped without a problem.
func (c *checker) keepServiceLabels(v *value) {
	labels := &value{shape: list, line: v.line, tag: v.tag}
	for _, item := range keyValues(v).items {
		text, _, err := c.expander.expand(item.text, c.find)
		if err == nil && text != "" && !strings.HasPrefix(text, "x-") && !hasPlaceholder(text) {
			labels.items = append(labels.items, &value{shape: scalar, line: item.line, text: text, scalar: text})
		}
	}
	*v = *unique(labels, variableOf)
}

// reportOtherTemplates reports the templates in all fields that JACO does not expand.
func (b *builder) reportOtherTemplates() {
	for _, service := range b.tree.child("services").entries {
		for _, e := range service.value.entries {
			if e.key != "hostname" && e.key != "environment" {
				b.reportTemplates(e.value, "services."+service.key+"."+e.key, e.key == "volumes" || e.key == "tmpfs")
			}
		}
	}
	for _, section := range []string{"volumes", "networks"} {
		for _, object := range sortedEntries(b.tree.child(section)) {
			for _, e := range object.value.entries {
				b.reportTemplates(e.value, section+"."+object.key+"."+e.key, section == "volumes" && (e.key == "name" || e.key == "driver_opts"))
			}
		}
	}
}

// reportTemplates adds a note for each template in v. If v describes a mount, the template is
// refused instead, because replicas would share data that the file means to keep apart. The refusal
// is not a compile error, so that revisions that earlier versions accepted keep running.
func (b *builder) reportTemplates(v *value, name string, isMount bool) {
	for _, e := range v.entries {
		b.reportTemplates(e.value, join(name, e.key), isMount)
	}
	for i, item := range v.items {
		b.reportTemplates(item, fmt.Sprintf("%s[%d]", name, i), isMount)
	}
	switch {
	case !mentionsTemplate(v.text):
	case isMount:
		b.needAt(b.rep.file, forbidden, quoted(v.text)+" contains a template, which JACO does not expand in mounts and volumes; "+
			"remove the template, because each replica already gets its own copy of a named volume", place{line: v.line, name: name})
	default:
		b.rep.notef(v.line, name, "%s is used as written: templates are expanded only in hostname and environment", quoted(v.text))
	}
}
