package tests

import (
	"testing"

	"golang.org/x/mod/zip"
)

// TestModuleCanBePacked checks that the repository is valid as a module zip. A single invalid file
// name would break "go install …@VERSION".
func TestModuleCanBePacked(t *testing.T) {
	checked, err := zip.CheckDir("..")
	if err != nil {
		t.Error(err)
	}
	for _, f := range checked.Invalid {
		t.Errorf("%s: %v", f.Path, f.Err)
	}
}
