// Package adoption moves projects from real Docker Compose, Traefik and Swarm into JACO, and back, by following the
// guides in docs/.
package adoption
