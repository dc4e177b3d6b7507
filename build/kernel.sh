#!/usr/bin/env bash
# Runs the tests of kernel WireGuard in QEMU, with the cloud kernel of a Debian release. It does
# nothing if this machine's kernel has WireGuard, because "make unit" then runs those tests. Run it
# as root, on amd64.
#
#   build/kernel.sh trixie
#
# The guest has no network device, and uses software emulation, which works on any machine. Its root
# file system is cached below $JACO_RELEASES, by default /var/cache/jaco-test.
set -euo pipefail
cd "$(dirname "$0")/.."

die() { printf 'kernel: %s\n' "$*" >&2; exit 1; }

release=${1:?the name of a Debian release, such as trixie}
root=${JACO_RELEASES:-/var/cache/jaco-test}/kernel-$release
[ "$(id -u)" -eq 0 ] || die "must run as root, to create a root file system"
if unshare --net ip link add wgtry type wireguard 2>/dev/null; then
  echo "kernel: this kernel has WireGuard, so make unit runs its tests"
  exit 0
fi
[ "$(uname -m)" = x86_64 ] || die "this kernel has no WireGuard, and the QEMU guest needs amd64; run: modprobe wireguard"

# The kernel has the NVMe and ext4 drivers built in, so it needs no initrd.
INITRD=No build/root.sh "$release" "$root" linux-image-cloud-amd64 kmod iproute2

work=$(mktemp -d)
trap 'rm -rf "$work" "${root:?}/wireguard.test" "${root:?}/init"' EXIT
CGO_ENABLED=0 go test -vet=off -c -o "$root/wireguard.test" ./mesh/wireguard

# The tests that call the helper "modes" have a subtest "kernel".
tests=$(awk -F '[ (]' '/^func / { name = $2 } /^\tmodes\(t, / { print name }' mesh/wireguard/*_test.go)
install -m 755 /dev/stdin "$root/init" <<EOF
#!/bin/sh
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
modprobe tun
# New network namespaces inherit these values. They are the values of Ubuntu with Docker.
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 2 | tee /proc/sys/net/ipv4/conf/all/rp_filter >/proc/sys/net/ipv4/conf/default/rp_filter
/wireguard.test -test.v -test.timeout 30m -test.run '^(${tests//$'\n'/|})\$/^kernel\$'
echo o >/proc/sysrq-trigger
sleep 60
EOF
mkfs.ext4 -q -d "$root" "$work/disk" 2G >/dev/null
kernel=$(printf '%s\n' "$root"/boot/vmlinuz-* | sort -V | tail -n 1)
# With -icount, the guest's clock counts instructions, so a busy machine does not cause timeouts.
timeout --foreground 1h qemu-system-x86_64 -accel tcg -icount shift=0 -m 1G -nodefaults -display none -serial stdio -no-reboot \
  -drive "file=$work/disk,format=raw,if=none,id=disk,cache=unsafe" -device nvme,serial=jaco,drive=disk \
  -kernel "$kernel" -append 'root=/dev/nvme0n1 rootwait rw init=/init console=ttyS0 quiet panic=-1 mitigations=off' \
  </dev/null | tee "$work/log"

# Check each test, because a test that was skipped or never started must fail the run too.
for test in $tests; do
  grep -qF -- "--- PASS: $test/kernel " "$work/log" || die "$test/kernel did not pass; see above"
done
grep -q '^PASS' "$work/log" || die "the tests failed; see above"
echo "kernel: passed with ${kernel##*/}"
