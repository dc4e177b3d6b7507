# One image for all services of compose.yaml. Build it, push it to your registry, and set IMAGE in .env.
FROM debian:12-slim
# The first line keeps the package from creating a database.
RUN mkdir -p /etc/postgresql-common/createcluster.d \
 && echo 'create_main_cluster = false' > /etc/postgresql-common/createcluster.d/none.conf \
 && apt-get update \
 && apt-get install -y --no-install-recommends patroni python3-etcd postgresql-15 etcd-server etcd-client \
 && rm -rf /var/lib/apt/lists/*
ENV PATH=/usr/lib/postgresql/15/bin:$PATH
