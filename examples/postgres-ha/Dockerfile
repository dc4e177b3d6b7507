# One image for all services of compose.yaml. Build it, push it to your registry, and set IMAGE in .env.
# An existing cluster must keep its versions of Debian and PostgreSQL; see "Upgrade" in docs/data/postgres-ha.md.
FROM debian:13-slim
# The first line keeps the package from creating a database.
RUN mkdir -p /etc/postgresql-common/createcluster.d \
 && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/none.conf \
 && apt-get update \
 && apt-get install -y --no-install-recommends locales patroni python3-etcd postgresql-17 etcd-server etcd-client \
 && localedef -i en_US -f UTF-8 en_US.UTF-8 \
 && rm -rf /var/lib/apt/lists/*
ENV PATH=/usr/lib/postgresql/17/bin:$PATH
# New databases sort text as in the official postgres image.
ENV LANG=en_US.utf8
