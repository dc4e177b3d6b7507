source "$here/environments.sh"
start
deploy app app:1
commit alice "Deploy app" app
variables app staging A=1
commit carol "Add staging" staging
deploy app app:2
commit alice "Update" update
