#!/usr/bin/env bash
# Installs missing dependencies with apt. Programs that are already installed are left alone.
#
#   build/deps.sh demo      for "make demo"; installs Docker only if no engine is running
#   build/deps.sh test      for "make test" and .ci/run; with micromamba, it also installs oauth2-proxy,
#                           Docker Compose, Traefik, sops, Gitea and act from conda-forge
#   build/deps.sh test-all  for "make test-all"; adds a browser, firewalld, etcd, Patroni, Django,
#                           PostGIS, MySQL, debootstrap, systemd-nspawn and QEMU
#   build/deps.sh bench     for "make bench"; adds restic and Nomad to "test"
#
# No installed service is started, now or at the next boot. The demo and the suites start their own
# engines. No package is removed, so an existing Docker installation stays as it is.
set -euo pipefail

say() { printf 'deps: %s\n' "$*"; }
die() { printf 'deps: %s\n' "$*" >&2; exit 1; }

# Daemons are in /usr/sbin, which is not on every user's PATH.
PATH=$PATH:/usr/sbin:/sbin

# The packages to install. need adds a package if its program is missing.
missing=()
need() { # program package
  command -v "$1" >/dev/null || missing+=("$2")
}

# Succeeds if apt knows a real package of that name. For a virtual package, apt-cache prints nothing.
has_package() { [ -n "$(apt-cache show "$1" 2>/dev/null)" ]; }

# Succeeds if a Docker Engine responds. /_ping exists in every API version.
engine_answers() {
  local socket=/var/run/docker.sock
  case ${DOCKER_HOST:-} in
    '') ;;
    unix://*) socket=${DOCKER_HOST#unix://} ;;
    *) die "DOCKER_HOST=$DOCKER_HOST is not a unix socket; unset it, or point it at one (unix:///path)" ;;
  esac
  [ -S "$socket" ] || return 1
  if command -v curl >/dev/null; then
    curl -fsS --max-time 5 --unix-socket "$socket" http://engine/_ping >/dev/null 2>&1 || return 1
  else
    DOCKER_HOST=unix://$socket timeout 5 docker version >/dev/null 2>&1 || return 1
  fi
  say "a Docker Engine is running at $socket"
}

need_engine() {
  case $(command -v dockerd || command -v docker) in
    /snap/*) die "Docker is a snap, whose engine cannot run in the tests' namespaces; use docker.io or docker-ce, or a virtual machine" ;;
  esac
  need dockerd docker.io
  need containerd containerd
  need runc runc
  need iptables iptables
}

# The Docker CLI is part of docker.io up to Debian 12, and in docker-cli after that. add_cli picks
# the package, which requires apt's package lists.
cli=
need_cli() {
  if ! command -v docker >/dev/null; then cli=yes; fi
}
add_cli() {
  [ -n "$cli" ] || return 0
  local package=docker.io
  if has_package docker-cli; then package=docker-cli; fi
  case " ${missing[*]} " in *" $package "*) ;; *) missing+=("$package") ;; esac
}

need_test() {
  need_demo
  need_engine
  need_cli
  need nft nftables
  need gcc build-essential # for the race detector
  need mkfs.ext4 e2fsprogs
  need sshd openssh-server
  need openssl openssl
  need gpg gnupg
  need docker-registry docker-registry
  need dig bind9-dnsutils
  need knotd knot
  need shellcheck shellcheck
  need nginx nginx-light
  need haproxy haproxy
  need rclone rclone
  need jq jq
  need busybox busybox-static # some test images contain only this file
  # The tests use only the PostgreSQL server's files, which are not on the PATH.
  compgen -G '/usr/lib/postgresql/*/bin/postgres' >/dev/null || missing+=(postgresql)
  if ! command -v mysql >/dev/null; then # MySQL's packages conflict with MariaDB's
    need mariadbd mariadb-server-core
    need mariadb-dump mariadb-client
  fi
}

need_browser() {
  need chromium chromium
  need certutil libnss3-tools
}

need_issuer() {
  need sqlite3 sqlite3
  command -v glewlwyd >/dev/null || missing+=(glewlwyd dbconfig-no-thanks)
}

# By default the package glewlwyd sets up a database on a server, and fails without one. It also needs
# an existing configuration file on systems that omit /usr/share/doc.
prepare_issuer() {
  case " ${missing[*]} " in *" glewlwyd "*) ;; *) return 0 ;; esac
  echo 'glewlwyd glewlwyd/config_type select No configuration' | debconf-set-selections
  mkdir -p /etc/glewlwyd
  touch /etc/glewlwyd/glewlwyd.conf
}

need_firewalld() {
  need firewalld firewalld
  need dbus-daemon dbus-daemon
}

need_etcd() {
  need etcd etcd-server
  need etcdctl etcd-client
  need patroni patroni
  [ -d /usr/lib/python3/dist-packages/etcd ] || missing+=(python3-etcd)
  [ -e /usr/share/i18n/locales/en_US ] || missing+=(locales)
}

# Installs programs that Debian lacks from conda-forge. Without micromamba, their
# tests are skipped. Each argument is an additional package, as PROGRAM=VERSION.
install_tools() {
  local prefix=/usr/local/lib/jaco-tools program complete=yes
  for program in oauth2-proxy docker-compose traefik sops gitea act "${@%%=*}"; do
    [ -x "$prefix/bin/$program" ] || complete=
  done
  [ -z "$complete" ] || return 0
  if ! command -v micromamba >/dev/null || [ "$(id -u)" -ne 0 ]; then
    say "not installing programs from conda-forge, which needs micromamba and root"
    return
  fi
  local packages=(oauth2-proxy docker-compose traefik go-sops gitea act "$@")
  say "installing from conda-forge: ${packages[*]}"
  micromamba create -y -q -p "$prefix" --override-channels -c conda-forge "${packages[@]}" ||
    say "cannot install them; see above"
}

need_databases() {
  need sqlite3 sqlite3
  compgen -G '/usr/share/postgresql/*/extension/postgis.control' >/dev/null || missing+=(postgresql-postgis)
}

# Installs MySQL and the newest PostgreSQL from conda-forge, for the tests of the built-in dumps. They have their own
# prefix, because Debian's servers have programs of the same names.
install_databases() {
  local prefix=/usr/local/lib/jaco-databases
  if [ -x "$prefix/bin/mysqld" ] || ! command -v micromamba >/dev/null || [ "$(id -u)" -ne 0 ]; then return; fi
  micromamba create -y -q -p "$prefix" --override-channels -c conda-forge mysql-server mysql-client postgresql ||
    say "cannot install MySQL and PostgreSQL from conda-forge; see above"
}

need_django() {
  [ -d /usr/lib/python3/dist-packages/django ] || missing+=(python3-django)
}

need_prometheus() {
  need prometheus prometheus
  need prometheus-node-exporter prometheus-node-exporter
  if has_package promtool; then need promtool promtool; fi # separate after Debian 12
}

need_machines() {
  need debootstrap debootstrap
  [ -e /usr/share/keyrings/debian-archive-keyring.gpg ] || missing+=(debian-archive-keyring)
  need systemd-nspawn systemd-container
  need qemu-system-x86_64 qemu-system-x86
}

need_demo() {
  need git git
  need ip iproute2
  need nsenter util-linux
  need ssh-keygen openssh-client
  need curl curl
  [ -d /etc/ssl/certs ] && [ -n "$(ls -A /etc/ssl/certs)" ] || missing+=(ca-certificates)
}

# A temporary policy-rc.d stops packages from starting their services during installation. An
# existing policy-rc.d is left in place.
policy=/usr/sbin/policy-rc.d
guarded=
guard() {
  [ -e "$policy" ] && return
  guarded=yes
  printf '#!/bin/sh\nexit 101\n' >"$policy"
  chmod 755 "$policy"
}
unguard() { if [ -n "$guarded" ]; then rm -f "$policy"; fi; }

# Packages enable their services on installation. Disable the services of the packages that this
# script has just installed.
disable_new() {
  command -v systemctl >/dev/null || return 0
  local p units=()
  for p in "${missing[@]}"; do
    case $p in
      docker.io) units+=(docker.service docker.socket) ;;
      containerd) units+=(containerd.service) ;;
      openssh-server) units+=(ssh.service ssh.socket) ;;
      firewalld) units+=(firewalld.service) ;;
      docker-registry) units+=(docker-registry.service) ;;
      etcd-server) units+=(etcd.service) ;;
      patroni) units+=(patroni.service) ;;
      prometheus | prometheus-node-exporter) units+=("$p.service") ;;
      knot) units+=(knot.service) ;;
      glewlwyd) units+=(glewlwyd.service) ;;
      haproxy) units+=(haproxy.service) ;;
      nginx-light) units+=(nginx.service) ;;
      postgresql) units+=(postgresql.service) ;;
    esac
  done
  [ ${#units[@]} -eq 0 ] || systemctl disable --quiet "${units[@]}" 2>/dev/null || true
}

install_missing() {
  add_cli
  if [ ${#missing[@]} -eq 0 ]; then
    say "nothing to install"
    return
  fi
  # Without --no-remove, apt would remove the packages of Docker CE to install docker.io or containerd.
  local cmd=(apt-get install -y -q --no-install-recommends --no-remove)
  [ "$(id -u)" -eq 0 ] || die "missing: ${missing[*]}. Run as root, or install them: sudo ${cmd[*]} ${missing[*]}"
  command -v apt-get >/dev/null || die "missing: ${missing[*]}. apt-get was not found, so install them manually"
  say "installing with apt: ${missing[*]}"
  log=$(mktemp)
  trap 'unguard; rm -f "$log"' EXIT
  guard
  # Ubuntu's needrestart would restart running services after the installation.
  export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
  apt-get update -q >"$log" 2>&1 || { cat "$log" >&2; die "apt-get update failed; see above"; }
  add_cli # again, because the package lists may have been empty before
  prepare_issuer
  "${cmd[@]}" "${missing[@]}" >"$log" 2>&1 || { cat "$log" >&2; die "apt-get install failed; see above. If packages of Docker CE conflict, install docker-ce first"; }
  disable_new
  say "installed; no service was started"
}

case ${1:-} in
  demo)
    need_demo
    engine_answers || need_engine
    ;;
  test)
    need_test
    install_tools
    ;;
  test-all)
    need_test
    need_browser
    need_issuer
    need_firewalld
    need_etcd
    need_django
    need_prometheus
    need_machines
    need_databases
    install_tools
    install_databases
    ;;
  bench)
    need_test
    need restic restic
    install_tools nomad=1.11.3
    ;;
  *)
    echo "usage: $0 demo|test|test-all|bench" >&2
    exit 2
    ;;
esac
install_missing
command -v go >/dev/null || die "go is not on the path: install Go 1.27 from https://go.dev/dl/"
