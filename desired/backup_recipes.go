package desired

import (
	"maps"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// Database is a database server for which the manual has a backup recipe.
type Database string

// The databases with a recipe.
const (
	PostgreSQL Database = "PostgreSQL"
	MariaDB    Database = "MariaDB"
	MySQL      Database = "MySQL"
)

// databaseNames maps the values of the field database to their databases.
var databaseNames = map[string]Database{"postgres": PostgreSQL, "mariadb": MariaDB, "mysql": MySQL}

func readDatabase(v *value, name string, rep *report) Database {
	rep.expect(name, yamlschema.Words(slices.Sorted(maps.Keys(databaseNames))...))
	text, ok := rep.text(v, name)
	if ok && databaseNames[text] == "" {
		rep.addf(v.line, name, "%s has no built-in dump: write postgres, mariadb or mysql, or use dump instead", quoted(text))
	}
	return databaseNames[text]
}

// DatabaseIn returns the database that keeps its files in a volume or host path of d, and the service that runs it.
// Both are "" if JACO recognizes none.
func (d *Deployment) DatabaseIn(v *Volume) (_ Database, service string) {
	for i := range d.Services {
		s := &d.Services[i]
		for _, m := range s.Container.Mounts {
			if kind := s.DatabaseAt(&m); kind != "" && v.IsMountedBy(m) {
				return kind, s.Name
			}
		}
	}
	return "", ""
}

// The recipes read the variables of the official images, so they need no edit. They skip the users that no
// longer exist, so that a backup can be restored after the user has changed.
const (
	postgresRecipe = `x-jaco-backup:
  schedule: "15 3 * * *"
  dump:
    command: |
      export PGUSER=$${POSTGRES_USER:-postgres}
      export PGDATABASE=$${POSTGRES_DB:-$$PGUSER}
      others=$$(psql -Atc "select datname from pg_database where not datistemplate
        and datname not in ('postgres', current_database()) and not exists (select from pg_stat_user_tables)")
      [ -z "$$others" ] || { echo "$$PGDATABASE has no tables; set POSTGRES_DB to one of:" $$others >&2; exit 1; }
      pg_dump -Fc
  verify:
    restore: |
      export PGUSER=$${POSTGRES_USER:-postgres}
      log=$$(pg_restore --clean --if-exists -d $${POSTGRES_DB:-$$PGUSER} 2>&1) && exit
      echo "$$log" >&2
      echo "$$log" | grep -q 'errors ignored' &&
        [ -z "$$(echo "$$log" | grep '^pg_restore: error' | grep -v 'role ".*" does not exist')" ]
`
	mariaDBRecipe = `x-jaco-backup:
  schedule: "15 3 * * *"
  dump:
    command: >-
      MYSQL_PWD=$${MARIADB_PASSWORD:-$${MYSQL_PASSWORD:-$$(cat $${MARIADB_PASSWORD_FILE:-$$MYSQL_PASSWORD_FILE})}}
      mariadb-dump --single-transaction --no-tablespaces --routines --events
      -u $${MARIADB_USER:-$$MYSQL_USER} $${MARIADB_DATABASE:-$$MYSQL_DATABASE}
  verify:
    restore: >-
      sed -E '/^(.[*]!|CREATE)/s/DEFINER=[^ *]+//' |
      MYSQL_PWD=$${MARIADB_PASSWORD:-$${MYSQL_PASSWORD:-$$(cat $${MARIADB_PASSWORD_FILE:-$$MYSQL_PASSWORD_FILE})}}
      mariadb -u $${MARIADB_USER:-$$MYSQL_USER} $${MARIADB_DATABASE:-$$MYSQL_DATABASE}
`
)

// BackupRecipe returns the lines that back up the database, for its volume in a compose file. It returns "" for an
// unknown value.
func (d Database) BackupRecipe() string {
	switch d {
	case PostgreSQL:
		return postgresRecipe
	case MariaDB:
		return mariaDBRecipe
	}
	return ""
}

// DatabaseAt returns the database whose files the service keeps in a mount, or "". It recognizes the paths of the
// official images.
func (s *Service) DatabaseAt(m *Mount) Database {
	switch {
	case m.ReadOnly || s.Job:
	case PathWithin(m.Target, "/var/lib/postgresql"):
		return PostgreSQL
	case m.Target == "/var/lib/mysql" && strings.Contains(s.Container.Image, "mariadb"):
		return MariaDB
	}
	return ""
}
