services:
  traefik:
    image: traefik:3
    restart: always
    command:
      - --providers.docker.exposedbydefault=false
      - --providers.docker.network=proxy
      - --entrypoints.web.address=:80
      - --global.checknewversion=false
    ports: ["80:80"]
    volumes: ["${SOCKET}:/var/run/docker.sock:ro"]
    networks: [proxy]
networks:
  proxy: {external: true}
