package desired

import "testing"

func TestDatabaseIn(t *testing.T) {
	const (
		pg       = "environment: {POSTGRES_PASSWORD: a}, "
		pgData   = "volumes: ['data:/var/lib/postgresql/data']"
		myData   = "volumes: ['data:/var/lib/mysql']"
		bitnami  = "image: bitnami/postgresql, volumes: ['data:/bitnami/postgresql'], environment: {POSTGRESQL_PASSWORD: a"
		custom   = "image: postgres:17, environment: {POSTGRES_PASSWORD: a, PGDATA: /srv/db/pg}, "
		official = "image: postgres:17, " + pg
	)
	for _, c := range []struct {
		db, sidecar string
		want        Database
		service     string
	}{
		{db: official + pgData, want: PostgreSQL, service: "db"},
		{db: "image: postgres:18, " + pg + "volumes: ['data:/var/lib/postgresql']", want: PostgreSQL, service: "db"},
		{db: official + "volumes: ['data:/var/lib/postgresql/18/docker']", want: PostgreSQL, service: "db"},
		{db: "image: postgis/postgis, " + pg + pgData, want: PostgreSQL, service: "db"},
		{db: "image: pgvector, environment: {POSTGRES_PASSWORD_FILE: /a}, " + pgData, want: PostgreSQL, service: "db"},
		{db: "image: timescaledb-ha, " + pg + "volumes: ['data:/home/postgres/pgdata']", want: PostgreSQL, service: "db"},
		{db: custom + "volumes: ['data:/srv/db']", want: PostgreSQL, service: "db"},
		{db: bitnami + "}", want: PostgreSQL, service: "db"},
		{db: bitnami + ", POSTGRESQL_USERNAME: app, POSTGRESQL_POSTGRES_PASSWORD: b}", want: PostgreSQL, service: "db"},
		{db: "image: mariadb:11, environment: {MYSQL_ROOT_PASSWORD: a}, " + myData, want: MariaDB, service: "db"},
		{db: "image: shop/db, environment: {MARIADB_ROOT_PASSWORD_FILE: /a}, " + myData, want: MariaDB, service: "db"},
		{db: "image: mysql:9, environment: {MYSQL_ALLOW_EMPTY_PASSWORD: '1'}, " + myData, want: MySQL, service: "db"},
		{db: official + pgData, sidecar: "volumes: ['data:/var/lib/postgresql/data:ro']", want: PostgreSQL, service: "db"},

		// The volume is not the data directory.
		{db: official + "volumes: ['data:/var/lib/postgresql/data:ro']"},
		{db: official + "volumes: ['data:/var/lib/postgresql/backups']"},
		{db: official + "volumes: ['data:/var/lib/postgresql/data/pg_wal']"},
		{db: official + "volumes: ['data:/var/run/postgresql']"},
		{db: official + "volumes: ['data:/var/lib/postgresql', /var/lib/postgresql/data]"},
		{db: custom + pgData},
		{db: "image: mysql:9, environment: {MYSQL_ROOT_PASSWORD: a}, volumes: ['data:/var/lib/mysql-files']"},

		// A dump would fail, could not be loaded, or would omit files.
		{db: "image: postgres:17, " + pgData, service: "db"},
		{db: bitnami + ", POSTGRESQL_USERNAME: app}", service: "db"},
		{db: bitnami + ", POSTGRESQL_MASTER_HOST: primary}", service: "db"},
		{db: official + "command: [sh, -c, 'pg_basebackup -R; postgres'], " + pgData, service: "db"},
		{db: "image: mariadb, environment: {MARIADB_RANDOM_ROOT_PASSWORD: '1'}, " + myData, service: "db"},
		{db: "image: mariadb, environment: {MARIADB_ROOT_PASSWORD: a, MARIADB_MASTER_HOST: b}, " + myData, service: "db"},
		{db: official + pgData, sidecar: pgData, service: "db"},
		{db: official + pgData, sidecar: "volumes: ['data:/uploads']", service: "db"},
		{
			db: official +
				"volumes: [{type: volume, source: data, target: /var/lib/postgresql/data, volume: {subpath: pg}}]",
			service: "db",
		},
	} {
		d, err := compose("services: {db: {" + c.db + "}, agent: {image: agent, " + c.sidecar + "}}\nvolumes: {data: {}}\n")
		if err != nil {
			t.Fatal(err)
		}
		if kind, service := d.DatabaseIn(d.Volume("data")); kind != c.want || service != c.service {
			t.Errorf("%s; %s: got %q in service %q, want %q in %q", c.db, c.sidecar, kind, service, c.want, c.service)
		}
	}
}

func TestDumpService(t *testing.T) {
	const app = "app: {image: app, volumes: ['data:/data']}"
	for services, want := range map[string]string{
		app: "app",
		app + ", db: {image: db, volumes: ['data:/data:ro']}":       "app",
		app + ", db: {image: db, volumes: ['data:/var/lib/mysql']}": "db",
		app + ", db: {image: db, volumes: ['data:/data']}":          "",
	} {
		d, err := compose("services: {" + services + "}\nvolumes: {data: {x-jaco-backup: none}}\n")
		if err != nil {
			t.Fatal(err)
		}
		if got := d.DumpService(d.Volume("data")); got != want {
			t.Errorf("%s: got %q, want %q", services, got, want)
		}
	}
}
