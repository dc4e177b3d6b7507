source "$here/environments.sh"
settings+=$'\nallow: [{deployment: app, privileges: [privileged]}]'
start_app
file deployments/app/env/staging/compose.yaml "$(compose evil:1)"$'\n    privileged: true\n'
commit carol "Privileged" change
