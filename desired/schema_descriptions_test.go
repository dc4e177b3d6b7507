package desired

// The descriptions that editors show. TestSchemas requires exactly one for each field of the parser.

const (
	aboutEncrypted = " The value is an armored age file, encrypted to the output of `jaco status recipient cluster`."
	aboutSecret    = " The value is an armored age file, or a name from secret_files in jacod.yaml."
)

var clusterDescriptions = map[string]string{
	"": "The settings of a JACO cluster.",

	"backup":                               "Backup targets, and backups of the cluster's own state.",
	"backup.cluster":                       "Backs up the cluster's own state, including its keys.",
	"backup.cluster.jitter":                "The maximum delay that is added to the schedule, such as 10m.",
	"backup.cluster.keep":                  "How many backups to keep. The default is {last: 5, daily: 7, weekly: 4, monthly: 6}.",
	"backup.cluster.keep.last":             "How many of the newest backups to keep.",
	"backup.cluster.keep.hourly":           "How many hourly backups to keep.",
	"backup.cluster.keep.daily":            "How many daily backups to keep.",
	"backup.cluster.keep.weekly":           "How many weekly backups to keep.",
	"backup.cluster.keep.monthly":          "How many monthly backups to keep.",
	"backup.cluster.keep.yearly":           "How many yearly backups to keep.",
	"backup.cluster.schedule":              `A cron expression such as "*/30 * * * *", or a mapping with the field cron.`,
	"backup.cluster.schedule.cron":         `A cron expression such as "15 3 * * *".`,
	"backup.cluster.schedule.missed_fires": "Whether to make one backup after missed times, or to skip them. The default is one.",
	"backup.cluster.schedule.timezone":     "The time zone of the cron expression, such as Europe/Berlin. The default is UTC.",
	"backup.cluster.to":                    "The name of the target. It is optional if there is only one target.",

	"backup.targets":                         "The places that store backups, by name. A target has exactly one of path, s3 and sftp.",
	"backup.targets.NAME.generation":         "Increase this number to start a new repository at the target. The default is 0.",
	"backup.targets.NAME.password":           "The target's password. By default it is derived from the cluster's secret." + aboutEncrypted,
	"backup.targets.NAME.path":               "A directory that is the same on every node, such as a mounted file server.",
	"backup.targets.NAME.previous_passwords": "Earlier values of password, which keep older backups readable.",
	"backup.targets.NAME.s3":                 "A bucket on an S3-compatible server.",
	"backup.targets.NAME.s3.access_key":      "The ID of the access key.",
	"backup.targets.NAME.s3.bucket":          "An existing bucket.",
	"backup.targets.NAME.s3.endpoint":        "A host, host:port, or a URL without a path.",
	"backup.targets.NAME.s3.insecure":        "Uses HTTP instead of HTTPS.",
	"backup.targets.NAME.s3.prefix":          "A prefix for all object names, such as jaco/.",
	"backup.targets.NAME.s3.region":          "The bucket's region. By default the server reports it.",
	"backup.targets.NAME.s3.secret_key":      "The secret access key." + aboutEncrypted,
	"backup.targets.NAME.sftp":               "A directory on an SSH server.",
	"backup.targets.NAME.sftp.host":          "A host name or an IP address.",
	"backup.targets.NAME.sftp.host_key":      "The keys that ssh-keyscan prints, one per line, without the host name.",
	"backup.targets.NAME.sftp.key":           "A private key without a passphrase." + aboutEncrypted,
	"backup.targets.NAME.sftp.path":          "An absolute path on the server.",
	"backup.targets.NAME.sftp.port":          "The server's port. The default is 22.",
	"backup.targets.NAME.sftp.user":          "The login name.",

	"dashboard":        "Serves the dashboard on every ingress node.",
	"dashboard.allow":  "The addresses and prefixes that may reach the login page. The default is all clients.",
	"dashboard.domain": "The dashboard's domain. No deployment may have a route on it.",
	"dashboard.login":  "The authentication method. The default is token.",
	"dashboard.tls":    "The source of the certificate: an ACME CA (auto, the default), or the cluster's CA (internal).",

	"ingress":                    "The settings of the reverse proxy.",
	"ingress.acme":               "The CA that issues certificates for routes with tls: auto.",
	"ingress.acme.ca":            "The https URL of the ACME directory. The default is Let's Encrypt.",
	"ingress.acme.eab":           "The external account binding, if the CA requires it.",
	"ingress.acme.eab.key_id":    "The key identifier that the CA issued.",
	"ingress.acme.eab.mac_key":   "The HMAC key that the CA issued." + aboutSecret,
	"ingress.acme.email":         "The contact address for the CA.",
	"ingress.acme.enabled":       "If false, JACO orders no certificates. The default is true.",
	"ingress.acme.staging_first": "Whether a new domain first gets a staging certificate: true, false, or the URL of the staging directory.",
	"ingress.trusted_proxies":    "The addresses and prefixes of load balancers whose X-Forwarded-For is trusted.",
	"ingress.webhook_domain":     "The domain that receives the git host's push webhook.",

	"networks":               "The networks that deployments share, by name.",
	"networks.NAME.internal": "Blocks traffic between the network and the outside.",

	"nodes":                   "The settings of each node, by name.",
	"nodes.NAME.availability": "Whether the node gets new replicas (active, the default), only keeps its replicas (pause), gives them up (drain), or leaves the cluster (removed).",
	"nodes.NAME.ingress":      "Whether the node serves routes. By default all nodes do, unless some node has ingress: true.",
	"nodes.NAME.labels":       "Labels for placement constraints and preferences.",

	"notifications":                          "Commit statuses and notifications.",
	"notifications.channels":                 "The receivers of notifications, by name. A channel has exactly one of url and url_secret.",
	"notifications.channels.NAME.events":     "The events to send. The default is all events.",
	"notifications.channels.NAME.insecure":   "Allows an http URL.",
	"notifications.channels.NAME.secret":     "The secret that signs the requests of a webhook channel." + aboutSecret,
	"notifications.channels.NAME.type":       "The payload format: signed JSON (webhook), or a Slack message (slack).",
	"notifications.channels.NAME.url":        "The URL to post to.",
	"notifications.channels.NAME.url_secret": "The URL to post to, if it must stay secret." + aboutSecret,
	"notifications.statuses":                 "Sends commit statuses to the git host.",
	"notifications.statuses.api":             "The base URL of the git host's API. The default is the API of github.com or gitlab.com.",
	"notifications.statuses.forge":           "The kind of git host.",
	"notifications.statuses.insecure":        "Allows an http URL in api.",
	"notifications.statuses.link":            "The URL that a status links to.",
	"notifications.statuses.repository":      "The repository, as owner/name.",
	"notifications.statuses.token":           "A token that may write commit statuses." + aboutSecret,

	"prune":                 "Limits on removing deployments.",
	"prune.max_deployments": "How many deployments one push may remove without the trailer Allow-Prune.",

	"rebalance": "Whether JACO moves replicas to spread them evenly. The default is true.",

	"registries":               "Credentials for image pulls, by image name prefix. The longest matching prefix applies.",
	"registries.NAME.password": "The registry password." + aboutEncrypted,
	"registries.NAME.username": "The registry user.",

	"sync":          "How the cluster follows the repository.",
	"sync.interval": "The poll interval, from 5s to 1h. The default is 30s.",

	"upgrade":          "The version of jacod that all nodes should run.",
	"upgrade.insecure": "Allows an http URL.",
	"upgrade.sha256":   "The SHA-256 of the binary, by architecture.",
	"upgrade.url":      "The URL of the binary. JACO replaces {arch} with the node's architecture.",
	"upgrade.version":  "The version, such as v1.5.0.",
}

var overlayDescriptions = map[string]string{
	"":            "JACO's settings for one deployment. They override the compose file.",
	"deployment":  "The name of the deployment's folder. Any other value is an error.",
	"environment": "The file with the values for ${VAR}. The default is .env.",
	"files":       "The compose files, instead of the default file. Later files override earlier files.",
	"profiles":    "The active compose profiles. They override COMPOSE_PROFILES.",

	"services":             "Settings for services of the compose file.",
	"services[].hosts":     "The nodes that may run the service. Only allowed with placement: hosts.",
	"services[].name":      "A service of the compose file.",
	"services[].networks":  "Overrides the service's networks.",
	"services[].placement": "Where replicas run: evenly across nodes (spread, the default), on few nodes (pack), on the listed nodes (hosts), or one on every node (global).",
	"services[].rebalance": "Whether JACO may move the service's replicas to spread them evenly. The default is true.",
	"services[].replicas":  "Overrides deploy.replicas.",

	"routes":                  "Makes services reachable from outside the cluster. A route has either domain (HTTP) or listen (TCP).",
	"routes[].allow":          "The addresses and prefixes of the clients that may use the route. The default is all clients.",
	"routes[].domain":         "The domain of an HTTP route, such as shop.example.com or *.example.com.",
	"routes[].idle_timeout":   "Closes a TCP connection that is idle for this long, such as 10m.",
	"routes[].listen":         "The port of a TCP route on every ingress node, such as 5432/tcp.",
	"routes[].local_first":    "Prefers replicas on the ingress node that received the request.",
	"routes[].max_body":       "The maximum size of a request body, such as 10m.",
	"routes[].path":           "The path prefix of an HTTP route. The default is /.",
	"routes[].port":           "The port on which the service's containers listen.",
	"routes[].proxy_protocol": "Sends the client's address to the service with the PROXY protocol. Only allowed with listen.",
	"routes[].scheme":         "The protocol between the ingress and the service. The default is http.",
	"routes[].service":        "The service that receives the traffic.",
	"routes[].strip_path":     "Removes the path prefix before the request is forwarded.",
	"routes[].timeout":        "How long to wait for the service's response headers, such as 30s.",
	"routes[].tls":            "The certificate: auto (the default), internal, off, or the name of a secret.",
}
