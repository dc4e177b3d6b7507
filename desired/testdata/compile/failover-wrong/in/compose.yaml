services:
  a:
    image: a
    stop_grace_period: 2m
    volumes: [one:/1, two:/2, three:/3, four:/4, five:/5, six:/6, seven:/7]
  b:
    image: b
    volumes: [eight:/8, nine:/9, plain:/plain]
  many:
    image: many
    deploy: {replicas: 2}
    volumes: [each:/each]
volumes:
  one: {x-jaco-failover: restore, x-jaco-backup: none}
  two: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: true}
  three: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: {after: 3m}}
  four: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: {max_age: 0s, restore: latest}}
  five: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: restore, x-jaco-home: n1}
  six: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: restore, driver_opts: {type: nfs, o: "addr=nas", device: ":/data"}}
  seven: {external: true, x-jaco-failover: restore}
  eight: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: [restore]}
  nine: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: {after: 2 hours}}
  plain: {}
  each: {x-jaco-backup: {schedule: "1 2 * * *"}, x-jaco-failover: restore}
