# WordPress with MariaDB. Both volumes are backed up every night, and each backup is verified by
# restoring it. ../README.md lists the secrets and the backup target that you must add.
services:
  wordpress:
    # Keep the tag current, because it supplies PHP and Apache. The site's own files are in the volume, so update
    # WordPress itself in its dashboard.
    image: wordpress:7-apache
    environment:
      WORDPRESS_DB_HOST: db
      WORDPRESS_DB_NAME: wordpress
      WORDPRESS_DB_USER: wordpress
      WORDPRESS_DB_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: [site:/var/www/html]
    depends_on:
      db: {condition: service_healthy}
    x-jaco-healthcheck:
      # The front page connects to the database. Before the site is installed, it redirects to the installer.
      path: /
      port: 80
      interval: 10s
      start_period: 1m

  db:
    image: mariadb:11.4
    # The image reads these variables only when it creates the database, or restores a backup.
    environment:
      MARIADB_DATABASE: wordpress
      MARIADB_USER: wordpress
      MARIADB_PASSWORD_FILE: /run/secrets/db_password
      MARIADB_ROOT_PASSWORD_FILE: /run/secrets/root_password
    secrets: [db_password, root_password]
    volumes: [db:/var/lib/mysql]
    stop_grace_period: 1m
    healthcheck:
      test: [CMD, healthcheck.sh, --connect, --innodb_initialized]
      interval: 10s
      start_period: 2m

volumes:
  site:
    x-jaco-backup:
      schedule: "15 3 * * *"
      pause: true # WordPress replaces its own files when it updates a plugin
  db:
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
        # The check fails until you have installed WordPress.
        check: MYSQL_PWD=$$(cat /run/secrets/db_password) mariadb -N -u wordpress -e 'select count(*) from wp_users' wordpress

secrets:
  db_password: {file: db_password.sops.txt}
  root_password: {file: root_password.sops.txt}
