package desired

import (
	"slices"
	"testing"
)

// TestComposeLibraryReadsFilesAsReleased pins results that differ in newer versions of compose-go and go-shellwords.
// Every node compiles the fleet files itself. With those versions, an upgrade of JACO would replace containers, or
// make a running deployment invalid.
func TestComposeLibraryReadsFilesAsReleased(t *testing.T) {
	const service = "services:\n  web:\n    image: app:1\n"
	d, err := compose(service + `    command: printf a\tb` + "\n")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := d.Services[0].Container.Command, []string{"printf", "atb"}; !slices.Equal(got, want) {
		t.Errorf("the command is %q, want %q", got, want)
	}
	if _, err := compose(service + "    shm_size: '1048576.5'\n"); err != nil {
		t.Errorf("a size with a fraction of a byte: %v", err)
	}
}
