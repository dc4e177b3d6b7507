package scheduler

import (
	"slices"
	"time"

	"github.com/jaco-sh/jaco/desired"
)

// svc returns a replicated service with a healthcheck and the defaults of package desired.
func svc(name, version string, replicas int, change ...func(*desired.Service)) desired.Service {
	s := desired.Service{
		Name: name, Mode: desired.Replicated, Replicas: replicas,
		Placement: desired.Placement{Strategy: desired.Spread},
		Container: desired.Container{
			Image:       name + ":" + version,
			Networks:    []desired.Attachment{{Network: "default"}},
			Healthcheck: &desired.Healthcheck{Test: []string{"CMD", "true"}},
		},
		SpecHash: version + "-" + name,
		Update:   desired.Update{Order: desired.StartFirst, Parallelism: 1, Monitor: 5 * time.Second, FailureAction: desired.Rollback},
		Restart:  desired.Restart{Condition: desired.RestartAny},
	}
	for _, f := range change {
		f(&s)
	}
	return s
}

func noCheck(s *desired.Service)   { s.Container.Healthcheck = nil }
func global(s *desired.Service)    { s.Mode = desired.Global }
func stopFirst(s *desired.Service) { s.Update.Order = desired.StopFirst }
func pack(s *desired.Service)      { s.Placement.Strategy = desired.Pack }

func pausesOnFailure(s *desired.Service) { s.Update.FailureAction = desired.Pause }

func memory(bytes int64) func(*desired.Service) {
	return func(s *desired.Service) { s.Container.Resources.MemoryReservation = bytes }
}

func cpu(nano int64) func(*desired.Service) {
	return func(s *desired.Service) { s.Container.Resources.CPUReservation = nano }
}

func hostPort(port uint16) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Container.Ports = append(s.Container.Ports, desired.Port{Host: port, Container: 80, Protocol: "tcp"})
	}
}

func constraint(key string, equal bool, value string) func(*desired.Service) {
	return func(s *desired.Service) {
		s.Placement.Constraints = append(s.Placement.Constraints, desired.Constraint{Key: key, Equal: equal, Value: value})
	}
}

func prefer(labels ...string) func(*desired.Service) {
	return func(s *desired.Service) { s.Placement.Preferences = labels }
}

func hosts(names ...string) func(*desired.Service) {
	return func(s *desired.Service) { s.Placement.Strategy, s.Placement.Hosts = desired.Hosts, names }
}

// volume mounts a named volume: the first volume of a service at /data, and any other volume at /NAME.
func volume(name string) func(*desired.Service) {
	return func(s *desired.Service) {
		mount := desired.Mount{Kind: desired.VolumeMount, Volume: name, Target: "/data"}
		if slices.ContainsFunc(s.Container.Mounts, func(m desired.Mount) bool { return m.Target == "/data" }) {
			mount.Target = "/" + name
		}
		s.Container.Mounts = append(s.Container.Mounts, mount)
	}
}

func maxPerNode(n int) func(*desired.Service) {
	return func(s *desired.Service) { s.Placement.MaxReplicasPerNode = n }
}

func needs(service string, c desired.Condition) func(*desired.Service) {
	return func(s *desired.Service) {
		s.DependsOn = append(s.DependsOn, desired.Dependency{Service: service, Condition: c, Required: true})
	}
}

func updates(f func(*desired.Update)) func(*desired.Service) {
	return func(s *desired.Service) { f(&s.Update) }
}

// rollbackConfig gives a service a rollback_config.
func rollbackConfig(f func(*desired.Update)) func(*desired.Service) {
	return func(s *desired.Service) {
		u := s.Update
		f(&u)
		s.Rollback = &u
	}
}

func restarts(r desired.Restart) func(*desired.Service) {
	return func(s *desired.Service) { s.Restart = r }
}
