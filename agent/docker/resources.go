package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/jaco-sh/jaco/desired"
)

func resources(c desired.Container) container.Resources {
	r := container.Resources{
		NanoCPUs:          c.Resources.CPULimit,
		Memory:            c.Resources.MemoryLimit,
		MemoryReservation: c.Resources.MemoryReservation,
		MemorySwap:        c.Resources.MemorySwap,
		CPUShares:         c.Resources.CPUShares,
		CPUPeriod:         c.Resources.CPUPeriod,
		CPUQuota:          c.Resources.CPUQuota,
		CpusetCpus:        c.Resources.CPUSet,
		BlkioWeight:       c.Resources.DiskWeight,
	}
	for _, d := range c.Resources.Disks {
		if d.Weight > 0 {
			r.BlkioWeightDevice = append(r.BlkioWeightDevice, &blkiodev.WeightDevice{Path: d.Path, Weight: d.Weight})
		}
		for _, bound := range []struct {
			rate int64
			to   *[]*blkiodev.ThrottleDevice
		}{
			{d.ReadBytes, &r.BlkioDeviceReadBps}, {d.WriteBytes, &r.BlkioDeviceWriteBps},
			{d.Reads, &r.BlkioDeviceReadIOps}, {d.Writes, &r.BlkioDeviceWriteIOps},
		} {
			if bound.rate > 0 {
				*bound.to = append(*bound.to, &blkiodev.ThrottleDevice{Path: d.Path, Rate: uint64(bound.rate)})
			}
		}
	}
	if c.Resources.PidsLimit != 0 {
		r.PidsLimit = &c.Resources.PidsLimit
	}
	for _, u := range c.Ulimits {
		r.Ulimits = append(r.Ulimits, &container.Ulimit{Name: u.Name, Soft: u.Soft, Hard: u.Hard})
	}
	for _, a := range c.Isolation.Accelerators {
		r.DeviceRequests = append(r.DeviceRequests, container.DeviceRequest{
			Driver: a.Driver, Count: int(a.Count), DeviceIDs: a.IDs, Capabilities: [][]string{a.Capabilities}, Options: a.Options,
		})
	}
	for _, d := range c.Isolation.Devices {
		r.Devices = append(r.Devices, container.DeviceMapping{
			PathOnHost: d.Source, PathInContainer: d.Target, CgroupPermissions: d.Permissions,
		})
	}
	r.DeviceCgroupRules = c.Isolation.DeviceRules
	return r
}

// Usage returns the CPU time that a running container has used since it started, and its memory
// usage in bytes, excluding inactive page cache. The engine reads both from the container's cgroup
// and responds immediately.
func (e *Engine) Usage(ctx context.Context, id string) (cpu time.Duration, memory int64, err error) {
	res, err := e.api().ContainerStats(ctx, id, client.ContainerStatsOptions{})
	if err != nil {
		return 0, 0, translate(err)
	}
	defer res.Body.Close()
	var stats struct {
		CPU struct {
			Usage struct {
				Total int64 `json:"total_usage"`
			} `json:"cpu_usage"`
		} `json:"cpu_stats"`
		Memory struct {
			Usage int64            `json:"usage"`
			Stats map[string]int64 `json:"stats"`
		} `json:"memory_stats"`
	}
	if err := json.NewDecoder(res.Body).Decode(&stats); err != nil {
		return 0, 0, fmt.Errorf("read the resource usage of container %s: %w", id, err)
	}
	cache, one := stats.Memory.Stats["total_inactive_file"] // cgroup v1
	if !one {
		cache = stats.Memory.Stats["inactive_file"]
	}
	return time.Duration(stats.CPU.Usage.Total), max(stats.Memory.Usage-cache, 0), nil
}
