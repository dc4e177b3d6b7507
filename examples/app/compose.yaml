# A web application with a migration, a queue worker and a nightly job. All four run the same image.
# Replace the image in .env and the commands with your own.
x-app: &app
  image: ${IMAGE}
  environment:
    DB_HOST: db
    DB_NAME: app
    DB_USER: ${DB_USER}
    DB_PASSWORD_FILE: /run/secrets/db_password
  secrets: [db_password]

services:
  # Runs once for each version. A rollback does not undo a migration, so the previous version must
  # work with the new schema.
  migrate:
    <<: *app
    command: [app, migrate]
    restart: "no"
    x-jaco-timeout: 10m
    depends_on:
      db: {condition: service_healthy}

  web:
    <<: *app
    command: [app, serve]
    depends_on: &migrated
      migrate: {condition: service_completed_successfully}
    healthcheck:
      test: [CMD, app, check]
      interval: 5s
    deploy:
      replicas: 2
      update_config: {order: start-first, monitor: 10s}

  worker:
    <<: *app
    command: [app, work]
    depends_on: *migrated
    stop_grace_period: 2m # time to finish the current task

  db:
    image: postgres:17
    # The image reads these variables only when it creates the database, or restores a backup.
    environment:
      POSTGRES_DB: app
      POSTGRES_USER: ${DB_USER}
      POSTGRES_PASSWORD_FILE: /run/secrets/db_password
    secrets: [db_password]
    volumes: [db:/var/lib/postgresql/data]
    stop_grace_period: 1m
    healthcheck:
      # While the image creates the database, the server listens only on its socket.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, "${DB_USER}", -d, app]
      interval: 5s
      start_period: 1m

jobs:
  cleanup:
    <<: *app
    command: [app, cleanup]
    depends_on: *migrated
    x-jaco-timeout: 1h
    triggers:
      schedule: ["30 2 * * *"] # UTC

volumes:
  db:

secrets:
  db_password: {file: db_password.sops.txt}
