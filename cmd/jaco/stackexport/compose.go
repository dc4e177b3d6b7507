package stackexport

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/jaco-sh/jaco/cluster/status"
	"github.com/jaco-sh/jaco/desired"
	"github.com/jaco-sh/jaco/desired/sops"
)

// jobProfile keeps `docker compose up` from starting a job.
const jobProfile = "jobs"

const composeHeader = `# Written by "jaco bootstrap export". This file may contain secrets: do not commit it.
# Each volume created-by-leave.sh-* is an empty marker that exists only beside the live data.
# If one is not found, read ../README.txt.
`

// composeFile builds the compose file of a project.
type composeFile struct {
	*project
	in                         *Input
	projects                   []*project // all deployments of the export
	claims                     proxyClaims
	entries, volumes, networks mapping
}

func (f *composeFile) decrypt(file desired.EncryptedFile) (*sops.Plaintext, error) {
	return f.in.Decrypt(f.name, file)
}

// writeComposeFile adds the compose file, and the files that it mounts, to p.files.
func (p *project) writeComposeFile(in *Input, projects []*project, claims proxyClaims) error {
	f := &composeFile{project: p, in: in, projects: projects, claims: claims, entries: newMapping(), volumes: newMapping(), networks: newMapping()}
	for _, s := range p.services {
		if err := f.addService(s); err != nil {
			return err
		}
	}
	top := newMapping()
	top.setText("name", p.name)
	top.setMapping("services", f.entries)
	top.setMapping("volumes", f.volumes)
	top.setMapping("networks", f.networks)
	var text strings.Builder
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	if errors.Join(encoder.Encode(top.node), encoder.Close()) != nil { // the error might quote a secret
		return errors.New("a value is not valid UTF-8, so a compose file cannot hold it")
	}
	p.files = append(p.files, File{p.name + "/compose.yaml", composeHeader + text.String(), 0o600})
	return nil
}

// countReplicas returns the number of replicas that one machine can run.
func (f *composeFile) countReplicas(s *service) int {
	hasDataPerNode := slices.ContainsFunc(s.data, func(d *dataset) bool { return len(d.nodes) > 1 })
	count := s.Replicas
	switch {
	case s.Mode == desired.Global || s.Triggered():
		return 1
	case hasDataPerNode:
		count = min(count, 1)
	case s.Placement.MaxReplicasPerNode > 0:
		count = min(count, s.Placement.MaxReplicasPerNode)
	}
	if count < s.Replicas {
		f.addNote(fmt.Sprintf("%s runs %d of its %d replicas, because the others need their own machines", s.Name, count, s.Replicas))
	}
	return count
}

// addService adds one Compose service. If the replicas differ in their unnamed volumes or templates, it adds
// one service for each slot.
func (f *composeFile) addService(s *service) error {
	count := f.countReplicas(s)
	slots := []int{1}
	if s.Mode == desired.Global && len(s.status.Replicas) > 0 {
		slots[0] = s.status.Replicas[0].Slot
	}
	if len(s.unnamed) > 0 || s.TemplateLabels != nil {
		for ; count > 1; count-- {
			slots = append(slots, len(slots)+1)
		}
	}
	if name := f.composeName(s); name != s.Name {
		f.addNote(fmt.Sprintf("the Compose service of %s is named %s, because it shares a network with other environments", s.Name, name))
	}
	for i, slot := range slots {
		name := f.composeName(s)
		if i > 0 {
			name += "." + strconv.Itoa(slot)
		}
		out, err := f.formatSlot(s, slot)
		if err != nil {
			return fmt.Errorf("service %s: %w", s.Name, err)
		}
		if count != 1 {
			out.set("scale", plain(strconv.Itoa(count)))
		}
		f.setNetworks(out, s, slot, count == 1)
		f.entries.set(name, out.node)
	}
	return nil
}

func (f *composeFile) formatSlot(s *service, slot int) (out mapping, err error) {
	task := desired.Task{Deployment: f.name, Slot: slot, Architecture: "x86_64"}
	if i := slices.IndexFunc(s.status.Replicas, func(r status.Replica) bool { return r.Slot == slot }); i >= 0 {
		task.ID, task.Node = s.status.Replicas[i].ID, s.status.Replicas[i].Node
	}
	if s.TemplateLabels != nil {
		f.addNote(s.Name + " gets fixed values for its templates, with the architecture " + task.Architecture)
	}
	switch {
	case s.losesHealthcheck():
		f.addNote(s.Name + " loses its " + desired.NodeCheckField + ", so other services wait only for its start; add a healthcheck for Compose")
	case s.Container.NodeCheck != nil:
		f.addNote(s.Name + " gets its healthcheck in place of its " + desired.NodeCheckField)
	}
	c := s.Container
	c.Healthcheck = s.DeclaredHealthcheck()
	if c.Hostname, c.Environment, err = s.Expand(task); err != nil {
		return out, err
	}
	secrets, err := resolveSecrets(f.decrypt, &c)
	if err != nil {
		return out, err
	}
	f.separateProxySettings(s.Name, &c)
	out = newMapping()
	setContainer(out, &c)
	out.setTexts("external_links", f.environmentLinks(s))
	out.setTexts("expose", formatExposed(s.Expose))
	out.setText("restart", formatRestart(s))
	if s.isManual() {
		out.setTexts("profiles", []string{jobProfile})
	}
	out.setMapping("depends_on", f.formatDependencies(s))
	f.setMounts(out, s, slot, secrets)
	return out, nil
}

// losesHealthcheck reports whether the compose file gives the service only a healthcheck that Compose cannot run.
func (s *service) losesHealthcheck() bool {
	kept := s.Container.Healthcheck
	return s.Container.NodeCheck != nil && (kept == nil || len(kept.Test) == 0)
}

func formatRestart(s *service) string {
	switch {
	case s.isManual() || s.Restart.Condition == desired.RestartNone:
		return "no"
	case s.Restart.Condition == desired.RestartOnFailure && s.Restart.MaxAttempts > 0:
		return "on-failure:" + strconv.Itoa(s.Restart.MaxAttempts)
	case s.Restart.Condition == desired.RestartOnFailure:
		return "on-failure"
	}
	return "unless-stopped"
}

// formatDependencies omits the dependencies that `docker compose up` does not start.
func (f *composeFile) formatDependencies(s *service) mapping {
	all := newMapping()
	for _, on := range s.DependsOn {
		isStarted := func(other *service) bool { return other.Name == on.Service && !other.isManual() }
		target := slices.IndexFunc(f.services, isStarted)
		if !on.Required || target < 0 {
			continue
		}
		if on.Condition == desired.Healthy && f.services[target].losesHealthcheck() {
			on.Condition = desired.Started // Compose would refuse to wait
		}
		dependency := newMapping()
		dependency.setText("condition", string(on.Condition))
		dependency.setFlag("restart", on.Restart)
		all.setMapping(f.composeName(f.services[target]), dependency)
	}
	return all
}

// setNetworks attaches a service to its networks, with aliases for the names that JACO's DNS server resolves.
func (f *composeFile) setNetworks(out mapping, s *service, slot int, isOneReplica bool) {
	names := []string{s.Name, s.Name + "." + f.name, f.name + "_" + s.Name, "tasks." + s.Name}
	if isOneReplica {
		names = append(names, fmt.Sprintf("%d.%s", slot, s.Name), fmt.Sprintf("%d.%s.%s", slot, s.Name, f.name))
	} else if len(s.Container.Networks) > 0 && s.Replicas > 1 {
		f.addNote("the names of single replicas, such as 2." + s.Name + ", do not resolve")
	}
	attachments := newMapping()
	for _, at := range s.Container.Networks {
		attachment := newMapping()
		attachment.setTexts("aliases", f.aliasesOn(s, at, names))
		attachments.setMapping(at.Network, attachment)
	}
	out.setMapping("networks", attachments)
	for _, n := range s.networks() {
		network := newMapping()
		if n.Engine != "" {
			network.setText("name", n.Engine)
			network.setFlag("external", true)
		} else {
			network.setFlag("internal", n.Internal)
			network.setAssignments("labels", n.Labels)
		}
		if !f.networks.has(n.Name) {
			f.networks.set(n.Name, network.node)
		}
	}
}

// networks returns the networks that the service joins.
func (s *service) networks() []desired.Network {
	return slices.DeleteFunc(slices.Clone(s.revision.Networks), func(n desired.Network) bool {
		return !slices.ContainsFunc(s.Container.Networks, func(at desired.Attachment) bool { return at.Network == n.Name })
	})
}
