package desired

import (
	"slices"
)

// fieldSection is a part of the field table that has its own heading in docs/reference/compose.md.
type fieldSection struct {
	title  string
	fields []field
}

// Notes that several rows share.
const (
	noPrivilegeYet        = "this setting weakens isolation, and no privilege allows it yet; remove it"
	useCPULimit           = "use deploy.resources.limits.cpus"
	addressesAreAllocated = "the cluster assigns addresses; use the service's name"
	windowsOnly           = "it applies only to Windows containers; remove it"
)

func fieldSections() []fieldSection {
	return []fieldSection{
		{"Top level", topFields()},
		{"Services", serviceFields()},
		{"Services: container and process", processFields()},
		{"Services: networks and ports", serviceNetworkFields()},
		{"Services: storage", storageFields()},
		{"Services: isolation and resources", isolationFields()},
		{"Services: deploy", deployFields()},
		{"Jobs", jobFields()},
		{"Networks", networkFields()},
		{"Volumes", slices.Concat(volumeFields(), backupFields(), failoverFields())},
		{"Secrets", secretFields()},
		{"Configs", configFields()},
	}
}

func topFields() []field {
	return []field{
		{path: "name", verdict: ignored, note: "the folder's name is the deployment's name"},
		{path: "version", verdict: ignored, note: "obsolete, docker compose ignores it too"},
		{path: "services", verdict: honoured},
		{path: "networks", verdict: honoured},
		{path: "volumes", verdict: honoured},
		{path: "configs", verdict: honoured},
		{path: "secrets", verdict: honoured},
		{path: "include", verdict: honoured, note: "compose files inside the deployment's folder"},
		{path: "include.[].path", verdict: honoured},
		{path: "include.[].project_directory", verdict: honoured},
		{path: "include.[].env_file", verdict: honoured},
		{path: "models", verdict: notPlanned, note: "run the model as a service"},
	}
}

func serviceFields() []field {
	const s = "services.*"
	return []field{
		{path: s, verdict: honoured, note: "letters, digits, `.`, `_` and `-`, at most 63 bytes"},
		{path: s + ".image", verdict: honoured, note: "required"},
		{path: s + ".build", verdict: ignored, note: "images are pulled, never built; a service without `image` is refused"},
		{path: s + ".pull_policy", verdict: honoured,
			note: "`always`, `missing` (default), `if_not_present`, `never`; `build` is treated as `missing`, and `daily`, `weekly` and `every_…` as `always`"},
		{path: s + ".pull_refresh_after", verdict: ignored, note: "change the tag or digest in the repository"},
		{path: s + ".platform", verdict: ignored,
			note: "each node pulls the image for its own platform; for a single-platform image, use deploy.placement.constraints with a node label"},
		{path: s + ".container_name", verdict: honoured, lenient: true, check: checkContainerName,
			note: "becomes a network alias of the service; containers get generated names"},
		{path: s + ".depends_on", verdict: honoured},
		{path: s + ".depends_on.*", verdict: honoured},
		{path: s + ".depends_on.*.condition", verdict: honoured, note: "applies to the first replica of each new version, and to the retry of a failed job; " +
			"a `service_completed_successfully` dependency runs once for each of its own versions"},
		{path: s + ".depends_on.*.required", verdict: honoured},
		{path: s + ".depends_on.*.restart", verdict: honoured, note: "[replaces the service](../deploy/rollouts.md#clients-that-cache-addresses) " +
			"after the dependency was updated or got another address; no effect on a job"},
		{path: s + ".restart", verdict: honoured, note: "`no`, `always`, `unless-stopped`, `on-failure[:max]`; " +
			"`deploy.restart_policy` takes precedence; if neither is set, a replica that exits is replaced"},
		{path: s + ".scale", verdict: honoured, note: "same as `deploy.replicas`"},
		{path: s + ".profiles", verdict: honoured,
			note: "the service runs only if one of its profiles is listed in `COMPOSE_PROFILES` in the environment file, or in `profiles` in `jaco.yaml`"},
		{path: s + ".extends", verdict: honoured, note: "a service in this file, or in another file in the deployment's folder"},
		{path: s + ".extends.service", verdict: honoured},
		{path: s + ".extends.file", verdict: honoured},
		{path: s + ".develop", verdict: ignored, note: "used only by docker compose"},
		{path: s + ".attach", verdict: ignored, note: "used only by docker compose"},
		{path: s + ".provider", verdict: notPlanned, note: "run it as a container"},
		{path: s + ".models", verdict: notPlanned, note: "run the model as a service"},
		{path: s + ".pre_start", verdict: planned, note: "do it in the entrypoint"},
		{path: s + ".post_start", verdict: honoured, note: "a failing command stops the container; each command has a 5-minute timeout"},
		{path: s + ".post_start.[].command", verdict: honoured, check: checkCommand},
		{path: s + ".post_start.[].user", verdict: honoured},
		{path: s + ".post_start.[].privileged", verdict: honoured, note: "`true` needs `allow: privileged`"},
		{path: s + ".post_start.[].working_dir", verdict: honoured},
		{path: s + ".post_start.[].environment", verdict: honoured},
		{path: s + ".post_start.[].environment.*", verdict: honoured},
		{path: s + ".pre_stop", verdict: honoured,
			note: "runs within `stop_grace_period`; a failing command does not delay the stop; not run if the container exits on its own"},
		{path: s + ".pre_stop.[].command", verdict: honoured, check: checkCommand},
		{path: s + ".pre_stop.[].user", verdict: honoured},
		{path: s + ".pre_stop.[].privileged", verdict: honoured, note: "`true` needs `allow: privileged`"},
		{path: s + ".pre_stop.[].working_dir", verdict: honoured},
		{path: s + ".pre_stop.[].environment", verdict: honoured},
		{path: s + ".pre_stop.[].environment.*", verdict: honoured},
		{path: s + ".logging", verdict: honoured, note: "default `json-file` with 3 files of 10 MiB"},
		{path: s + ".logging.driver", verdict: honoured, note: "`awslogs` and `gcplogs` need `allow: logging:DRIVER`"},
		{path: s + ".logging.options", verdict: honoured},
		{path: s + ".logging.options.*", verdict: honoured, note: "a node or mesh address, or a socket or file on the node, needs `allow: logging:DRIVER`"},
		{path: s + ".labels", verdict: honoured, note: "`sh.jaco.*` is refused"},
		{path: s + ".labels.*", verdict: honoured},
		{path: s + ".label_file", verdict: honoured, note: "inside the deployment's folder; `labels` takes precedence"},
		{path: s + ".annotations", verdict: honoured},
		{path: s + ".annotations.*", verdict: honoured,
			note: "keys that a runtime interprets need `allow: annotation:KEY`, see [Annotations](../approve/privileges.md#annotations)"},
	}
}

func processFields() []field {
	const s = "services.*"
	return []field{
		{path: s + ".command", verdict: honoured, check: checkCommand},
		{path: s + ".entrypoint", verdict: honoured, check: checkCommand},
		{path: s + ".environment", verdict: honoured,
			note: "values may be [templates](templates.md); a variable without a value is read from the environment file, never from the host"},
		{path: s + ".environment.*", verdict: honoured},
		{path: s + ".env_file", verdict: honoured, note: "inside the deployment's folder; `*.sops.env` needs `allow: env-secrets`"},
		{path: s + ".env_file.[].path", verdict: honoured},
		{path: s + ".env_file.[].required", verdict: honoured},
		{path: s + ".env_file.[].format", verdict: honoured, note: "`raw`: values are literal, including quotes and `$`"},
		{path: s + ".working_dir", verdict: honoured},
		{path: s + ".user", verdict: honoured},
		{path: s + ".group_add", verdict: honoured},
		{path: s + ".umask", verdict: notPlanned, note: "set it in the entrypoint"},
		{path: s + ".hostname", verdict: honoured,
			note: "may be a [template](templates.md); dropped if it is a name of another service, because the container could not resolve that service"},
		{path: s + ".domainname", verdict: honoured},
		{path: s + ".init", verdict: honoured},
		{path: s + ".stop_signal", verdict: honoured},
		{path: s + ".stop_grace_period", verdict: honoured, note: "default 10s", check: checkDuration},
		{path: s + ".x-jaco-drain", verdict: honoured, note: "how long a replica keeps serving after it stops receiving new clients; at most 10m", check: checkDrain},
		{path: s + "." + CanaryField, verdict: honoured,
			note: "how long to [compare the errors](../deploy/rollouts.md#roll-back-a-release-that-returns-errors) of each new replica with the old replicas; 30s to 1h"},
		{path: s + "." + replaceUnhealthyField, verdict: honoured,
			note: "`true`, `false`, or how long a replica may stay unhealthy before it is replaced; 30s by default, and `false` for a service with data"},
		{path: s + "." + LeaveDataField, verdict: honoured,
			note: "paths in the container whose earlier data the service no longer needs; see [Volumes](../data/volumes.md#remove-or-change-a-mount)"},
		{path: s + "." + ShareWritesField, verdict: honoured,
			note: "host paths, or targets of external volumes, to which other deployments may write too; see [Host paths](../data/host-paths.md#one-writer)"},
		{path: s + ".x-jaco-timeout", verdict: honoured,
			note: "the [time limit](../deploy/jobs.md#limit-the-time-of-a-run) for each run of a job or one-shot service, such as `10m`"},
		{path: s + ".x-jaco-update", verdict: honoured,
			note: "checks for newer images and applies them by a signed commit; see [Update images](../deploy/image-updates.md)"},
		{path: s + ".x-jaco-update.tag", verdict: honoured, note: "a version range such as `semver:^1.4`, " +
			"`digest` to keep the tag and follow its newest image, `set` to take the tag from CI, or `manual` to take the tag from `images.env` without the bot"},
		{path: s + ".tty", verdict: honoured, lenient: true, check: checkFlag, note: "a change applies only to replicas that start later"},
		{path: s + ".stdin_open", verdict: honoured, lenient: true, check: checkFlag,
			note: "standard input stays open but receives no data; a change applies only to replicas that start later"},
		{path: s + ".healthcheck", verdict: honoured, note: "JACO also runs the check before Docker's first interval has passed"},
		{path: s + ".healthcheck.disable", verdict: honoured},
		{path: s + ".healthcheck.test", verdict: honoured},
		{path: s + ".healthcheck.interval", verdict: honoured, note: "default: the image's value, or 30s", check: checkDuration},
		{path: s + ".healthcheck.timeout", verdict: honoured, note: "default: the image's value, or 30s", check: checkDuration},
		{path: s + ".healthcheck.retries", verdict: honoured, note: "default: the image's value, or 3"},
		{path: s + ".healthcheck.start_period", verdict: honoured, note: "default: the image's value", check: checkDuration},
		{path: s + ".healthcheck.start_interval", verdict: ignored, note: "JACO checks a replica as soon as it starts"},
		{path: s + "." + NodeCheckField, verdict: honoured,
			note: "an [HTTP or TCP check](rollout-rules.md#node-healthchecks) that the node makes in place of Docker's healthcheck"},
		{path: s + "." + NodeCheckField + ".disable", verdict: honoured, note: "turns off a check from `extends` or an earlier file"},
		{path: s + "." + NodeCheckField + ".path", verdict: honoured, note: "the path to request; without it, the node only connects"},
		{path: s + "." + NodeCheckField + ".port", verdict: honoured, note: "default: the container port of the service's routes"},
		{path: s + "." + NodeCheckField + ".host", verdict: honoured,
			note: "the request's host name; default: the domain of the service's first HTTP route"},
		{path: s + "." + NodeCheckField + ".scheme", verdict: honoured,
			note: "`http` or `https`; default: the `scheme` of that route"},
		{path: s + "." + NodeCheckField + ".interval", verdict: honoured, note: "default: the value in `healthcheck`, or 30s; at least 1s"},
		{path: s + "." + NodeCheckField + ".timeout", verdict: honoured, note: "default: the value in `healthcheck`, or 30s"},
		{path: s + "." + NodeCheckField + ".retries", verdict: honoured, note: "default: the value in `healthcheck`, or 3"},
		{path: s + "." + NodeCheckField + ".start_period", verdict: honoured, note: "default: the value in `healthcheck`, or 0s"},
		{path: s + "." + NodeCheckField + ".start_interval", verdict: ignored, note: "JACO checks a starting replica at least once a second"},
	}
}

func serviceNetworkFields() []field {
	const s = "services.*"
	const n = s + ".networks.*"
	return []field{
		{path: s + ".networks", verdict: honoured, note: "defaults to the network `default`"},
		{path: n, verdict: honoured},
		{path: n + ".aliases", verdict: honoured, note: "resolved on every node"},
		{path: n + ".driver_opts", verdict: ignored, note: "has no effect in JACO"},
		{path: n + ".gw_priority", verdict: ignored, note: "has no effect in JACO"},
		{path: n + ".interface_name", verdict: ignored, note: "has no effect in JACO"},
		{path: n + ".ipv4_address", verdict: honoured, checkedOnly: true,
			note: addressesAreAllocated + "; the deployment is refused if a setting or mounted file refers to the address"},
		{path: n + ".ipv6_address", verdict: honoured, checkedOnly: true, note: "same as `ipv4_address`"},
		{path: n + ".link_local_ips", verdict: ignored, note: addressesAreAllocated},
		{path: n + ".mac_address", verdict: ignored, note: addressesAreAllocated},
		{path: n + ".priority", verdict: ignored, note: "has no effect in JACO"},
		{path: n + ".use_service_name_alias", verdict: ignored, note: "a service's name always resolves"},
		{path: s + ".network_mode", verdict: honoured,
			note: "`none`; `bridge` means the network `default`; `service:NAME` runs on the same node as that service; `host` needs `allow: network_mode:host`"},
		{path: s + ".mac_address", verdict: ignored, note: addressesAreAllocated},
		{path: s + ".ports", verdict: honoured,
			note: "published on each replica's node, so a fixed host port limits the service to one replica per node; ranges are expanded"},
		{path: s + ".ports.[]", verdict: honoured, check: checkPort},
		{path: s + ".ports.[].target", verdict: honoured},
		{path: s + ".ports.[].published", verdict: honoured,
			note: "a single port, chosen by Docker if omitted; 7000/tcp and 7080/tcp are reserved, and 53 needs a host address"},
		{path: s + ".ports.[].host_ip", verdict: honoured},
		{path: s + ".ports.[].protocol", verdict: honoured, note: "`tcp`, `udp`"},
		{path: s + ".ports.[].mode", verdict: honoured, note: "`host` and `ingress` are equivalent, as in docker compose"},
		{path: s + ".ports.[].name", verdict: ignored, note: "has no effect"},
		{path: s + ".ports.[].app_protocol", verdict: ignored, note: "has no effect"},
		{path: s + ".expose", verdict: honoured, lenient: true,
			note: "shows the ports to a proxy such as Traefik, and restricts nothing; a change applies only to replicas that start later"},
		{path: s + ".links", verdict: honoured, lenient: true, note: "`service:alias` adds an alias for that service on the networks that both services share; a link also orders the start"},
		{path: s + ".external_links", verdict: notPlanned, note: "put both services into one deployment"},
		{path: s + ".extra_hosts", verdict: honoured},
		{path: s + ".extra_hosts.*", verdict: honoured, note: "an IP address, or `host-gateway` for the node; connecting to the node needs `allow: host-gateway`"},
		{path: s + ".dns", verdict: honoured, note: "IP addresses; the node queries them instead of its own resolvers for names outside the cluster"},
		{path: s + ".dns_opt", verdict: honoured, note: "appended to the node's options"},
		{path: s + ".dns_search", verdict: honoured, note: "a single `.` disables search domains"},
	}
}

func storageFields() []field {
	const s = "services.*"
	const v = s + ".volumes.[]"
	return []field{
		{path: s + ".volumes", verdict: honoured,
			note: "named and anonymous volumes and tmpfs; a host path needs `allow: bind:PATH`, except read-only `/etc/localtime` and `/etc/timezone`"},
		{path: v, verdict: honoured, check: checkVolume},
		{path: v + ".type", verdict: honoured, note: "`volume`, `tmpfs`, `bind`"},
		{path: v + ".source", verdict: honoured},
		{path: v + ".target", verdict: honoured},
		{path: v + ".read_only", verdict: honoured},
		{path: v + ".volume", verdict: honoured},
		{path: v + ".volume.nocopy", verdict: honoured},
		{path: v + ".volume.subpath", verdict: honoured, note: "needs Docker 26 or later; the path must exist"},
		{path: v + ".volume.labels", verdict: ignored, note: "label the volume under volumes"},
		{path: v + ".tmpfs", verdict: honoured},
		{path: v + ".tmpfs.size", verdict: honoured, check: checkBytes},
		{path: v + ".tmpfs.mode", verdict: honoured},
		{path: v + ".bind", verdict: honoured},
		{path: v + ".bind.propagation", verdict: honoured},
		{path: v + ".bind.create_host_path", verdict: honoured, note: "`false`: the path must exist"},
		{path: v + ".bind.selinux", verdict: honoured, note: "also `z` and `Z`; see [SELinux](#selinux)"},
		{path: v + ".bind.recursive", verdict: notPlanned, note: "mounts below the path are always included; remove it"},
		{path: v + ".image", verdict: planned, note: "put the files into the image"},
		{path: v + ".consistency", verdict: ignored, note: "has no effect on Linux"},
		{path: s + ".tmpfs", verdict: honoured},
		{path: s + ".shm_size", verdict: honoured, check: checkBytes},
		{path: s + ".read_only", verdict: honoured},
		{path: s + ".configs", verdict: honoured, note: "files, mounted read-only"},
		{path: s + ".configs.[].source", verdict: honoured},
		{path: s + ".configs.[].target", verdict: honoured, note: "default `/<source>`"},
		{path: s + ".configs.[].uid", verdict: honoured, note: "a number; default 0"},
		{path: s + ".configs.[].gid", verdict: honoured, note: "a number; default 0"},
		{path: s + ".configs.[].mode", verdict: honoured, note: "default 0444"},
		{path: s + ".secrets", verdict: honoured, note: "files on a tmpfs on the node, mounted read-only"},
		{path: s + ".secrets.[].source", verdict: honoured},
		{path: s + ".secrets.[].target", verdict: honoured, note: "default `/run/secrets/<source>`; a relative path is below `/run/secrets`"},
		{path: s + ".secrets.[].uid", verdict: honoured, note: "a number; default 0"},
		{path: s + ".secrets.[].gid", verdict: honoured, note: "a number; default 0"},
		{path: s + ".secrets.[].mode", verdict: honoured, note: "default 0444"},
		{path: s + ".storage_opt", verdict: honoured, note: "if Docker's storage driver supports the option"},
		{path: s + ".storage_opt.*", verdict: honoured},
		{path: s + ".volumes_from", verdict: notPlanned, note: "mount the same named volume in both services"},
	}
}

func isolationFields() []field {
	const s = "services.*"
	return []field{
		{path: s + ".cap_drop", verdict: honoured},
		{path: s + ".cap_add", verdict: honoured, note: "each capability outside Docker's default set needs `allow: cap:NAME`"},
		{path: s + ".privileged", verdict: honoured, note: "`true` needs `allow: privileged`"},
		{path: s + ".security_opt", verdict: honoured, note: "`no-new-privileges`; `seccomp:unconfined`, `apparmor`, `label` need `allow: security_opt`"},
		{path: s + ".devices", verdict: honoured, note: "needs `allow: devices`"},
		{path: s + ".devices.[].source", verdict: honoured},
		{path: s + ".devices.[].target", verdict: honoured},
		{path: s + ".devices.[].permissions", verdict: honoured},
		{path: s + ".device_cgroup_rules", verdict: honoured, note: "needs `allow: devices`"},
		{path: s + ".gpus", verdict: honoured, note: "needs `allow: devices`; place the service on nodes that have the devices"},
		{path: s + ".gpus.[].capabilities", verdict: honoured},
		{path: s + ".gpus.[].count", verdict: honoured},
		{path: s + ".gpus.[].device_ids", verdict: honoured},
		{path: s + ".gpus.[].driver", verdict: honoured},
		{path: s + ".gpus.[].options", verdict: honoured},
		{path: s + ".gpus.[].options.*", verdict: honoured},
		{path: s + ".pid", verdict: honoured, note: "only `host`; needs `allow: pid:host`"},
		{path: s + ".ipc", verdict: honoured, note: "only `host`; needs `allow: ipc:host`"},
		{path: s + ".uts", verdict: honoured, note: "only `host`; needs `allow: uts:host`"},
		{path: s + ".userns_mode", verdict: honoured, note: "only `host`; needs `allow: userns_mode:host`"},
		{path: s + ".cgroup", verdict: planned, note: noPrivilegeYet},
		{path: s + ".runtime", verdict: honoured, note: "any runtime other than `runc` needs `allow: runtime:NAME`"},
		{path: s + ".cgroup_parent", verdict: notPlanned, note: "replicas cannot choose their parent cgroup; remove it"},
		{path: s + ".use_api_socket", verdict: notPlanned, note: "access to the Docker socket gives full control of the node; remove it"},
		{path: s + ".credential_spec", verdict: notPlanned, note: windowsOnly},
		{path: s + ".isolation", verdict: notPlanned, note: windowsOnly},
		{path: s + ".sysctls", verdict: honoured},
		{path: s + ".sysctls.*", verdict: honoured},
		{path: s + ".ulimits", verdict: honoured},
		{path: s + ".ulimits.*", verdict: honoured},
		{path: s + ".ulimits.*.soft", verdict: honoured},
		{path: s + ".ulimits.*.hard", verdict: honoured},
		{path: s + ".oom_kill_disable", verdict: ignored, note: "kernels with cgroup v2 have no such setting"},
		{path: s + ".oom_score_adj", verdict: honoured, note: "a negative value needs `allow: oom_score_adj`"},
		{path: s + ".blkio_config", verdict: honoured},
		{path: s + ".blkio_config.weight", verdict: honoured},
		{path: s + ".blkio_config.weight_device", verdict: honoured},
		{path: s + ".blkio_config.weight_device.[].path", verdict: honoured},
		{path: s + ".blkio_config.weight_device.[].weight", verdict: honoured},
		{path: s + ".blkio_config.device_read_bps", verdict: honoured},
		{path: s + ".blkio_config.device_read_bps.[].path", verdict: honoured},
		{path: s + ".blkio_config.device_read_bps.[].rate", verdict: honoured},
		{path: s + ".blkio_config.device_write_bps", verdict: honoured},
		{path: s + ".blkio_config.device_write_bps.[].path", verdict: honoured},
		{path: s + ".blkio_config.device_write_bps.[].rate", verdict: honoured},
		{path: s + ".blkio_config.device_read_iops", verdict: honoured},
		{path: s + ".blkio_config.device_read_iops.[].path", verdict: honoured},
		{path: s + ".blkio_config.device_read_iops.[].rate", verdict: honoured},
		{path: s + ".blkio_config.device_write_iops", verdict: honoured},
		{path: s + ".blkio_config.device_write_iops.[].path", verdict: honoured},
		{path: s + ".blkio_config.device_write_iops.[].rate", verdict: honoured},
		{path: s + ".cpu_count", verdict: ignored, note: "applies only to Windows containers"},
		{path: s + ".cpu_percent", verdict: ignored, note: "applies only to Windows containers"},
		{path: s + ".cpu_period", verdict: honoured},
		{path: s + ".cpu_quota", verdict: honoured},
		{path: s + ".cpu_rt_period", verdict: notPlanned, note: useCPULimit},
		{path: s + ".cpu_rt_runtime", verdict: notPlanned, note: useCPULimit},
		{path: s + ".cpu_shares", verdict: honoured,
			note: "with cgroup v2 and runc 1.1, a value below about 2600 gives less weight than no value"},
		{path: s + ".cpus", verdict: honoured, note: "same as `deploy.resources.limits.cpus`", check: checkCPUs},
		{path: s + ".cpuset", verdict: honoured},
		{path: s + ".mem_limit", verdict: honoured, note: "same as `deploy.resources.limits.memory`", check: checkBytes},
		{path: s + ".mem_reservation", verdict: honoured, note: "same as `deploy.resources.reservations.memory`", check: checkBytes},
		{path: s + ".mem_swappiness", verdict: ignored, note: "kernels with cgroup v2 have no such setting"},
		{path: s + ".memswap_limit", verdict: honoured, note: "`-1`: unlimited", check: checkSwap},
		{path: s + ".pids_limit", verdict: honoured, note: "same as `deploy.resources.limits.pids`"},
	}
}

func deployFields() []field {
	const d = "services.*.deploy"
	return []field{
		{path: d, verdict: honoured},
		{path: d + ".mode", verdict: honoured, note: "`replicated` (default), `global`; `replicated-job` and `global-job` run to completion, once for each version"},
		{path: d + ".replicas", verdict: honoured, note: "default 1"},
		{path: d + ".labels", verdict: ignored, note: "only templates read these labels; to label containers, use labels"},
		{path: d + ".endpoint_mode", verdict: ignored, note: "a service's name always resolves to its replicas' addresses"},
		{path: d + ".placement", verdict: honoured},
		{path: d + ".placement.constraints", verdict: honoured, note: "`node.hostname` and `node.labels.*` with `==` and `!=`; `node.role` has no effect"},
		{path: d + ".placement.max_replicas_per_node", verdict: honoured},
		{path: d + ".placement.preferences", verdict: honoured,
			note: "applied in order, before spreading over zones and nodes; running replicas move only when they are rebalanced"},
		{path: d + ".placement.preferences.[].spread", verdict: honoured, note: "`node.labels.NAME`; nodes without the label form one group"},
		{path: d + ".resources", verdict: honoured},
		{path: d + ".resources.limits", verdict: honoured},
		{path: d + ".resources.limits.cpus", verdict: honoured, check: checkCPUs},
		{path: d + ".resources.limits.memory", verdict: honoured, check: checkBytes},
		{path: d + ".resources.limits.pids", verdict: honoured},
		{path: d + ".resources.reservations", verdict: honoured},
		{path: d + ".resources.reservations.cpus", verdict: honoured, check: checkCPUs},
		{path: d + ".resources.reservations.memory", verdict: honoured, check: checkBytes},
		{path: d + ".resources.reservations.devices", verdict: honoured, note: "needs `allow: devices`; place the service on nodes that have the devices"},
		{path: d + ".resources.reservations.devices.[].capabilities", verdict: honoured},
		{path: d + ".resources.reservations.devices.[].count", verdict: honoured},
		{path: d + ".resources.reservations.devices.[].device_ids", verdict: honoured},
		{path: d + ".resources.reservations.devices.[].driver", verdict: honoured},
		{path: d + ".resources.reservations.devices.[].options", verdict: honoured},
		{path: d + ".resources.reservations.devices.[].options.*", verdict: honoured},
		{path: d + ".resources.reservations.generic_resources", verdict: notPlanned, note: "use deploy.placement.constraints on a node label"},
		{path: d + ".restart_policy", verdict: honoured},
		{path: d + ".restart_policy.condition", verdict: honoured, note: "`any` (default), `on-failure`, `none`"},
		{path: d + ".restart_policy.delay", verdict: honoured, note: "default: 1s, doubling to 1m", check: checkDuration},
		{path: d + ".restart_policy.max_attempts", verdict: honoured},
		{path: d + ".restart_policy.window", verdict: honoured, check: checkDuration},
		{path: d + ".update_config", verdict: honoured},
		{path: d + ".update_config.order", verdict: honoured,
			note: "default `start-first`; `stop-first` with a fixed host port, a named volume or a writable host path, or if no node has room for both replicas"},
		{path: d + ".update_config.parallelism", verdict: honoured, note: "default 1; 0 is all at once"},
		{path: d + ".update_config.delay", verdict: honoured, check: checkDuration},
		{path: d + ".update_config.monitor", verdict: honoured,
			note: "how long a new replica must stay healthy before the update continues; default 5s, or 0s with a healthcheck", check: checkDuration},
		{path: d + ".update_config.max_failure_ratio", verdict: honoured, note: "default 0"},
		{path: d + ".update_config.failure_action", verdict: honoured, note: "`rollback` (default), `pause`, `continue`"},
		{path: d + ".rollback_config", verdict: honoured, note: "replaces `update_config` from a rollback to this revision until the next commit"},
		{path: d + ".rollback_config.order", verdict: honoured, note: "as in `update_config`"},
		{path: d + ".rollback_config.parallelism", verdict: honoured, note: "default 1; 0 is all at once"},
		{path: d + ".rollback_config.delay", verdict: honoured, check: checkDuration},
		{path: d + ".rollback_config.monitor", verdict: honoured, note: "as in `update_config`", check: checkDuration},
		{path: d + ".rollback_config.max_failure_ratio", verdict: honoured, note: "default 0"},
		{path: d + ".rollback_config.failure_action", verdict: honoured, note: "`pause` (default), `continue`; `rollback` is treated as `pause`"},
	}
}

func networkFields() []field {
	const n = "networks.*"
	return []field{
		{path: n, verdict: honoured, note: "a bridge network that belongs to the deployment"},
		{path: n + ".driver", verdict: honoured, note: "`bridge` or `overlay`, which are equivalent; other drivers are refused"},
		{path: n + ".internal", verdict: honoured},
		{path: n + ".labels", verdict: honoured, note: "`sh.jaco.*` is refused"},
		{path: n + ".labels.*", verdict: honoured},
		{path: n + ".name", verdict: honoured, note: "needs `allow: network:NAME`"},
		{path: n + ".external", verdict: honoured,
			note: "a network from another deployment, from `networks` in `cluster.yaml`, or on the node; needs `allow: network:NAME`"},
		{path: n + ".external.name", verdict: honoured, note: "same as `name` with `external: true`"},
		{path: n + ".attachable", verdict: ignored, note: "has no effect in JACO"},
		{path: n + ".driver_opts", verdict: honoured, checkedOnly: true},
		{path: n + ".driver_opts.*", verdict: honoured, checkedOnly: true,
			note: "JACO creates the bridges itself; options that isolate containers or encrypt traffic are refused"},
		{path: n + ".enable_ipv4", verdict: ignored, note: "networks always have IPv4"},
		{path: n + ".enable_ipv6", verdict: ignored, note: "containers communicate over IPv4 only"},
		{path: n + ".ipam", verdict: ignored, note: addressesAreAllocated},
	}
}

func volumeFields() []field {
	const v = "volumes.*"
	return []field{
		{path: v, verdict: honoured, note: "stored on one node as `jaco_<deployment>_<name>`; the service runs on that node"},
		{path: v + ".driver", verdict: honoured, note: "any driver other than `local` needs `allow: volume-driver:NAME`"},
		{path: v + ".labels", verdict: honoured, note: "`sh.jaco.*` is refused"},
		{path: v + ".labels.*", verdict: honoured},
		{path: v + ".x-jaco-prune", verdict: honoured, note: "`true`: the volume may be removed once no revision declares it"},
		{path: v + ".x-jaco-from", verdict: honoured, note: "`OLD/data`: takes over the volume `data` of the deployment OLD; " +
			"`/srv/db`: [copies that host path](../data/host-paths.md#replace-a-host-path-with-a-volume); `none`: starts empty"},
		{path: v + ".x-jaco-shared", verdict: honoured,
			note: "`true`: the replicas of a service share it on one node; `false`: each has its own copy"},
		{path: v + ".x-jaco-home", verdict: honoured, note: "the node whose copy is used when several nodes have the volume"},
		{path: v + ".x-jaco-node", verdict: honoured, note: "moves the data to this node; see [Volumes](../data/volumes.md#move-a-volume)"},
		{path: v + ".name", verdict: honoured, note: "needs `allow: volume:NAME`"},
		{path: v + ".external", verdict: honoured, note: "must exist on the node; needs `allow: volume:NAME`"},
		{path: v + ".external.name", verdict: honoured, note: "same as `name` with `external: true`"},
		{path: v + ".driver_opts", verdict: honoured, note: "needs `allow: volume-driver:local`, or `allow: bind:PATH` if it binds a host path"},
		{path: v + ".driver_opts.*", verdict: honoured},
	}
}

func secretFields() []field {
	const s = "secrets.*"
	const ours = "secrets and configs cannot be shared between deployments; use file"
	return []field{
		{path: s, verdict: honoured, note: "an encrypted file in the deployment's folder"},
		{path: s + ".file", verdict: honoured,
			note: "`*.sops.env`, `*.sops.yaml`, `*.sops.json`, or any other `*.sops.*` for a single value; a plaintext file needs `allow: clear-secrets`"},
		{path: s + ".environment", verdict: honoured, note: "a variable from the environment file, which may be [encrypted](../deploy/secrets.md#encrypted-variables)"},
		{path: s + ".external", verdict: notPlanned, note: ours},
		{path: s + ".name", verdict: ignored, note: "names are local to the deployment"},
		{path: s + ".labels", verdict: ignored, note: "has no effect in JACO"},
		{path: s + ".driver", verdict: notPlanned, note: "use file"},
		{path: s + ".driver_opts", verdict: notPlanned, note: "use file"},
		{path: s + ".template_driver", verdict: notPlanned, note: "use file"},
	}
}

func configFields() []field {
	const c = "configs.*"
	const ours = "secrets and configs cannot be shared between deployments; use file"
	return []field{
		{path: c, verdict: honoured},
		{path: c + ".file", verdict: honoured, note: "inside the deployment's folder"},
		{path: c + ".content", verdict: honoured},
		{path: c + ".environment", verdict: honoured, note: "a variable from the environment file, never from the host"},
		{path: c + ".external", verdict: notPlanned, note: ours},
		{path: c + ".name", verdict: ignored, note: "names are local to the deployment"},
		{path: c + ".labels", verdict: ignored, note: "has no effect in JACO"},
		{path: c + ".template_driver", verdict: notPlanned, note: "use content"},
	}
}
