package request

import (
	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/container"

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
