package desired

import "slices"

// StopsFirst reports whether an old replica must stop before its replacement starts on any node.
func (s *Service) StopsFirst() bool {
	hasVolume := slices.ContainsFunc(s.Container.Mounts, func(m Mount) bool { return m.Kind == VolumeMount })
	return s.Update.Order == StopFirst || s.Container.hasFixedPort() || hasVolume || s.Job
}

// IsExclusive reports whether a replica may hold something that only one container on a node can hold, such as a
// port or a device. Its replacement then cannot start beside it. A compose file rules that out with an explicit
// order: start-first.
//
// The result is not part of Update.Order, because nodes derive their replica limits from that field, and must accept
// the start-first updates of a leader that runs an earlier release.
func (s *Service) IsExclusive() bool {
	if s.Update.OrderGiven && s.Update.Order == StartFirst {
		return false
	}
	i := &s.Container.Isolation
	usesPorts := i.Network == HostNetwork || s.Container.hasFixedPort()
	usesDevices := i.Privileged || len(i.Devices)+len(i.DeviceRules)+len(i.Accelerators) > 0 || s.Container.Runtime == "nvidia"
	return usesPorts || usesDevices || i.HostIPC
}
