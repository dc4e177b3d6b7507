# Settings for this machine. Cluster-wide settings are in cluster.yaml in the fleet repository.
# The commented values are the defaults, except for the examples in name, advertise_address,
# webhook and credential_helpers. Both services read this file, so after a change run:
# systemctl restart jacod-edge jacod

# name: node-1                    # default: the host name up to the first dot
# advertise_address: 10.0.0.5     # default: chosen by init or join
# follow_address: false           # let the cluster switch to a changed address
# data_dir: /var/lib/jaco         # keys, raft log, trust store and git repository
# socket: /run/jaco/jaco.sock     # socket for the jaco command
# group: jaco                     # group that may use the socket
# listen: ":7000"                 # control port; other nodes connect to it
# http_listen: 127.0.0.1:7080     # health, metrics, webhook; loopback only
# engine: unix:///var/run/docker.sock

# webhook:
#   listen: ":9000"               # extra listener for an external git host
#   secret_file: /etc/jaco/webhook.secret

# credential_helpers:             # registry host: NAME of the program docker-credential-NAME
#   123456789012.dkr.ecr.eu-west-1.amazonaws.com: ecr-login

# wireguard:
#   mode: auto                    # auto | kernel | userspace
#   interface: jaco0
#   port: 51820                   # UDP; other nodes connect to it
#   mtu: 0                        # 0: detect from the network path to the peers

# log:
#   format: auto                  # auto | journal | json | text
#   level: info                   # debug | info | warn | error
