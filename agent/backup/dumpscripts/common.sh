# shellcheck shell=sh
# This file precedes postgres.sh or mysql.sh, which define save, load and load_single. They run in the server's
# container, with dash, bash or busybox. Passwords travel only in variables and pipes.
#
# A dump is plain SQL that starts with these lines. The accounts follow, then $end_of_accounts, then the databases.
#
#   -- JACO dump of PostgreSQL
#   -- main database: the database that the service's variables name
#   -- database: one line for each database in the dump
#   (an empty line)
set -e
end_of_accounts='-- JACO: end of accounts'
newline='
'

# variable prints the first of the named variables that is set, directly or through NAME_FILE.
variable() {
	for name; do
		eval "value=\${$name:-} file=\${${name}_FILE:-}"
		if [ -n "$value" ]; then
			printf %s "$value"
			return
		elif [ -n "$file" ]; then
			cat "$file"
			return
		fi
	done
}

# fail_login exits with exitNoLogin of dump_builtin.go.
fail_login() {
	printf '%s\n' "$@" >&2
	exit 77
}

# has_line succeeds if the text $1 has the line $2.
has_line() {
	case $newline$1$newline in *"$newline$2$newline"*) return 0 ;; esac
	return 1
}

# each_line calls the function $1 for each line of the text $2.
each_line() {
	printf '%s\n' "$2" | while IFS= read -r item; do
		[ -z "$item" ] || "$1" "$item" </dev/null
	done
}

print_database() { printf '%s\n' "-- database: $1"; }

# write_header starts a dump. Its arguments are the kind of server, the main database, and all databases.
write_header() {
	printf '%s\n' "-- JACO dump of $1" "-- main database: $2"
	each_line print_database "$3"
	echo
}

# read_header sets $databases. If the service's main database $1 has another name in the dump, as it may have in
# staging, read_header also sets $renamed to that name.
read_header() {
	databases=
	renamed=
	while IFS= read -r line && [ -n "$line" ]; do
		case $line in
		'-- main database: '*) renamed=${line#*: } ;;
		'-- database: '*) databases=$databases${databases:+$newline}${line#*: } ;;
		esac
	done
	if [ -z "$1" ] || has_line "$databases" "$1" || ! has_line "$databases" "$renamed"; then
		renamed=
	fi
}

# read_accounts prints the accounts of a dump, and leaves the databases unread.
read_accounts() {
	while IFS= read -r line && [ "$line" != "$end_of_accounts" ]; do
		printf '%s\n' "$line"
	done
}
