package stackimport

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/cmd/jaco/cutover"
)

// cutoverPlan describes how the node switches from the old containers to the deployments.
func (f *importedFleet) cutoverPlan() cutover.Plan {
	var plan cutover.Plan
	var containers []Container
	for _, d := range f.deployments {
		containers = append(containers, d.containers...)
		if len(d.services()) > 0 {
			plan.Deployments = append(plan.Deployments, d.name)
			if d.isRunning() {
				plan.Awaited = append(plan.Awaited, d.name)
			}
		}
		if d.swarm != nil {
			plan.Stacks = append(plan.Stacks, d.project)
		} else {
			plan.Projects = append(plan.Projects, projectsOf(d.stack)...)
			plan.ComposeFiles = append(plan.ComposeFiles, f.composeFilesOf(d.stack)...)
		}
		for _, service := range d.services() {
			plan.Targets = append(plan.Targets, publishedPorts(&service)...)
		}
		if len(d.replaced) > 0 {
			plan.ProxyPorts = cutover.IngressPorts()
		}
	}
	plan.ComposeFiles = slices.Compact(slices.Sorted(slices.Values(plan.ComposeFiles)))
	plan.StopOrder = stopOrder(f.deployments)
	plan.Targets = append(pages(f.addresses), plan.Targets...)
	for _, n := range f.shared {
		if f.Host != nil && f.Host.Networks[n.name].ID != "" {
			old := f.Host.Networks[n.name]
			plan.Networks = append(plan.Networks, describeNetwork(&old.Inspect, containers))
		}
	}
	return plan
}

// composeFilesOf returns the compose files that could start a stack's old containers again. It omits the files that a
// project which stays under Compose needs.
func (f *importedFleet) composeFilesOf(s *stack) (files []string) {
	staying := slices.DeleteFunc(f.Host.stacks(), func(other *stack) bool {
		replaces := func(d *deployment) bool { return slices.Contains(d.projects(), other.project) }
		return slices.ContainsFunc(f.deployments, replaces)
	})
	for _, original := range s.originals() {
		for _, file := range original.files {
			isSame := func(other string) bool { return sameFile(file, other) }
			if !slices.ContainsFunc(staying, func(other *stack) bool { return slices.ContainsFunc(other.files, isSame) }) {
				files = append(files, file)
			}
		}
	}
	return files
}

func (s *stack) isRunning() bool {
	return slices.ContainsFunc(s.containers, func(c Container) bool { return c.Running })
}

// projectsOf returns the Compose projects that a stack's deployment replaces.
func projectsOf(s *stack) []cutover.Project {
	ids := map[string][]string{}
	for _, name := range s.projects() {
		ids[name] = nil
	}
	for _, c := range s.containers {
		ids[c.Project] = append(ids[c.Project], c.ID[:min(len(c.ID), shortIDLength)])
	}
	var projects []cutover.Project
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		projects = append(projects, cutover.Project{Name: name, ContainerIDs: ids[name]})
	}
	return projects
}

// shortIDLength is the length of the IDs that docker ps prints.
const shortIDLength = 12

// stopOrder groups the containers of the Compose projects. As with docker compose down, a service stops before its
// dependencies. All projects stop together, which shortens the downtime.
func stopOrder(deployments []*deployment) [][]string {
	layers := map[int][]string{}
	for _, d := range deployments {
		if d.swarm != nil {
			continue
		}
		for _, c := range d.containers {
			n := depth(d.model, c.Service, len(d.model.Services))
			layers[n] = append(layers[n], c.Name)
		}
	}
	var order [][]string
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(layers))) {
		order = append(order, slices.Sorted(slices.Values(layers[n])))
	}
	return order
}

// depth returns the length of the longest chain of dependencies below a service, up to a limit.
func depth(project *types.Project, service string, limit int) int {
	level, n := []string{service}, 0
	for ; n < limit; n++ {
		var next []string
		for _, name := range level {
			next = slices.AppendSeq(next, maps.Keys(project.Services[name].DependsOn))
		}
		if level = slices.Compact(slices.Sorted(slices.Values(next))); len(level) == 0 {
			break
		}
	}
	return n
}

// pages returns the HTTP and HTTPS targets for domains with a path. It skips wildcards.
func pages(addresses []string) (targets []cutover.Target) {
	for _, address := range slices.Compact(slices.Sorted(slices.Values(addresses))) {
		domain, path, _ := strings.Cut(address, "/")
		if domain == "" || strings.ContainsFunc(domain, isNotInDomain) {
			continue
		}
		for _, scheme := range []string{cutover.HTTP, cutover.HTTPS} {
			targets = append(targets, cutover.Target{Scheme: scheme, Host: domain, Path: "/" + path})
		}
	}
	return targets
}

func isNotInDomain(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-", r)
}

// publishedPorts returns the TCP ports that a service publishes under a fixed number.
func publishedPorts(service *types.ServiceConfig) (targets []cutover.Target) {
	for _, port := range service.Ports {
		number, err := strconv.ParseUint(port.Published, 10, 16)
		if err != nil || number == 0 || cmp.Or(port.Protocol, "tcp") != "tcp" {
			continue
		}
		target := cutover.Target{Scheme: cutover.TCP, Port: port.Published}
		if address, err := netip.ParseAddr(port.HostIP); err == nil && !address.IsUnspecified() {
			target.Host = address.String()
		}
		if !slices.Contains(targets, target) {
			targets = append(targets, target)
		}
	}
	return targets
}
