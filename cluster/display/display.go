// Package display shortens texts and formats sizes and durations for people to read.
package display

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
)

// Ellipsis marks the place where Shorten cut a text.
const Ellipsis = "…"

// Cut returns at most the first n bytes of a text, without any bytes that are not valid UTF-8.
func Cut(text string, n int) string {
	return strings.ToValidUTF8(text[:min(n, len(text))], "")
}

// Shorten returns a text unchanged if it has at most n bytes. Otherwise it cuts the text, and appends an ellipsis.
func Shorten(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return Cut(text, n) + Ellipsis
}

// Size formats a number of bytes, such as "1.5 MiB" or "38 MiB".
func Size(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }

// ExactSize formats a number of bytes in the largest unit that divides it, such as "1536 MiB".
func ExactSize(bytes int64) string {
	units := [...]string{"B", "KiB", "MiB", "GiB", "TiB"}
	i := 0
	for ; bytes != 0 && bytes%1024 == 0 && i < len(units)-1; i++ {
		bytes /= 1024
	}
	return fmt.Sprintf("%d %s", bytes, units[i])
}

// VolumeSize formats a volume's recorded size as an estimate, such as "~38 MiB". The record can
// be an hour old and is updated only after large changes, so an exact figure would mislead. In
// particular, "4.0 KiB" would suggest that the volume is empty.
func VolumeSize(bytes int64) string {
	if bytes < 1<<20 {
		return "< 1 MiB"
	}
	return "~" + Size(bytes)
}
