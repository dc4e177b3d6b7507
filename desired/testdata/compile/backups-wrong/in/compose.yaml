services:
  a:
    image: a
    volumes: [one:/1, two:/2, three:/3, four:/4, five:/5, six:/6, seven:/7, eight:/8, nine:/9, ten:/10]
  b:
    image: b
    volumes: [two:/2]
  many:
    image: many
    deploy: {replicas: 2}
    volumes: [each:/each, restored:/restored, together:/together]
volumes:
  one: {x-jaco-backup: {database: oracle}}
  two: {x-jaco-backup: {schedule: "1 2 3 4 5", verify: {check: "true"}}}
  three: {x-jaco-backup: {schedule: "1 2 * * *", dump: {command: dump}}}
  four: {x-jaco-backup: {schedule: "1 2 * * *", verify: {restore: load}, keep: {daily: 0}, unknown: 1}}
  five: {x-jaco-backup: {schedule: {cron: "61 2 * * *", missed_fires: all}, jitter: 2 days}}
  six: {x-jaco-backup: {schedule: "1 2 * * *", dump: {service: b, command: dump}, verify: {restore: load}}}
  seven: {x-jaco-restore: yesterday}
  eight: {x-jaco-restore: {from: main}}
  nine: {x-jaco-restore: latest, x-jaco-from: old/data}
  ten: {x-jaco-restore: [latest]}
  each: {x-jaco-backup: {schedule: "1 2 * * *"}}
  restored: {x-jaco-restore: latest}
  together: {x-jaco-shared: true, x-jaco-backup: {schedule: "1 2 * * *"}}
