services:
  web:
    image: ${REGISTRY}/app:${WEB_TAG}
    restart: always
    environment:
      MESSAGE: hello
      FAULT: none
    healthcheck: {test: [CMD, /app, probe], interval: 3s}
    labels:
      traefik.enable: "true"
      traefik.http.routers.blog.rule: Host(`blog.test`)
      traefik.http.services.blog.loadbalancer.server.port: "8080"
    networks: [proxy]
networks:
  proxy: {external: true}
