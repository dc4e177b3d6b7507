# The lines that users of version 0.8.0 have pasted.
x-jaco-backup:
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
