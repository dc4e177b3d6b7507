package desired

import (
	"os"
	"strings"
	"testing"
)

// TestManualHasTheRecipes keeps the manual and the examples equal to the lines that status prints.
func TestManualHasTheRecipes(t *testing.T) {
	for _, test := range []struct {
		file     string
		database Database
	}{
		{"docs/data/backups.md", PostgreSQL},
		{"docs/data/backups.md", MariaDB},
		{"examples/app/compose.yaml", PostgreSQL},
		{"examples/wordpress/compose.yaml", MariaDB},
	} {
		text, err := os.ReadFile("../" + test.file)
		if err != nil {
			t.Fatal(err)
		}
		words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
		if !strings.Contains(words(string(text)), words(test.database.BackupRecipe())) {
			t.Errorf("%s lacks the recipe for %s", test.file, test.database)
		}
	}
}

func TestDatabaseAt(t *testing.T) {
	for service, want := range map[string]Database{
		"image: postgres:17, volumes: ['data:/var/lib/postgresql/data']":    PostgreSQL,
		"image: postgres:18, volumes: ['data:/var/lib/postgresql']":         PostgreSQL,
		"image: postgres:17, volumes: ['data:/var/lib/postgresql/data:ro']": "",
		"image: postgres:17, volumes: ['data:/backups']":                    "",
		"image: mariadb:11, volumes: ['data:/var/lib/mysql']":               MariaDB,
		"image: mysql:8, volumes: ['data:/var/lib/mysql']":                  "",
	} {
		d, err := compose("services: {db: {" + service + "}}\nvolumes: {data: {}}\n")
		if err != nil {
			t.Fatal(err)
		}
		if s := d.Service("db"); s.DatabaseAt(&s.Container.Mounts[0]) != want {
			t.Errorf("%s: want %q", service, want)
		}
	}
}
