package cluster

import "fmt"

// VolumeSizeText formats a volume's recorded size as an estimate, such as "~38 MiB". The record can
// be an hour old and is updated only after large changes, so an exact figure would mislead. In
// particular, "4.0 KiB" would suggest that the volume is empty.
func VolumeSizeText(bytes int64) string {
	if bytes < 1<<20 {
		return "< 1 MiB"
	}
	size, unit := float64(bytes>>10), ""
	for _, unit = range []string{"MiB", "GiB", "TiB"} {
		if size /= 1024; size < 1024 {
			break
		}
	}
	if size < 9.95 {
		return fmt.Sprintf("~%.1f %s", size, unit)
	}
	return fmt.Sprintf("~%.0f %s", size, unit)
}

// SizeText formats a number of bytes in binary units, such as "1.5 MiB".
func SizeText(bytes int64) string {
	if bytes < 1024 {
		return fmt.Sprintf("%d B", bytes)
	}
	size, unit := float64(bytes), ""
	for _, unit = range []string{"KiB", "MiB", "GiB", "TiB"} {
		if size /= 1024; size < 1024 {
			break
		}
	}
	return fmt.Sprintf("%.1f %s", size, unit)
}
