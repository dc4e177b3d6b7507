services:
  db:
    image: postgres:test
    restart: always
    stop_signal: SIGINT
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 5s, retries: 60}
    volumes: ["./data:/data"]
  web:
    image: ${REGISTRY}/app:${WEB_TAG}
    restart: always
    depends_on: {db: {condition: service_healthy}}
    environment:
      DATABASE: postgres://postgres:${DB_PASSWORD}@db/postgres
      MESSAGE: hello
      FAULT: none
    healthcheck: {test: [CMD, /app, probe], interval: 3s}
    volumes: ["receipts:/data"]
    labels:
      traefik.enable: "true"
      traefik.http.routers.shop.rule: Host(`shop.test`)
      traefik.http.services.shop.loadbalancer.server.port: "8080"
    networks: [default, proxy]
volumes:
  receipts:
networks:
  proxy: {external: true}
