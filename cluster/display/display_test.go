package display

import "testing"

func TestSizes(t *testing.T) {
	for bytes, want := range map[int64][3]string{
		-1:         {"0 B", "-1 B", "< 1 MiB"},
		0:          {"0 B", "0 B", "< 1 MiB"},
		4096:       {"4.0 KiB", "4 KiB", "< 1 MiB"},
		3 << 19:    {"1.5 MiB", "1536 KiB", "~1.5 MiB"},
		38<<20 + 1: {"38 MiB", "39845889 B", "~38 MiB"},
		10<<20 - 1: {"10 MiB", "10485759 B", "~10 MiB"},
		2 << 50:    {"2.0 PiB", "2048 TiB", "~2.0 PiB"},
	} {
		if got := [3]string{Size(bytes), ExactSize(bytes), VolumeSize(bytes)}; got != want {
			t.Errorf("%d bytes: got %q, want %q", bytes, got, want)
		}
	}
}

func TestShorten(t *testing.T) {
	for text, want := range map[string]string{"": "", "abc": "abc", "abcd": "abc…", "abé": "ab…"} {
		if got := Shorten(text, 3); got != want {
			t.Errorf("Shorten(%q, 3) = %q, want %q", text, got, want)
		}
	}
}
