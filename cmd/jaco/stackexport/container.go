package stackexport

import (
	"fmt"
	"maps"
	"strconv"

	"github.com/jaco-sh/jaco/desired"
)

// setContainer writes all fields of a container except its mounts and networks.
func setContainer(out mapping, c *desired.Container) {
	out.setText("image", c.Image)
	if c.PullPolicy == desired.PullNever { // "always" could start a newer image than the one that runs
		out.setText("pull_policy", string(c.PullPolicy))
	}
	out.setCommand("entrypoint", c.Entrypoint)
	out.setCommand("command", c.Command)
	out.setAssignments("environment", c.Environment)
	out.setAssignments("labels", c.Labels)
	out.setAssignments("annotations", c.Annotations)
	out.setAssignments("sysctls", c.Sysctls)
	out.setText("user", c.User)
	out.setTexts("group_add", c.GroupAdd)
	out.setText("working_dir", c.WorkingDir)
	out.setText("hostname", c.Hostname)
	out.setText("domainname", c.DomainName)
	out.setText("stop_signal", c.StopSignal)
	out.setText("stop_grace_period", c.StopGrace.String())
	out.setFlag("init", c.Init)
	out.setFlag("read_only", c.ReadOnly)
	out.setFlag("tty", c.TTY)
	out.setFlag("stdin_open", c.StdinOpen)
	out.setTexts("cap_drop", c.CapDrop)
	out.setTexts("extra_hosts", c.ExtraHosts)
	out.setNumber("shm_size", c.ShmSize)
	out.setText("runtime", c.Runtime)
	out.setOptions("storage_opt", c.StorageOpt)
	var resolvers []string
	for _, address := range c.DNS {
		resolvers = append(resolvers, address.String())
	}
	out.setTexts("dns", resolvers)
	out.setTexts("dns_search", c.DNSSearch)
	out.setTexts("dns_opt", c.DNSOptions)
	out.setMappings("ports", formatPorts(c.Ports))
	out.setMapping("healthcheck", formatHealthcheck(c.Healthcheck))
	out.setMapping("logging", formatLogging(c.Logging))
	out.setMappings("post_start", formatHooks(c.PostStart))
	out.setMappings("pre_stop", formatHooks(c.PreStop))
	ulimits := newMapping()
	for _, u := range c.Ulimits {
		limit := newMapping()
		limit.set("soft", plain(strconv.FormatInt(u.Soft, 10)))
		limit.set("hard", plain(strconv.FormatInt(u.Hard, 10)))
		ulimits.setMapping(u.Name, limit)
	}
	out.setMapping("ulimits", ulimits)
	setIsolation(out, &c.Isolation)
	setResources(out, &c.Resources)
	setReservations(out, c)
}

func formatPorts(ports []desired.Port) (list []mapping) {
	for _, p := range ports {
		port := newMapping()
		port.setNumber("target", int64(p.Container))
		if p.Host != 0 {
			port.setText("published", strconv.Itoa(int(p.Host)))
		}
		port.setText("host_ip", p.HostIP)
		port.setText("protocol", p.Protocol)
		list = append(list, port)
	}
	return list
}

func formatHealthcheck(h *desired.Healthcheck) mapping {
	out := newMapping()
	switch {
	case h == nil:
	case h.Disable:
		out.setFlag("disable", true)
	default:
		out.setTexts("test", h.Test)
		out.setDuration("interval", h.Interval)
		out.setDuration("timeout", h.Timeout)
		out.setDuration("start_period", h.StartPeriod)
		out.setNumber("retries", int64(h.Retries))
	}
	return out
}

// formatLogging keeps the log rotation that a node applies by default.
func formatLogging(l desired.Logging) mapping {
	if l.Driver == "" {
		options := map[string]string{"max-size": "10m", "max-file": "3"}
		maps.Copy(options, l.Options)
		l = desired.Logging{Driver: "json-file", Options: options}
	}
	out := newMapping()
	out.setText("driver", l.Driver)
	out.setOptions("options", l.Options)
	return out
}

func formatHooks(hooks []desired.Hook) (list []mapping) {
	for _, h := range hooks {
		hook := newMapping()
		hook.setTexts("command", h.Command)
		hook.setText("user", h.User)
		hook.setText("working_dir", h.WorkingDir)
		hook.setAssignments("environment", h.Environment)
		hook.setFlag("privileged", h.Privileged)
		list = append(list, hook)
	}
	return list
}

func setIsolation(out mapping, i *desired.Isolation) {
	out.setFlag("privileged", i.Privileged)
	out.setTexts("cap_add", i.CapAdd)
	out.setTexts("security_opt", i.SecurityOpt)
	out.setTexts("device_cgroup_rules", i.DeviceRules)
	out.setText("network_mode", string(i.Network))
	var devices []string
	for _, d := range i.Devices {
		devices = append(devices, d.Source+":"+d.Target+":"+d.Permissions)
	}
	out.setTexts("devices", devices)
	for _, namespace := range []struct {
		key    string
		isHost bool
	}{{"pid", i.HostPID}, {"ipc", i.HostIPC}, {"uts", i.HostUTS}, {"userns_mode", i.HostUsers}} {
		if namespace.isHost {
			out.setText(namespace.key, "host")
		}
	}
}

// setReservations omits CPUReservation, which only the scheduler reads.
func setReservations(out mapping, c *desired.Container) {
	var requests []mapping
	for _, a := range c.Isolation.Accelerators {
		request := newMapping()
		request.setText("driver", a.Driver)
		request.setNumber("count", a.Count)
		request.setTexts("device_ids", a.IDs)
		request.setTexts("capabilities", a.Capabilities)
		request.setOptions("options", a.Options)
		requests = append(requests, request)
	}
	reservations, resources, deploy := newMapping(), newMapping(), newMapping()
	reservations.setMappings("devices", requests)
	if memory := c.Resources.MemoryReservation; memory != 0 {
		reservations.setText("memory", strconv.FormatInt(memory, 10))
	}
	resources.setMapping("reservations", reservations)
	deploy.setMapping("resources", resources)
	out.setMapping("deploy", deploy)
}

func setResources(out mapping, r *desired.Resources) {
	if r.CPULimit != 0 {
		out.set("cpus", plain(strconv.FormatFloat(float64(r.CPULimit)/1e9, 'f', -1, 64)))
	}
	out.setNumber("mem_limit", r.MemoryLimit)
	out.setNumber("memswap_limit", r.MemorySwap)
	out.setNumber("pids_limit", r.PidsLimit)
	out.setNumber("cpu_shares", r.CPUShares)
	out.setNumber("cpu_period", r.CPUPeriod)
	out.setNumber("cpu_quota", r.CPUQuota)
	out.setText("cpuset", r.CPUSet)
	out.setNumber("oom_score_adj", r.OOMScoreAdj)
	blkio := newMapping()
	blkio.setNumber("weight", int64(r.DiskWeight))
	setLimits := func(key, field string, read func(desired.Disk) int64) {
		var list []mapping
		for _, d := range r.Disks {
			if limit := newMapping(); read(d) > 0 {
				limit.setText("path", d.Path)
				limit.setNumber(field, read(d))
				list = append(list, limit)
			}
		}
		blkio.setMappings(key, list)
	}
	setLimits("weight_device", "weight", func(d desired.Disk) int64 { return int64(d.Weight) })
	setLimits("device_read_bps", "rate", func(d desired.Disk) int64 { return d.ReadBytes })
	setLimits("device_write_bps", "rate", func(d desired.Disk) int64 { return d.WriteBytes })
	setLimits("device_read_iops", "rate", func(d desired.Disk) int64 { return d.Reads })
	setLimits("device_write_iops", "rate", func(d desired.Disk) int64 { return d.Writes })
	out.setMapping("blkio_config", blkio)
}

func formatExposed(ranges []desired.PortRange) (list []string) {
	for _, r := range ranges {
		if r.First == r.Last {
			list = append(list, fmt.Sprintf("%d/%s", r.First, r.Protocol))
		} else {
			list = append(list, fmt.Sprintf("%d-%d/%s", r.First, r.Last, r.Protocol))
		}
	}
	return list
}
