package agent

import (
	"reflect"
	"strings"
	"testing"
)

// TestNewRefusesMissingDependency leaves out each field of Deps in turn.
func TestNewRefusesMissingDependency(t *testing.T) {
	inWorld(t, "", func(w *world) {
		complete := w.agent.Deps
		for _, field := range reflect.VisibleFields(reflect.TypeFor[Deps]()) {
			if field.Anonymous {
				continue
			}
			deps := complete
			reflect.ValueOf(&deps).Elem().FieldByIndex(field.Index).SetZero()
			if _, err := New(deps, w.agent.cfg); err == nil || !strings.HasSuffix(err.Error(), ": "+field.Name) {
				t.Errorf("without %s, New returned %v; want an error that names only that field", field.Name, err)
			}
		}
		complete.Archive = (*fakeArchive)(nil)
		if _, err := New(complete, w.agent.cfg); err == nil {
			t.Error("New accepted a nil pointer as Archive")
		}
	})
}
