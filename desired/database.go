package desired

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jaco-sh/jaco/desired/yamlschema"
)

// Database is a database server for which JACO has a built-in dump.
type Database string

// The databases with a built-in dump.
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

// DatabaseIn returns the service whose database server keeps its files in a volume or host path of d, or "". It also
// returns the kind of that server, unless a dump could not replace a backup of the files.
func (d *Deployment) DatabaseIn(v *Volume) (kind Database, service string) {
	writers := 0 // the dump would omit the files of a second mount
	for i := range d.Services {
		s := &d.Services[i]
		for _, m := range s.Container.Mounts {
			if !v.IsMountedBy(m) || m.ReadOnly || s.Job {
				continue
			}
			writers++
			found := s.DatabaseAt(&m)
			switch {
			case found == "" || kind != "":
			case m.Subpath == "" && s.Container.allowsDump(found, m.Target):
				kind = found
				service = s.Name
			case service == "":
				service = s.Name
			}
		}
	}
	if writers > 1 {
		return "", service
	}
	return kind, service
}

// These expressions match the data directories of the official images, and of the images by Bitnami and Timescale.
// They also match the parents that are usually mounted.
var (
	postgresDirectory = regexp.MustCompile(
		`^(/var/lib/postgresql(/data|/\d+(/docker)?)?|/bitnami/postgresql(/data)?|/home/postgres/pgdata(/data)?)$`)
	mysqlDirectory = regexp.MustCompile(`^(/var/lib/mysql|/bitnami/(mariadb|mysql)(/data)?)$`)
)

// DatabaseAt returns the database whose data directory is in a mount of the service, or "".
func (s *Service) DatabaseAt(m *Mount) Database {
	c := &s.Container
	holdsPostgres := postgresDirectory.MatchString
	if directory := c.Environment["PGDATA"]; directory != "" {
		holdsPostgres = func(target string) bool { return PathWithin(directory, target) }
	}
	isDataMount := func(holdsData func(target string) bool) bool {
		hidesData := func(inner Mount) bool {
			return inner.Target != m.Target && PathWithin(inner.Target, m.Target) && holdsData(inner.Target)
		}
		return holdsData(m.Target) && !slices.ContainsFunc(c.Mounts, hidesData)
	}
	switch {
	case m.ReadOnly || s.Job:
		return ""
	case isDataMount(holdsPostgres):
		return PostgreSQL
	case !isDataMount(mysqlDirectory.MatchString):
		return ""
	case strings.Contains(c.Image, "mariadb") || c.hasVariable(mariaDBVariable):
		return MariaDB
	}
	return MySQL
}

// The variables of the images.
var (
	mariaDBVariable = regexp.MustCompile(`^MARIADB_`)
	// postgresAccess and mysqlAccess give the administrator's password, or allow a login without a password.
	postgresAccess = regexp.MustCompile(
		`^(POSTGRES(QL)?_(POSTGRES_)?PASSWORD(_FILE)?|POSTGRES_HOST_AUTH_METHOD|ALLOW_EMPTY_PASSWORD)$`)
	mysqlAccess = regexp.MustCompile(
		`^((MARIADB|MYSQL)_ROOT_PASSWORD(_FILE)?|(MARIADB_|MYSQL_)?ALLOW_EMPTY_(ROOT_)?PASSWORD)$`)
	// withoutDump replaces the password of root, or makes the server a replica.
	withoutDump = regexp.MustCompile(
		`^(MARIADB|MYSQL|POSTGRES(QL)?)_(RANDOM_ROOT_PASSWORD|ONETIME_PASSWORD|MASTER_HOST)$`)
	// If bitnamiUser is set, the password belongs to an ordinary user, and only bitnamiSuperuser gives full access.
	bitnamiUser      = regexp.MustCompile(`^POSTGRES(QL)?_USER(NAME)?(_FILE)?$`)
	bitnamiSuperuser = regexp.MustCompile(`^POSTGRES(QL)?_POSTGRES_PASSWORD(_FILE)?$`)
)

// allowsDump reports whether JACO can log in to a server as its administrator, and whether the server can start on an
// empty volume without a network, to load a dump. A replica cannot, and neither can a sidecar.
func (c *Container) allowsDump(kind Database, target string) bool {
	copiesPrimary := strings.Contains(strings.Join(slices.Concat(c.Entrypoint, c.Command), " "), "pg_basebackup")
	switch {
	case copiesPrimary || c.hasVariable(withoutDump):
		return false
	case kind != PostgreSQL:
		return c.hasVariable(mysqlAccess)
	case PathWithin(target, "/bitnami") && c.hasVariable(bitnamiUser):
		return c.hasVariable(bitnamiSuperuser)
	}
	return c.hasVariable(postgresAccess)
}

// hasVariable reports whether the container has a matching variable that is encrypted, or is not empty.
func (c *Container) hasVariable(pattern *regexp.Regexp) bool {
	names := slices.Collect(maps.Keys(c.SecretValues))
	for _, file := range c.SecretEnvironment {
		names = append(names, file.Names...)
	}
	for name, text := range c.Environment {
		if text != "" {
			names = append(names, name)
		}
	}
	return slices.ContainsFunc(names, pattern.MatchString)
}
