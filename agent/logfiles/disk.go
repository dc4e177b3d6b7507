package logfiles

import (
	"fmt"
	"syscall"
)

// fullFrom is the used fraction at which a disk counts as full. Image cleanup uses the same
// threshold.
const fullFrom = 0.9

// full is the default for Config.Full. Like df, it does not count space that is reserved for root
// as available.
func full(directory string) (bool, error) {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(directory, &stat); err != nil {
		return false, fmt.Errorf("look at the disk of %s: %w", directory, err)
	}
	used := float64(stat.Blocks - stat.Bfree)
	return used >= fullFrom*(used+float64(stat.Bavail)), nil
}
