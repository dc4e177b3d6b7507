# WordPress with MariaDB. ../README.md lists the secrets that you must add. If the cluster has a
# backup target, JACO backs up the site's files and a dump of the database.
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
  db:

secrets:
  db_password: {file: db_password.sops.txt}
  root_password: {file: root_password.sops.txt}
