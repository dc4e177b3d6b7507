#!/bin/sh
# Written by "jaco bootstrap export". Run it as root; README.txt has the steps.
#
#   stop NODE  check that the export is current, and remove JACO's containers from this node
#   pack       write this node's data to the folder data, to run its services on another machine
#   prepare    unpack the folder data, create the shared networks, and set the owners of files
set -eu
cd "$(dirname "$0")"
umask 077

# @FACTS@

fail() { printf 'leave.sh: %s\n' "$@" >&2; exit 1; }
has_volume() { docker volume inspect "$1" >/dev/null 2>&1; }
list_containers() { docker ps -q --filter label=sh.jaco.cluster "$@"; }

# locate prints the directory of a volume, or the real location of a host path.
locate() {
	case $1 in
	/*) readlink -f "$1" ;;
	*) docker volume inspect --format '{{.Mountpoint}}' "$1" ;;
	esac
}

check_stopped() {
	containers=$(list_containers --all)
	[ -z "$containers" ] || fail "this node still has JACO's containers; run: sh $0 stop NODE"
}

fail_outdated() { # DEPLOYMENT SERVICE
	fail "$1/$2 does not run as it did at the export; nothing was stopped" \
		"If this is $node, the export is outdated: start jacod on every node, and export again."
}

list_replicas() { # DEPLOYMENT SERVICE [SPEC]
	list_containers --filter "label=sh.jaco.deployment=$1" --filter "label=sh.jaco.service=$2" --filter "label=sh.jaco.spec${3:+=$3}"
}

# A restore, move or release replaces the containers that use the data. check_replica checks that
# the exported containers still run, and check_service that no others do.
check_replica() { # NODE DEPLOYMENT SERVICE SPEC
	[ "$1" != "$node" ] || [ -n "$(list_replicas "$2" "$3" "$4")" ] || fail_outdated "$2" "$3"
}

check_service() { # NODES DEPLOYMENT SERVICE SPEC
	case " $1 " in *" $node "*) expected=$(list_replicas "$2" "$3" "$4") ;; *) expected= ;; esac
	[ "$(list_replicas "$2" "$3")" = "$expected" ] || fail_outdated "$2" "$3"
}

mark_data() { # NODE MARKER NAME PACKABLE
	[ "$1" != "$node" ] || docker volume create "$2" >/dev/null
}

# pack_data removes the marker, so that only one copy can be started.
pack_data() { # NODE MARKER NAME PACKABLE
	has_volume "$2" || return 0
	[ "$4" = true ] || { echo "Not packed: $3"; return 0; }
	source=$(locate "$3")
	tar --numeric-owner --xattrs --sparse -czf "data/$2.part" -C "$(dirname "$source")" "./$(basename "$source")"
	docker volume rm "$2" >/dev/null
	mv "data/$2.part" "data/$2.tar.gz"
	echo "Packed $3"
}

# unpack_data keeps any older copy of the same name.
unpack_data() { # NODE MARKER NAME PACKABLE
	if [ ! -f "data/$2.tar.gz" ] || has_volume "$2"; then return 0; fi
	case $3 in
	/*) (umask 022 && mkdir -p "$(dirname "$3")") ;;
	*) docker volume create "$3" >/dev/null ;;
	esac
	target=$(locate "$3")
	new=$(mktemp -d "$target.new-XXXXXX")
	tar --numeric-owner --xattrs --xattrs-include='*' -xpzf "data/$2.tar.gz" -C "$new"
	if [ -e "$target" ] && ! rmdir "$target" 2>/dev/null; then
		old=$(mktemp -d "$target.old-XXXXXX")
		mv "$target" "$old/"
		echo "Moved an older copy of $3 to $old"
	fi
	find "$new" -mindepth 1 -maxdepth 1 -exec mv {} "$target" \;
	rmdir "$new"
	docker volume create "$2" >/dev/null
	rm "data/$2.tar.gz"
	echo "Unpacked $3"
}

create_network() { # NAME INTERNAL
	docker network inspect "$1" >/dev/null 2>&1 || docker network create --internal="$2" "$1" >/dev/null
}

set_owner() { # FILE OWNER MODE
	chown "$2" "./$1"
	chmod "$3" "./$1"
}

case ${1-} in
stop)
	node=${2-}
	case " $nodes " in *" ${node:-?} "*) ;; *) fail "name this node, which is one of: $nodes" ;; esac
	! systemctl is-active --quiet jacod 2>/dev/null || fail "jacod is running; on every node, run: systemctl disable --now jacod"
	containers=$(list_containers --all)
	if [ -z "$containers" ] && has_volume "$stopped"; then exit 0; fi
	each_replica check_replica
	each_service check_service
	list_containers | xargs -r docker stop >/dev/null
	list_containers --all | xargs -r docker rm >/dev/null
	check_stopped
	each_dataset mark_data
	docker volume create "$stopped" >/dev/null
	;;
pack)
	check_stopped
	mkdir -p data
	each_dataset pack_data
	;;
prepare)
	check_stopped
	each_dataset unpack_data
	each_network create_network
	each_file set_owner
	;;
*) fail "usage: sh leave.sh stop NODE | pack | prepare" ;;
esac
