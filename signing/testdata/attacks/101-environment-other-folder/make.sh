source "$here/environments.sh"
start_app
file deployments/app/env/prod/compose.yaml "$(compose evil:1)"$'\n'
variables app staging A=2
commit carol "Both folders" change
