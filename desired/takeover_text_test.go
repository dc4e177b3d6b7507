package desired

import (
	"maps"
	"testing"
)

func TestTakeOverValues(t *testing.T) {
	for text, want := range map[string]map[string]int{
		"data: {x-jaco-from: shop/data}\r\n":                               {"shop/data": 1},
		"x-jaco-from:\n  'shop/data' # old\nx-jaco-from: shop/data  # new": {"shop/data": 2},
		`{"backup":"2026-12-19T03:15", volume: shop--prod/a.b, from: nas}`: {"2026-12-19T03:15": 1, "shop--prod/a.b": 1},
		"backup: 2026-12-19T03:15+01:00\ncluster: 0123abcd\n":              {"2026-12-19T03:15+01:00": 1, "0123abcd": 1},
		"# x-jaco-from: shop/data\nimage: shop/data # volume: shop/data":   {},
		"x-jaco-backup: latest\nvolume: ${SOURCE}\nvolume: *source":        {},
	} {
		if got := TakeOverValues([]byte(text)); !maps.Equal(got, want) {
			t.Errorf("TakeOverValues(%q) = %v, want %v", text, got, want)
		}
	}
}
