package desired

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/compose-spec/compose-go/v2/types"
)

// resources returns the limits and reservations of a service. Most can be set either on the
// service or under deploy.resources.
func (b *builder) resources(svc types.ServiceConfig) Resources {
	r := Resources{
		CPULimit:          billionths(types.NanoCPUs(svc.CPUS)),
		MemoryLimit:       int64(svc.MemLimit),
		PidsLimit:         max(svc.PidsLimit, 0), // -1 is unlimited, as in the engine
		MemoryReservation: int64(svc.MemReservation),
		MemorySwap:        int64(svc.MemSwapLimit),
		CPUShares:         svc.CPUShares,
		CPUPeriod:         svc.CPUPeriod,
		CPUQuota:          svc.CPUQuota,
		CPUSet:            svc.CPUSet,
		OOMScoreAdj:       svc.OomScoreAdj,
		Disks:             b.disks(svc.BlkioConfig),
	}
	if r.OOMScoreAdj < 0 {
		b.need(privilegeOOMScore, "a negative value makes the kernel kill the node's other processes first", "services", svc.Name, "oom_score_adj")
	}
	if svc.BlkioConfig != nil {
		r.DiskWeight = svc.BlkioConfig.Weight
	}
	if svc.Deploy != nil {
		b.deployResources(&r, svc)
	}
	place := []string{"services", svc.Name, "deploy", "resources"}
	if r.CPULimit > 0 && r.CPUReservation > r.CPULimit {
		b.failf(append(place, "reservations", "cpus"), "the reservation exceeds the limit")
	}
	if r.MemoryLimit > 0 && r.MemoryReservation > r.MemoryLimit {
		b.failf(append(place, "reservations", "memory"), "the reservation exceeds the limit")
	}
	if r.CPULimit > 0 && r.CPUQuota != 0 {
		b.failf([]string{"services", svc.Name, "cpu_quota"}, "cannot be combined with a cpus limit; remove one of the two")
	}
	return r
}

// deployResources merges deploy.resources into r. A value that is also set directly on the service
// must be the same in both places.
func (b *builder) deployResources(r *Resources, svc types.ServiceConfig) {
	one := func(field string, to *int64, value int64) {
		if *to != 0 && value != 0 && *to != value {
			b.failf([]string{"services", svc.Name, field}, "differs from the value in deploy.resources; remove one of the two")
		}
		*to = cmp.Or(value, *to)
	}
	if limits := svc.Deploy.Resources.Limits; limits != nil {
		one("cpus", &r.CPULimit, billionths(limits.NanoCPUs))
		one("mem_limit", &r.MemoryLimit, int64(limits.MemoryBytes))
		one("pids_limit", &r.PidsLimit, max(limits.Pids, 0))
	}
	if wish := svc.Deploy.Resources.Reservations; wish != nil {
		r.CPUReservation = billionths(wish.NanoCPUs)
		one("mem_reservation", &r.MemoryReservation, int64(wish.MemoryBytes))
	}
}

// disks returns the per-device limits of blkio_config, sorted by path.
func (b *builder) disks(config *types.BlkioConfig) []Disk {
	if config == nil {
		return nil
	}
	byPath := map[string]*Disk{}
	of := func(path string) *Disk {
		if byPath[path] == nil {
			byPath[path] = &Disk{Path: path}
		}
		return byPath[path]
	}
	for _, d := range config.WeightDevice {
		of(d.Path).Weight = d.Weight
	}
	for _, d := range config.DeviceReadBps {
		of(d.Path).ReadBytes = int64(d.Rate)
	}
	for _, d := range config.DeviceWriteBps {
		of(d.Path).WriteBytes = int64(d.Rate)
	}
	for _, d := range config.DeviceReadIOps {
		of(d.Path).Reads = int64(d.Rate)
	}
	for _, d := range config.DeviceWriteIOps {
		of(d.Path).Writes = int64(d.Rate)
	}
	var out []Disk
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		out = append(out, *byPath[path])
	}
	return out
}

// billionths converts compose-go's float32 CPU count to billionths of a core. It goes through the
// decimal text, so that 0.1 yields 100,000,000 rather than 100,000,001.
func billionths(cores types.NanoCPUs) int64 {
	return int64(math.Round(widenFloat(float32(cores)) * 1e9))
}

// widenFloat converts f to the float64 that has the same shortest decimal representation.
func widenFloat(f float32) float64 {
	wide, err := strconv.ParseFloat(strconv.FormatFloat(float64(f), 'g', -1, 32), 64)
	if err != nil {
		return float64(f)
	}
	return wide
}

func (b *builder) ulimits(svc types.ServiceConfig) []Ulimit {
	var out []Ulimit
	for _, name := range slices.Sorted(maps.Keys(svc.Ulimits)) {
		u := svc.Ulimits[name]
		if u == nil {
			continue
		}
		limit := Ulimit{Name: name, Soft: int64(u.Soft), Hard: int64(u.Hard)}
		if u.Single != 0 {
			limit.Soft, limit.Hard = int64(u.Single), int64(u.Single)
		}
		if limit.Hard >= 0 && limit.Soft > limit.Hard {
			b.failf([]string{"services", svc.Name, "ulimits", name}, "the soft limit is above the hard limit")
		}
		out = append(out, limit)
	}
	return out
}

// runtime returns a service's container runtime, or "" for the default runtime.
func (b *builder) runtime(svc types.ServiceConfig) string {
	if svc.Runtime == "" || svc.Runtime == "runc" {
		return ""
	}
	if !objectName.MatchString(svc.Runtime) {
		b.failf([]string{"services", svc.Name, "runtime"}, "%s is not a valid runtime name", quoted(svc.Runtime))
	}
	b.need(privilegeRuntime+svc.Runtime, whyWeakensIsolation, "services", svc.Name, "runtime")
	return svc.Runtime
}
