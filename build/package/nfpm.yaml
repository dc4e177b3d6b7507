# nfpm configuration for the deb, rpm and apk packages of one architecture. build/package.sh
# sets the variables and prepares the directory that the source paths are relative to.
name: jaco
arch: ${ARCH}
platform: linux
version: ${PACKAGE_VERSION}
section: admin
priority: optional
maintainer: JACO <https://github.com/jaco-sh/jaco>
description: |
  Container orchestrator for plain Docker hosts
  Runs the compose files of a signed git repository, without Kubernetes.
homepage: https://github.com/jaco-sh/jaco
license: Apache-2.0
contents:
  - {src: bin/jaco, dst: /usr/bin/jaco, file_info: {mode: 0755}}
  - {src: bin/jacod, dst: /usr/bin/jacod, file_info: {mode: 0755}}
  - {dst: /etc/jaco, type: dir, file_info: {mode: 0755}}
  - {src: jacod.yaml, dst: /etc/jaco/jacod.yaml, type: config|noreplace, file_info: {mode: 0644}}
  - {src: completions/jaco.bash, dst: /usr/share/bash-completion/completions/jaco, file_info: {mode: 0644}}
  - {src: completions/jaco.fish, dst: /usr/share/fish/vendor_completions.d/jaco.fish, file_info: {mode: 0644}}
  - {src: completions/_jaco, dst: /usr/share/zsh/vendor-completions/_jaco, packager: deb, file_info: {mode: 0644}}
  - {src: completions/_jaco, dst: /usr/share/zsh/site-functions/_jaco, packager: rpm, file_info: {mode: 0644}}
  - {src: completions/_jaco, dst: /usr/share/zsh/site-functions/_jaco, packager: apk, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/jaco/copyright, file_info: {mode: 0644}}
  - {src: THIRD_PARTY_NOTICES.txt, dst: /usr/share/doc/jaco/THIRD_PARTY_NOTICES.txt, file_info: {mode: 0644}}
  - {src: units/jacod.service, dst: /usr/lib/systemd/system/jacod.service, packager: deb, file_info: {mode: 0644}}
  - {src: units/jacod-edge.service, dst: /usr/lib/systemd/system/jacod-edge.service, packager: deb, file_info: {mode: 0644}}
  - {src: units/jacod.service, dst: /usr/lib/systemd/system/jacod.service, packager: rpm, file_info: {mode: 0644}}
  - {src: units/jacod-edge.service, dst: /usr/lib/systemd/system/jacod-edge.service, packager: rpm, file_info: {mode: 0644}}
  - {src: units/jacod.openrc, dst: /etc/init.d/jacod, packager: apk, file_info: {mode: 0755}}
  - {src: units/jacod-edge.openrc, dst: /etc/init.d/jacod-edge, packager: apk, file_info: {mode: 0755}}
overrides:
  deb:
    recommends: ["docker.io | docker-ce | docker-engine", git]
    scripts: {preinstall: scripts/before.sh, postinstall: scripts/after.sh, preremove: scripts/removing.sh, postremove: scripts/removed.sh}
  rpm:
    recommends: [git]
    scripts: {preinstall: scripts/before.sh, postinstall: scripts/after.sh, preremove: scripts/removing.sh, postremove: scripts/removed.sh}
  apk:
    depends: [docker]
    scripts: {preinstall: scripts/before.sh, postinstall: scripts/after-openrc.sh, preremove: scripts/removing-openrc.sh}
rpm:
  buildhost: localhost # the default is the machine's name, which would make builds differ
apk:
  scripts: {preupgrade: scripts/before.sh, postupgrade: scripts/after-openrc.sh}
