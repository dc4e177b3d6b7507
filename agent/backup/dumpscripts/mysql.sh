# shellcheck shell=sh disable=SC2154,SC2016
# The built-in dump of MariaDB and MySQL; see common.sh. Only MariaDB runs the text in /*M! */, and only MySQL runs the
# text in /*!80017 */.

main=$(variable MARIADB_DATABASE MYSQL_DATABASE)
client=$(command -v mariadb || echo mysql)
dumper=$(command -v mariadb-dump || echo mysqldump)
export LC_ALL=C MYSQL_PWD # sed must accept any bytes
unset MYSQL_HOST

# connect runs a client program against the server in this container.
connect() {
	program=$1
	shift
	"$program" --user="$user" --host=localhost --protocol=socket --default-character-set=utf8mb4 \
		--max-allowed-packet=1G "$@"
}

# run_sql runs its standard input, and stops at the first error. It does not print the statement, which may have a hash.
run_sql() {
	[ "$client" = mysql ] || set -- --loose-skip-print-query-on-error "$@"
	connect "$client" --batch --raw --skip-column-names --binary-mode "$@"
}

query() { printf '%s\n' "$1" | run_sql; }

# try_login succeeds if the server accepts the user $1 with the password $2.
try_login() {
	user=$1
	MYSQL_PWD=$2
	answer=$(query 'DO 1' 2>&1)
}

log_in() {
	root=$(variable MARIADB_ROOT_USER MYSQL_ROOT_USER)
	try_login "${root:-root}" "$(variable MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)" && return 0
	refusal=$answer
	try_login "$user" '' ||
		fail_login "$refusal" "MARIADB_ROOT_PASSWORD or MYSQL_ROOT_PASSWORD of the service must be the password of root"
}

# identifier prints the name $1 in backticks.
identifier() { printf '`%s`' "$(printf %s "$1" | sed 's/`/``/g')"; }

is_user_database="NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema')"

save() {
	log_in
	databases=$(query "SELECT schema_name FROM information_schema.schemata
		WHERE schema_name $is_user_database AND schema_name NOT LIKE '#mysql50#%' ORDER BY 1")
	case $(query 'SELECT version()') in
	*MariaDB*) set -- MariaDB --loose-dump-history ;;
	*) set -- MySQL --set-gtid-purged=OFF ;;
	esac
	write_header "$1" "$main" "$databases"
	save_accounts
	echo "$end_of_accounts"
	[ -n "$databases" ] || return 0

	# The dump ends with statements that fail if a table is missing. They cover the tables that existed both before and
	# after the dump.
	tables="SELECT CONCAT('USE \`', REPLACE(table_schema, '\`', '\`\`'), '\`; SELECT 1 FROM \`',
		REPLACE(table_name, '\`', '\`\`'), '\` LIMIT 0;') AS test FROM information_schema.tables
		WHERE table_schema $is_user_database AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED')"
	before=$(query "SELECT CONCAT('''', HEX(test), ''',') FROM ($tables) t")
	set -f
	IFS=$newline
	# shellcheck disable=SC2086 # one argument for each line
	connect "$dumper" "$2" --single-transaction --routines --events --hex-blob --no-tablespaces --skip-dump-date \
		--databases -- $databases
	query "SELECT test FROM ($tables) t WHERE HEX(test) IN ($before '') ORDER BY 1"
}

# save_accounts prints the roles and users, and then their grants. A role of MariaDB has no host, and a role of MySQL
# is locked. The image recreates the system accounts, which are left out. So are the accounts that the server ignores
# because it resolves no host names.
save_accounts() {
	accounts="FROM (SELECT *, CONCAT(QUOTE(user), IF(host = '', '', CONCAT('@', QUOTE(host)))) AS account FROM mysql.user) u
		WHERE user NOT IN ('mariadb.sys', 'mysql.sys', 'mysql.session', 'mysql.infoschema')
		AND (NOT @@skip_name_resolve OR host REGEXP '^(localhost|[0-9.]*)\$|[:%_/]')"
	order="ORDER BY /*!80017 account_locked = 'N', */ host <> '', user, host"
	# The privileges of root have other names in each version.
	statements=$(query "
		SELECT IF(host = '', CONCAT('SELECT ', QUOTE(CONCAT('CREATE ROLE ', account)), ';'),
			CONCAT('SHOW CREATE USER ', account, ';')) $accounts AND account <> '''PUBLIC''' $order;
		SELECT IF(user = 'root' AND super_priv = 'Y',
			CONCAT('SELECT ', QUOTE(CONCAT('GRANT ALL ON *.* TO ', account, ' WITH GRANT OPTION')), ';'),
			CONCAT('SHOW GRANTS FOR ', account, ';')) $accounts $order")
	statements=$(query "/*!80017 SET print_identified_with_as_hex = ON */; $statements")
	# MariaDB repeats the password in a grant, which would replace the current password.
	printf '%s\n' "$statements" | sed -E 's/^CREATE (USER|ROLE) /&IF NOT EXISTS /
		/^GRANT /s/ IDENTIFIED (BY|VIA) .*( WITH GRANT OPTION).*/\2/
		/^GRANT /s/ IDENTIFIED (BY|VIA) .*//
		s/$/;/'
}

# load_sql runs its standard input without a binary log, which would double the size of the data.
load_sql() { run_sql --init-command='SET sql_log_bin = 0, foreign_key_checks = 0' "$@" >/dev/null; }

drop_database() { printf 'DROP DATABASE IF EXISTS %s;\n' "$(identifier "$1")"; }

# load replaces the databases that the dump has. An account that the image has created keeps its password.
load() {
	log_in
	read_header "$main"
	accounts=$(read_accounts)
	query 'SET GLOBAL max_allowed_packet = 1073741824'
	query 'SET GLOBAL event_scheduler = OFF' 2>/dev/null || true # fails if the scheduler is disabled
	rename=
	if [ -n "$renamed" ]; then
		databases=$databases$newline$main
		old=$(identifier "$renamed" | sed 's/[].[\*^$/]/\\&/g')
		new=$(identifier "$main" | sed 's/[\&/]/\\&/g')
		rename="s/^\\(CREATE DATABASE [^\`]*\\)$old/\\1$new/; s/^USE $old;/USE $new;/"
		rename="$rename; s/^ALTER DATABASE $old/ALTER DATABASE $new/; s/^\\(GRANT .* ON [A-Z ]*\\)$old\\./\\1$new./"
	fi
	{
		each_line drop_database "$databases"
		printf '%s\n' "$accounts" | sed -n '/^CREATE /p'
	} | load_sql
	if [ -n "$rename" ]; then sed "$rename" | load_sql; else load_sql; fi
	# The server keeps the grants of a dropped table, column or routine, but refuses to create such grants.
	log=$(printf '%s\n' "$accounts" | sed "/^CREATE /d; $rename" | load_sql --force 2>&1) || true
	if printf '%s\n' "$log" | grep '^ERROR' | grep -vE '^ERROR (1146|1054|1305) ' >&2; then exit 1; fi
}

# load_single replaces the main database with the dump of one database. That dump has no accounts, so the service's
# user becomes the definer of its views and routines.
load_single() {
	owner=$(variable MARIADB_USER MYSQL_USER)
	{ [ -n "$owner" ] && try_login "$owner" "$(variable MARIADB_PASSWORD MYSQL_PASSWORD)"; } || log_in
	[ -n "$main" ] || fail_login "the dump has one database, so set MARIADB_DATABASE or MYSQL_DATABASE to its name"
	create=$(query "SHOW CREATE DATABASE $(identifier "$main")")
	query "SET foreign_key_checks = 0; $(drop_database "$main") ${create#"$main"}"
	sed -E '/^(.[*]!|CREATE)/s/DEFINER=[^ *]+//' | run_sql --database="$main" >/dev/null
}
