package archive

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestExtractOneFile runs the shell blocks of the documentation's section "Read a backup without JACO"
// with kopia's CLI. It supplies only the variables that the text asks the reader to set.
func TestExtractOneFile(t *testing.T) {
	if testing.Short() {
		t.Skip("on purpose: -short; building kopia's CLI takes minutes, and make test-all runs this test")
	}
	t.Parallel()
	page, err := os.ReadFile("../../docs/reference/data-rules.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Read a backup without JACO\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 4 {
		t.Fatalf("the section has %d shell blocks, want list, file, dump and disconnect", len(blocks))
	}

	client, place, data := newClient(t), newPlace(t), newSample(t)
	place.Folder = "deployments/shop/5f0c1d9e7a3b2c48"
	photo := []byte("a photo")
	must(t, os.Mkdir(filepath.Join(data.root, "photos"), 0o755))
	must(t, os.WriteFile(filepath.Join(data.root, "photos/cat.jpg"), photo, 0o644))
	_, err = client.SaveFiles(t.Context(), place, Source{Cluster: volume.Cluster, Deployment: "shop", Volume: "uploads"}, data.root)
	must(t, err)
	_, err = data.save(t, client, place, true)
	must(t, err)
	before := listing(t, place.Path)

	home, kopia := t.TempDir(), tool(t, "kopia", "kopia")
	run := func(block int, backup string) string {
		command := exec.CommandContext(t.Context(), "sh", "-eu", "-c", blocks[block][1])
		command.Dir = home
		command.Env = []string{
			"PATH=" + filepath.Dir(kopia) + ":" + os.Getenv("PATH"), "HOME=" + home, "KOPIA_CHECK_FOR_UPDATES=false",
			"KOPIA_PASSWORD=" + place.Password, "TARGET=" + place.Path, "FOLDER=" + place.Folder, "BACKUP=" + backup,
		}
		output, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", blocks[block][1], err, output)
		}
		return string(output)
	}
	list := run(0, "")
	for i, test := range []struct {
		volume, file string
		want         []byte
	}{{"uploads", "cat.jpg", photo}, {"data", "data.dump", data.dump}} {
		id := regexp.MustCompile(`shop@` + volume.Cluster + `:` + test.volume + `\n.* (k[0-9a-f]{32}) `).FindStringSubmatch(list)
		if id == nil {
			t.Fatalf("the list has no backup of %s:\n%s", test.volume, list)
		}
		run(1+i, id[1])
		got, err := os.ReadFile(filepath.Join(home, test.file))
		if must(t, err); !bytes.Equal(got, test.want) {
			t.Errorf("%s has %d bytes that differ from the %d saved", test.file, len(got), len(test.want))
		}
	}
	run(3, "")
	if diff := cmp.Diff(before, listing(t, place.Path)); diff != "" {
		t.Errorf("the commands changed the repository (-before +after):\n%s", diff)
	}
}
