package desired

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/compose-spec/compose-go/v2/format"
	"github.com/compose-spec/compose-go/v2/types"
)

// Upper bounds of quantities. They are far above the capacity of any machine, and only exclude
// values that would overflow differently on different processors.
const (
	maxDuration = 366 * 24 * time.Hour
	maxBytes    = 1 << 50
	maxCPUs     = 100_000
)

// errValue is returned by a field check. The caller reports the position and the value.
var errValue = errors.New("not a valid value")

func checkCommand(v any) error {
	var command types.ShellCommand
	if text, ok := v.(string); ok {
		return command.DecodeMapstructure(text)
	}
	return nil
}

func checkDuration(v any) error {
	var d types.Duration
	if err := d.DecodeMapstructure(v); err != nil {
		return err
	}
	if d < 0 || time.Duration(d) > maxDuration {
		return errValue
	}
	return nil
}

func checkBytes(v any) error {
	var b types.UnitBytes
	if err := b.DecodeMapstructure(v); err != nil {
		return err
	}
	if b < 0 || b > maxBytes {
		return errValue
	}
	return nil
}

// checkSwap is like checkBytes, but also accepts -1 for unlimited.
func checkSwap(v any) error {
	if fmt.Sprint(v) == "-1" {
		return nil
	}
	return checkBytes(v)
}

func checkCPUs(v any) error {
	f, err := strconv.ParseFloat(fmt.Sprint(v), 64)
	if err != nil {
		return err
	}
	if math.IsNaN(f) || f < 0 || f > maxCPUs {
		return errValue
	}
	return nil
}

// containerName is the pattern for container_name in the Compose schema.
var containerName = regexp.MustCompile(`[a-zA-Z0-9][a-zA-Z0-9_.-]+`)

func checkContainerName(v any) error {
	if text, ok := v.(string); !ok || !containerName.MatchString(text) {
		return errValue
	}
	return nil
}

func checkFlag(v any) error {
	if _, ok := v.(bool); !ok {
		return errValue
	}
	return nil
}

func checkPort(v any) error {
	_, err := types.ParsePortConfig(fmt.Sprint(v))
	return err
}

func checkVolume(v any) error {
	text, ok := v.(string)
	if !ok {
		return errValue
	}
	_, err := format.ParseVolume(text)
	return err
}

var portRange = regexp.MustCompile(`([0-9]{1,9})-([0-9]{1,9})`)

// portRangeWidth returns the number of ports in the widest range of an entry of ports.
func portRangeWidth(text string) int {
	width := 1
	for _, m := range portRange.FindAllStringSubmatch(text, -1) {
		from, _ := strconv.Atoi(m[1])
		to, _ := strconv.Atoi(m[2])
		width = max(width, to-from+1)
	}
	return width
}

// countPorts counts the ports that one entry of ports will expand to, without expanding it. It
// reports whether the total is still within MaxPorts.
func (c *checker) countPorts(v *value, name string) bool {
	if c.ports > MaxPorts {
		return false // reported already
	}
	c.ports += portRangeWidth(v.text)
	if c.ports > MaxPorts {
		c.breakf(v, name, "more than the limit of %d published ports in a deployment, counting each port of a range", MaxPorts)
		return false
	}
	return true
}
