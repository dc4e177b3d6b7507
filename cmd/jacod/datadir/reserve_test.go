package datadir

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReserve(t *testing.T) {
	r := Reserve{Directory: t.TempDir()}
	size := func() int64 {
		info, err := os.Stat(filepath.Join(r.Directory, ReserveFile))
		if err != nil {
			t.Fatal(err)
		}
		return info.Size()
	}
	if complete, err := r.Fill(); !complete || err != nil {
		t.Fatalf("Fill = %t, %v", complete, err)
	}
	full := size()
	if full == 0 {
		t.Skip("this file system cannot reserve space")
	}
	if released, err := r.Release(false); released || err != nil {
		t.Errorf("with free space, Release = %t, %v", released, err)
	}
	if released, err := r.Release(true); !released || err != nil || size() != full-full/reserveParts {
		t.Errorf("Release = %t, %v, and left %d of %d bytes", released, err, size(), full)
	}
	if complete, err := r.Fill(); !complete || err != nil || size() != full {
		t.Errorf("Fill = %t, %v, and restored %d of %d bytes", complete, err, size(), full)
	}
}
