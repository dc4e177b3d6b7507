package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/moby/moby/client"
)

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
