package stackimport

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/jaco-sh/jaco/desired"
)

// behaviourOverride holds the settings with which a service runs as its old container did.
type behaviourOverride struct {
	Image         string                `yaml:"image,omitempty"`
	PullPolicy    string                `yaml:"pull_policy,omitempty"`
	ContainerName string                `yaml:"container_name,omitempty"`
	Hostname      string                `yaml:"hostname,omitempty"`
	Restart       string                `yaml:"restart,omitempty"`
	Logging       map[string]string     `yaml:"logging,omitempty,flow"`
	Networks      map[string]attachment `yaml:"networks,omitempty"`
	limits        `yaml:",inline"`
}

// limits holds the settings that docker update can change.
type limits struct {
	Memory            int64   `yaml:"mem_limit,omitempty"`
	MemorySwap        int64   `yaml:"memswap_limit,omitempty"`
	MemoryReservation int64   `yaml:"mem_reservation,omitempty"`
	CPUs              float64 `yaml:"cpus,omitempty"`
	CPUShares         int64   `yaml:"cpu_shares,omitempty"`
	CPUPeriod         int64   `yaml:"cpu_period,omitempty"`
	CPUQuota          int64   `yaml:"cpu_quota,omitempty"`
	CPUSet            string  `yaml:"cpuset,omitempty"`
	Pids              int64   `yaml:"pids_limit,omitempty"`
}

// managerImage matches the images of tools that act on other containers.
var managerImage = regexp.MustCompile(`watchtower|portainer|dockge|autoheal|ouroboros|whats-up-docker|getwud|komodo|sablier|ofelia|deunhealth`)

// keepBehaviour adds the settings with which a service runs as it did before.
func (d *deployment) keepBehaviour(service *types.ServiceConfig) {
	c := d.containerOf(service.Name)
	switch {
	case c.Finished && service.Restart == "":
		d.override.service(service.Name).Restart = types.RestartPolicyNo
		d.todof("service %s has exited, so it gets restart: \"no\"; JACO runs it again after the cutover, unless you set its replicas to 0 in %s", service.Name, desired.OverlayFile)
	case len(d.containers) > 0 && d.swarm == nil && !c.Running && service.GetScale() > 0:
		d.todof("service %s is not running, but JACO will start it; to prevent that, set its replicas to 0 in %s", service.Name, desired.OverlayFile)
	}
	if d.swarm == nil {
		d.keepNames(service)
	}
	if d.swarm == nil && c.isInspected() {
		d.keepImage(service, &c)
		d.keepHostname(service, &c)
		d.keepEngineSettings(service, &c)
	}
	if d.options.Node != "" && d.swarm == nil {
		d.settings.Services = append(d.settings.Services, placement{Name: service.Name, Placement: desired.Hosts, Hosts: []string{d.options.Node}})
	}
	for _, name := range d.replaced {
		if _, depends := service.DependsOn[name]; depends {
			d.override.service(service.Name).makeOptional(name)
		}
	}
	if managerImage.MatchString(service.Image) {
		d.todof("service %s manages containers, but JACO's containers have generated names and no Compose labels, and JACO undoes changes to them; "+
			"remove the service (for image updates, see docs/deploy/image-updates.md; for unhealthy containers, docs/deploy/rollouts.md)", service.Name)
	}
}

// keepHostname keeps the generated host name of a container with data, because programs such as RabbitMQ find their data
// by that name. A program with access to Docker needs the new container's ID instead.
func (d *deployment) keepHostname(service *types.ServiceConfig, c *Container) {
	name := c.Inspect.Config.Hostname
	hasOwnName := service.Hostname == "" && service.Uts == "" && (service.NetworkMode == "" || service.NetworkMode == "bridge")
	if hasOwnName && generatedHostname.MatchString(name) && isSingle(service) && c.writesData() && !c.usesDocker() && !c.Finished {
		d.override.service(service.Name).Hostname = name
	}
}

// keepEngineSettings keeps the settings from docker update, and the engine's default log driver. It never overrides
// a value of the compose files. The comparison reports such a difference instead.
func (d *deployment) keepEngineSettings(service *types.ServiceConfig, c *Container) {
	old, deploy := c.Inspect.HostConfig, types.DeployConfig{}
	if service.Deploy != nil {
		deploy = *service.Deploy
	}
	if service.Restart == "" && deploy.RestartPolicy == nil && old.RestartPolicy.IsOnFailure() { // JACO's default covers the other policies
		d.override.service(service.Name).Restart = strings.TrimSuffix(fmt.Sprint(types.RestartPolicyOnFailure, ":", old.RestartPolicy.MaximumRetryCount), ":0")
	}
	driver := old.LogConfig.Type
	usesDefaultDriver := driver != "" && driver == d.options.Host.LogDriver && (service.Logging == nil || service.Logging.Driver == "")
	if usesDefaultDriver && !slices.Contains(defaultFields["LogConfig.Type"], driver) { // the engine adds its default options
		d.override.service(service.Name).Logging = map[string]string{"driver": driver}
	}
	kept := limits{
		CPUShares: ifUnset(service.CPUShares, old.CPUShares), CPUPeriod: ifUnset(service.CPUPeriod, old.CPUPeriod),
		CPUQuota: ifUnset(service.CPUQuota, max(old.CPUQuota, 0)), CPUSet: ifUnset(service.CPUSet, old.CpusetCpus),
	}
	if deploy.Resources.Limits == nil { // Compose refuses a mix of both notations
		kept.Memory, kept.CPUs = ifUnset(int64(service.MemLimit), old.Memory), ifUnset(float64(service.CPUS), float64(old.NanoCPUs)/1e9)
		if old.PidsLimit != nil {
			kept.Pids = ifUnset(service.PidsLimit, max(*old.PidsLimit, 0))
		}
	}
	if deploy.Resources.Reservations == nil {
		kept.MemoryReservation = ifUnset(int64(service.MemReservation), old.MemoryReservation)
	}
	if kept.Memory > 0 && old.MemorySwap != 2*old.Memory {
		kept.MemorySwap = ifUnset(int64(service.MemSwapLimit), old.MemorySwap)
	}
	if kept != (limits{}) {
		d.override.service(service.Name).limits = kept
		d.todof("container %s has resource limits that the compose files lack, so %s keeps them", c.Name, overrideFile)
	}
}

// ifUnset returns the container's value if the compose files declare none, and the zero value otherwise.
func ifUnset[T int64 | float64 | string](declared, running T) (value T) {
	if declared == value {
		return running
	}
	return value
}

// noteOneShotServices names the services that may be meant to run once, if no container shows whether they exit.
func (d *deployment) noteOneShotServices() {
	if d.swarm != nil || len(d.containers) > 0 {
		return
	}
	var names []string
	for _, service := range d.services() {
		spec := d.compiled.Service(service.Name)
		hasPolicy := service.Restart != "" || service.Deploy != nil && service.Deploy.RestartPolicy != nil
		isServer := len(service.Ports)+len(service.Expose) > 0 || service.HealthCheck != nil ||
			slices.ContainsFunc(d.compiled.Routes, func(r desired.Route) bool { return r.Service == service.Name })
		if spec != nil && !spec.Job && !hasPolicy && !isServer {
			names = append(names, service.Name)
		}
	}
	if len(names) > 0 {
		d.todof("JACO restarts a service without `restart` whenever it exits: %s; for a service that runs once, such as a migration, set restart: \"no\"",
			strings.Join(names, ", "))
	}
}
