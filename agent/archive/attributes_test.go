package archive

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/jaco-sh/jaco/agent/xattr"
)

// acl returns an ACL that admits the owner and user 1001, but not the group.
func acl() []byte {
	const none = 1<<32 - 1
	data := binary.LittleEndian.AppendUint32(nil, 2)
	for _, entry := range [][3]uint32{{1, 7, none}, {2, 6, 1001}, {4, 0, none}, {16, 6, none}, {32, 0, none}} {
		data = binary.LittleEndian.AppendUint32(data, entry[0]|entry[1]<<16)
		data = binary.LittleEndian.AppendUint32(data, entry[2])
	}
	return data
}

func TestAttributesAndHardLinks(t *testing.T) {
	t.Parallel()
	client := newClient(t)
	place := newPlace(t)
	root := t.TempDir()
	want := map[string]xattr.Attributes{
		".":         {"user.top": []byte("1")},
		"d":         {"system.posix_acl_default": acl()},
		"d/plain":   nil,
		"d/\xe4":    {"user.\xe4": {0, 0xff}, "system.posix_acl_access": acl()},
		"d/program": nil,
	}
	if os.Geteuid() == 0 {
		bindService := append([]byte{1, 0, 0, 2, 0, 4}, make([]byte, 14)...)
		want["d/program"] = xattr.Attributes{"security.capability": bindService}
	}
	must(t, os.Mkdir(filepath.Join(root, "d"), 0o755))
	for _, name := range []string{"d/plain", "d/\xe4", "d/program"} {
		must(t, os.WriteFile(filepath.Join(root, name), []byte(name), 0o600))
	}
	for name, attributes := range want {
		must(t, xattr.Write(filepath.Join(root, name), attributes))
	}
	must(t, os.Link(filepath.Join(root, "d/\xe4"), filepath.Join(root, "second")))
	check := func(directory string, want map[string]xattr.Attributes) {
		t.Helper()
		for name, attributes := range want {
			got, err := xattr.Read(filepath.Join(directory, name))
			if diff := cmp.Diff(attributes, got); err != nil || diff != "" {
				t.Errorf("attributes of %q: %v (-want +got):\n%s", name, err, diff)
			}
		}
		var stat unix.Stat_t
		if err := unix.Stat(filepath.Join(directory, "second"), &stat); err != nil || stat.Nlink != 2 {
			t.Errorf("the file has %d names, want 2: %v", stat.Nlink, err)
		}
	}
	saved, err := client.SaveFiles(t.Context(), place, volume, root)
	must(t, err)

	restored := t.TempDir()
	imported := t.TempDir()
	extracted := t.TempDir()
	var export bytes.Buffer
	must(t, client.RestoreFiles(t.Context(), place, saved.ID, restored))
	must(t, client.ExportFiles(t.Context(), place, saved.ID, &export))
	must(t, ImportFiles(t.Context(), &export, imported))
	for _, directory := range []string{restored, imported} {
		check(directory, want)
		if diff := cmp.Diff(listing(t, root), listing(t, directory)); diff != "" {
			t.Errorf("restored (-want +got):\n%s", diff)
		}
	}
	must(t, client.ExtractFiles(t.Context(), place, saved.ID, []string{"d/\xe4", "second"}, extracted))
	check(extracted, map[string]xattr.Attributes{"d": nil, "second": {"user.\xe4": {0, 0xff}}})

	// TestFiles compares an intact directory with hard links.
	second := filepath.Join(imported, "second")
	must(t, errors.Join(os.Remove(second), os.WriteFile(second, []byte("d/\xe4"), 0o600)))
	must(t, xattr.Write(second, want["d/\xe4"]))
	must(t, unix.Removexattr(filepath.Join(restored, "d"), "system.posix_acl_default"))
	differences := map[string]string{imported: "is not a hard link", restored: "different extended"}
	for directory, difference := range differences {
		err := client.Compare(t.Context(), place, saved.ID, directory)
		if !errors.Is(err, ErrDiffers) || !strings.Contains(err.Error(), difference) {
			t.Errorf("got %v, want %q", err, difference)
		}
	}
}
