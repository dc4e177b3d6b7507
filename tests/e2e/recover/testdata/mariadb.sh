# Creates the user and the database on an empty volume, as the entrypoint of the official image does.
set -e
set -- --no-defaults --datadir=/var/lib/mysql --innodb-log-file-size=4M
if [ ! -d /var/lib/mysql/mysql ]; then
  {
    echo "CREATE DATABASE mysql;"
    echo "USE mysql;"
    echo "SET @auth_root_socket = NULL;"
    cat /usr/share/m*/m*_system_tables.sql /usr/share/m*/m*_system_tables_data.sql
    echo "FLUSH PRIVILEGES;"
    echo "ALTER USER root@localhost IDENTIFIED BY '$MARIADB_ROOT_PASSWORD';"
    echo "CREATE DATABASE $MARIADB_DATABASE;"
    echo "CREATE USER $MARIADB_USER IDENTIFIED BY '$MARIADB_PASSWORD';"
    echo "GRANT ALL ON $MARIADB_DATABASE.* TO $MARIADB_USER;"
  } | mariadbd "$@" --bootstrap
fi
exec mariadbd "$@"
