package stackimport

import (
	"cmp"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/moby/moby/api/types/swarm"
)

// copyContainerOptions converts the options of a Swarm service's containers that have another form in Compose.
func copyContainerOptions(spec *swarm.ServiceSpec, s *types.ServiceConfig) {
	in := spec.TaskTemplate.ContainerSpec
	if h := in.Healthcheck; h != nil {
		s.HealthCheck = &types.HealthCheckConfig{Test: h.Test, Interval: duration(h.Interval), Timeout: duration(h.Timeout), StartPeriod: duration(h.StartPeriod)}
		if h.Retries > 0 {
			s.HealthCheck.Retries = new(uint64(h.Retries))
		}
	}
	s.ExtraHosts, s.Ulimits = types.HostsList{}, map[string]*types.UlimitsConfig{}
	for _, line := range in.Hosts { // "ADDRESS NAME…"
		address, names, _ := strings.Cut(line, " ")
		for name := range strings.FieldsSeq(names) {
			s.ExtraHosts[name] = append(s.ExtraHosts[name], address)
		}
	}
	for _, limit := range in.Ulimits {
		s.Ulimits[limit.Name] = &types.UlimitsConfig{Soft: int(limit.Soft), Hard: int(limit.Hard)}
	}
	if dns := in.DNSConfig; dns != nil {
		s.DNSSearch, s.DNSOpts = dns.Search, dns.Options
		for _, server := range dns.Nameservers {
			s.DNS = append(s.DNS, server.String())
		}
	}
	if in.Privileges != nil && in.Privileges.NoNewPrivileges {
		s.SecurityOpt = []string{"no-new-privileges"}
	}
	if log := spec.TaskTemplate.LogDriver; log != nil {
		s.Logging = &types.LoggingConfig{Driver: log.Name, Options: log.Options}
	}
}

func duration(d time.Duration) *types.Duration {
	if d == 0 {
		return nil
	}
	return new(types.Duration(d))
}

// deployConfig converts the settings that a compose file has under deploy.
func deployConfig(spec *swarm.ServiceSpec) *types.DeployConfig {
	task := &spec.TaskTemplate
	d := &types.DeployConfig{Labels: userLabels(spec.Labels), UpdateConfig: updateConfig(spec.UpdateConfig), RollbackConfig: updateConfig(spec.RollbackConfig)}
	switch mode := spec.Mode; {
	case mode.Global != nil:
		d.Mode = "global"
	case mode.GlobalJob != nil:
		d.Mode = "global-job"
	case mode.ReplicatedJob != nil:
		d.Mode, d.Replicas = "replicated-job", new(int(*cmp.Or(mode.ReplicatedJob.TotalCompletions, new(uint64(1)))))
	case mode.Replicated != nil && mode.Replicated.Replicas != nil:
		d.Replicas = new(int(*mode.Replicated.Replicas))
	}
	if p := task.Placement; p != nil {
		d.Placement = types.Placement{Constraints: p.Constraints, MaxReplicas: p.MaxReplicas}
		for _, preference := range p.Preferences {
			if preference.Spread != nil {
				d.Placement.Preferences = append(d.Placement.Preferences, types.PlacementPreferences{Spread: preference.Spread.SpreadDescriptor})
			}
		}
	}
	if r := task.RestartPolicy; r != nil {
		d.RestartPolicy = &types.RestartPolicy{Condition: string(r.Condition), Delay: (*types.Duration)(r.Delay), MaxAttempts: r.MaxAttempts, Window: (*types.Duration)(r.Window)}
	}
	const nanoPerCPU = 1e9
	resources := cmp.Or(task.Resources, &swarm.ResourceRequirements{})
	if l := resources.Limits; l != nil && *l != (swarm.Limit{}) {
		d.Resources.Limits = &types.Resource{NanoCPUs: types.NanoCPUs(float64(l.NanoCPUs) / nanoPerCPU), MemoryBytes: types.UnitBytes(l.MemoryBytes), Pids: l.Pids}
	}
	if r := resources.Reservations; r != nil && r.NanoCPUs+r.MemoryBytes > 0 {
		d.Resources.Reservations = &types.Resource{NanoCPUs: types.NanoCPUs(float64(r.NanoCPUs) / nanoPerCPU), MemoryBytes: types.UnitBytes(r.MemoryBytes)}
	}
	return d
}

func updateConfig(u *swarm.UpdateConfig) *types.UpdateConfig {
	if u == nil {
		return nil
	}
	return &types.UpdateConfig{
		Parallelism: &u.Parallelism, Delay: types.Duration(u.Delay), FailureAction: string(u.FailureAction),
		Monitor: types.Duration(u.Monitor), MaxFailureRatio: u.MaxFailureRatio, Order: string(u.Order),
	}
}
