package signing

import (
	goflag "flag"
	"os"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var updateSchema = goflag.Bool("update", false, "rewrite docs/schemas/trust.schema.json")

// TestSchemas checks that the JSON Schema of trust.yaml matches the parser's declarations. With
// -update it rewrites the schema.
func TestSchemas(t *testing.T) {
	const path = "../docs/schemas/trust.schema.json"
	want, err := trustSchema.Document("JACO " + trustFile)
	if err == nil && *updateSchema {
		err = os.WriteFile(path, want, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	got, _ := os.ReadFile(path) // a missing file is stale
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s is stale; run make schemas (-want +got):\n%s", path, diff)
	}
}
