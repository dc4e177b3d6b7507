package desired

import "testing"

func TestRestartWithDependency(t *testing.T) {
	hashes := map[string]bool{}
	for setting, want := range map[string]bool{"": false, ", restart: false": false, ", restart: true": true} {
		d, err := compose("services:\n  api: {image: api}\n  front: {image: nginx, depends_on: {api: {condition: service_started" + setting + "}}}\n")
		if err != nil {
			t.Fatal(err)
		}
		front := d.Service("front")
		if hashes[front.SpecHash] = true; front.DependsOn[0].Restart != want {
			t.Errorf("with %q, the dependency is %+v", setting, front.DependsOn[0])
		}
	}
	if len(hashes) != 1 {
		t.Errorf("the setting changes the spec hash: %v", hashes)
	}
}
