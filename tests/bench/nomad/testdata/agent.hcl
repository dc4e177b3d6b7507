# One node that is both server and client. It contacts no cloud metadata service, update server, Consul or Vault.
data_dir             = "{{.Dir}}/nomad-data"
bind_addr            = "{{.Address}}"
disable_update_check = true

advertise {
  http = "{{.Address}}"
  rpc  = "{{.Address}}"
  serf = "{{.Address}}"
}

server {
  enabled          = true
  bootstrap_expect = 1
}

client {
  enabled           = true
  servers           = ["{{.Address}}"]
  network_interface = "eth0"
  cpu_total_compute = 100000 # so that each container can have Docker's default CPU shares
  gc_max_allocs     = 200
  options = {
    "driver.allowlist"      = "docker"
    "fingerprint.allowlist" = "arch,cgroup,cpu,host,memory,network,nomad,signal,storage"
    "fingerprint.denylist"  = "env_aws,env_azure,env_digitalocean,env_gce,consul,vault"
  }
}

consul {
  auto_advertise   = false
  server_auto_join = false
  client_auto_join = false
}

plugin "docker" {
  config {
    endpoint = "{{.Engine.Host}}"
    gc { image = false }
  }
}
