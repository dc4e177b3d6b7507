package dashboard

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jaco-sh/jaco/cluster/history"
)

// chartRange is a period that the charts can show.
type chartRange struct {
	Name string // the value of the query parameter "range"
	span time.Duration
	tick time.Duration // distance between the labels of the time axis
	step int           // minutes per point
}

// chartRanges lists the selectable ranges. The first is the default.
var chartRanges = []chartRange{
	{"1h", time.Hour, 15 * time.Minute, 1},
	{"6h", 6 * time.Hour, time.Hour, 2},
	{"24h", 24 * time.Hour, 4 * time.Hour, 6},
}

// window is the period that the charts of one page show.
type window struct {
	chartRange
	end time.Time // the end of the current minute
}

// newWindow returns the window of the named range, or of the default range if the name is unknown.
func newWindow(name string, now time.Time) window {
	i := slices.IndexFunc(chartRanges, func(r chartRange) bool { return r.Name == name })
	return window{chartRanges[max(i, 0)], now.Truncate(time.Minute).Add(time.Minute)}
}

func (w window) start() time.Time { return w.end.Add(-w.span) }

// position returns a time's distance from the left edge of the plot, in percent.
func (w window) position(t time.Time) float64 {
	return 100 * float64(t.Sub(w.start())) / float64(w.span)
}

// tick is a label on an axis.
type tick struct {
	At    float64 // percent from the left or from the top
	Label string
}

func (w window) ticks() (ticks []tick) {
	const margin = 4 // percent; keeps the first label clear of the axis title
	for t := w.start().Truncate(w.tick); t.Before(w.end); t = t.Add(w.tick) {
		if at := w.position(t); at > margin {
			ticks = append(ticks, tick{at, t.UTC().Format("15:04")})
		}
	}
	return ticks
}

// mark is a deploy on the time axis.
type mark struct {
	history.Deploy
	X float64 // percent from the left
}

// maxMarks limits the number of marks in a chart.
const maxMarks = 50

// marks returns the marks of the newest deploys in the window.
func (w window) marks(deploys []history.Deploy) (marks []mark) {
	for _, d := range deploys {
		if at := w.position(d.At); at >= 0 && at <= 100 && len(marks) < maxMarks {
			marks = append(marks, mark{d, at})
		}
	}
	return marks
}

// series holds one value for each minute of a window. Unknown values are NaN.
type series []float64

func (w window) newSeries() series {
	return slices.Repeat(series{math.NaN()}, int(w.span/time.Minute))
}

// unit describes the values of a chart.
type unit struct {
	format func(float64) string
	// floor is the lowest top of the value axis. It keeps noise from filling the chart.
	floor  float64
	binary bool // whether the axis counts in powers of 1024
}

var (
	cores = unit{floor: 0.01, format: func(v float64) string {
		if v == 1 {
			return "1 core"
		}
		return decimal(v) + " cores"
	}}
	memory    = unit{floor: 1 << 20, binary: true, format: func(v float64) string { return size(int64(v)) }}
	perMinute = unit{floor: 2, format: func(v float64) string { return decimal(v) + "/min" }}
)

// decimal formats a number with at most three decimal places.
func decimal(v float64) string {
	return strconv.FormatFloat(math.Round(v*1000)/1000, 'f', -1, 64)
}

// axisTop returns the smallest round value that is at least v.
func (u unit) axisTop(v float64) float64 {
	v = max(v, u.floor)
	scale := 1.0
	for u.binary && v/scale > 800 {
		scale *= 1024
	}
	scale *= math.Pow(10, math.Floor(math.Log10(v/scale)))
	for _, round := range []float64{1, 2, 3, 4, 6, 8} {
		if round*scale >= v {
			return round * scale
		}
	}
	return 10 * scale
}

// chart shows one metric of a service. All coordinates are percentages of the plot.
type chart struct {
	Name, Range, Latest, Peak string
	Line, Area                string // SVG path data
	Values, Times             []tick
	Limit                     *tick // nil if the metric has no limit
	Marks                     []mark
}

// draw returns the chart of a series, or false if all its values are unknown. A limit of 0 means no
// limit. Each point is the highest value of its minutes, so that long ranges keep short peaks.
func (w window) draw(s series, u unit, limit float64) (c chart, known bool) {
	var points []float64
	peak, latest := 0.0, math.NaN()
	for minutes := range slices.Chunk(s, w.step) {
		point := math.NaN()
		for _, v := range minutes {
			if !math.IsNaN(v) {
				point, peak, latest = highest(point, v), max(peak, v), v
			}
		}
		points = append(points, point)
	}
	if math.IsNaN(latest) {
		return c, false
	}
	top := u.axisTop(max(peak, limit))
	c = chart{Range: w.Name, Latest: u.format(latest), Peak: u.format(peak), Times: w.ticks(),
		Values: []tick{{0, u.format(top)}, {50, u.format(top / 2)}, {100, "0"}}}
	if limit > 0 {
		c.Limit = &tick{100 - 100*limit/top, u.format(limit)}
	}
	c.Line, c.Area = plotPaths(points, top)
	return c, true
}

// highest returns the greater of two values. The first may be NaN.
func highest(a, b float64) float64 {
	if a > b {
		return a
	}
	return b
}

// sum adds two values. The first may be NaN.
func sum(a, b float64) float64 {
	if math.IsNaN(a) {
		return b
	}
	return a + b
}

// plotPaths returns the path data of a line through the points, and of the area below that line.
// Unknown points leave gaps.
func plotPaths(points []float64, top float64) (line, area string) {
	var l, a strings.Builder
	width := 100 / float64(len(points))
	for i, v := range points {
		if math.IsNaN(v) {
			continue
		}
		left, y := float64(i)*width, 100-100*v/top
		if i == 0 || math.IsNaN(points[i-1]) {
			fmt.Fprintf(&l, "M%.1f %.1f", left, y)
			fmt.Fprintf(&a, "M%.1f 100V%.1f", left, y)
		}
		segment := fmt.Sprintf("L%.1f %.1f", left+width, y)
		l.WriteString(segment)
		a.WriteString(segment)
		if i+1 == len(points) || math.IsNaN(points[i+1]) {
			a.WriteString("V100")
		}
	}
	return l.String(), a.String()
}
