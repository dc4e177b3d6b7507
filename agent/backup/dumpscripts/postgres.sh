# shellcheck shell=sh disable=SC2154
# The built-in dump of PostgreSQL; see common.sh.

user=$(variable POSTGRESQL_USERNAME POSTGRES_USER)
main=$(variable POSTGRESQL_DATABASE POSTGRES_DB)
main=${main:-${user:-postgres}}

# run_sql runs its standard input, and stops at the first error. A terse error does not quote the statement.
run_sql() { psql -XqAtw -v ON_ERROR_STOP=1 -v VERBOSITY=terse "$@"; }

query() {
	statement=$1
	shift
	printf '%s\n' "$statement" | run_sql "$@"
}

# log_in connects as a superuser to the server in this container, even if a variable names another host.
log_in() {
	unset PGHOSTADDR PGSERVICE PGSSLMODE PGCLIENTENCODING
	case ${PGHOST:-} in /*) ;; *) unset PGHOST ;; esac
	if [ -r "${PGDATA:-}/postmaster.pid" ]; then
		{ read -r _ && read -r _ && read -r _ && read -r PGPORT && read -r PGHOST; } <"$PGDATA/postmaster.pid"
	fi
	export PGHOST PGPORT PGUSER PGPASSWORD PGDATABASE=template1
	export PGOPTIONS='-c statement_timeout=0 -c default_transaction_read_only=off'
	PGPASSWORD=$(variable POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD POSTGRESQL_PASSWORD POSTGRES_PASSWORD \
		PGPASSWORD)
	answers=
	for PGHOST in "${PGHOST:-}" 127.0.0.1; do
		for PGUSER in "${user:-postgres}" postgres; do
			answer=$(query "SELECT CASE WHEN rolsuper THEN 'yes' ELSE rolname || ' is no superuser' END
				FROM pg_roles WHERE rolname = current_user" 2>&1) || true
			if has_line "$answer" yes; then return 0; fi
			answers=${answers:-$answer}
		done
	done
	fail_login "$answers" "POSTGRES_USER and POSTGRES_PASSWORD of the service must name a superuser"
}

save() {
	log_in
	# The connection limit -2 marks a database whose DROP was interrupted.
	databases=$(query "SELECT datname FROM pg_database WHERE datname <> 'template0' AND datconnlimit <> -2 ORDER BY 1")
	write_header PostgreSQL "$main" "$databases"
	pg_dumpall -w --globals-only --no-tablespaces --database template1
	echo "$end_of_accounts"
	each_line save_database "$databases"
}

# save_database ends the dump of a database with statements that fail if a table is missing. They cover the tables that
# existed both before and after the dump. Another version of an extension may have other tables.
save_database() {
	PGDATABASE=$1
	tables="SELECT c.oid, format('%I.%I', nspname, relname) AS name
		FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND nspname NOT IN ('pg_catalog', 'information_schema')"
	before=$(query "SELECT quote_literal(coalesce(array_agg(oid || name), '{}')) FROM ($tables) t")
	pg_dump -w --create --no-tablespaces
	query "SELECT format('SELECT %L::text::regclass', name) || coalesce((
			SELECT format(' FROM pg_extension WHERE extname = %L AND extversion = %L', extname, extversion)
			FROM pg_depend JOIN pg_extension e ON e.oid = refobjid
			WHERE classid = 'pg_class'::regclass AND objid = t.oid AND deptype = 'e'), '') || ';'
		FROM ($tables) t WHERE oid || name IN (SELECT unnest($before::text[])) ORDER BY name"
}

# begin_load connects to a database that no dump replaces.
begin_load() {
	log_in
	PGOPTIONS="$PGOPTIONS -c role=none -c lc_messages=C -c client_min_messages=error"
	PGOPTIONS="$PGOPTIONS -c log_statement=none -c log_min_duration_statement=-1 -c log_min_error_statement=panic"
	# TimescaleDB needs the setting in each session, including its workers. Other servers ignore the setting.
	query "CREATE DATABASE jaco_restore TEMPLATE template0; ALTER ROLE ALL SET timescaledb.restoring = on"
	PGDATABASE=jaco_restore
}

end_load() {
	PGDATABASE=template1
	query "ALTER ROLE ALL RESET timescaledb.restoring"
	drop_database jaco_restore
}

# disconnect ends the sessions of a database, such as a healthcheck or the worker of an extension.
disconnect="SELECT format('ALTER DATABASE %I IS_TEMPLATE false ALLOW_CONNECTIONS false', datname)
	FROM pg_database WHERE datname = :'name' \\gexec
	SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = :'name';"

drop_database() { query "$disconnect DROP DATABASE IF EXISTS :\"name\"" -v name="$1" >/dev/null; }

# load replaces the databases that the dump has. A role that the image has created keeps its password.
load() {
	begin_load
	read_header "$main"
	each_line drop_database "$databases"
	existing=$(query "SELECT format('CREATE ROLE %I;', rolname) FROM pg_roles")
	own=$(query "SELECT format('ALTER ROLE %I WITH ', current_user)")
	passwords=$(query "SELECT format('ALTER ROLE %I PASSWORD %L VALID UNTIL %L;', rolname, rolpassword,
		coalesce(rolvaliduntil, 'infinity')) FROM pg_authid WHERE rolpassword IS NOT NULL")
	{
		read_accounts | while IFS= read -r line; do
			case $line in
			"$own"*) ;;
			# From version 16 on, the grantor needs the admin option, unless it is the user that initdb created.
			'GRANT '*' GRANTED BY '*) printf '%s;\n' "${line% GRANTED BY *}" ;;
			*) has_line "$existing" "$line" || printf '%s\n' "$line" ;;
			esac
		done
		printf '%s\n' "$passwords"
	} | run_sql >/dev/null
	run_sql >/dev/null
	if [ -n "$renamed" ]; then
		drop_database "$main"
		query "$disconnect ALTER DATABASE :\"name\" RENAME TO :\"main\"; ALTER DATABASE :\"main\" ALLOW_CONNECTIONS true;
			SELECT 'CREATE DATABASE postgres' WHERE :'name' = 'postgres' \\gexec" -v name="$renamed" -v main="$main" >/dev/null
	fi
	end_load
}

# load_single replaces the main database with the output of pg_dump -Fc. That output has no roles, so the owners, grants
# and policies of missing roles are skipped.
load_single() {
	begin_load
	create=$(PGDATABASE=$main pg_dump -w -Fc --schema-only </dev/null | pg_restore --create --schema jaco_none -f -)
	drop_database "$main"
	query "$create" >/dev/null
	if ! log=$(PGDATABASE=$main pg_restore -w --no-tablespaces -d '' 2>&1); then
		if ! echo "$log" | grep -q 'errors ignored' ||
			echo "$log" | grep '^pg_restore: error' | grep -qv 'role ".*" does not exist'; then
			printf '%s\n' "$log" >&2
			exit 1
		fi
	fi
	end_load
}
