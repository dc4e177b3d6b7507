package dashboard

import "github.com/jaco-sh/jaco/cluster/status"

// bar draws the health of replicas as a row of cells, with the healthy replicas first.
type bar struct {
	Healthy, Desired int
	Cells            []cell
}

// cell is one segment of a bar. X and Width are in SVG units. The whole bar is barWidth units wide.
type cell struct {
	Tone     string
	X, Width int
}

const (
	barWidth = 60
	// maxCells is the largest replica count at which each replica is drawn as its own cell. In a
	// bar with more replicas, all replicas of one color (see tone) share a cell.
	maxCells = 12
)

// newBar returns one bar for the replicas of all the given services.
func newBar(services []status.Service) bar {
	counts := map[string]int{}
	b := bar{}
	for i := range services {
		s := &services[i]
		if s.Completed() && len(services) > 1 {
			continue
		}
		b.Healthy, b.Desired = b.Healthy+s.Healthy, b.Desired+s.Desired
		counts["good"] += min(s.Healthy, s.Desired)
		missing := max(s.Desired-s.Healthy, 0)
		for k := range s.Replicas {
			if t := tone(string(s.Replicas[k].Phase)); t != "good" && missing > 0 {
				counts[t]++
				missing--
			}
		}
		counts["none"] += missing
	}
	if b.Desired == 0 {
		return b
	}
	done := 0
	for _, tone := range []string{"good", "busy", "warn", "bad", "none"} {
		parts := 1
		if b.Desired <= maxCells {
			parts = counts[tone]
		}
		for i := range parts {
			count := counts[tone] / parts
			if count == 0 {
				continue
			}
			from, to := (done+i*count)*barWidth/b.Desired, (done+(i+1)*count)*barWidth/b.Desired
			b.Cells = append(b.Cells, cell{tone, from, max(to-from-1, 1)})
		}
		done += counts[tone]
	}
	return b
}
