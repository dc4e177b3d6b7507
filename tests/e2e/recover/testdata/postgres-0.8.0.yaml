# The lines that users of version 0.8.0 have pasted.
x-jaco-backup:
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
