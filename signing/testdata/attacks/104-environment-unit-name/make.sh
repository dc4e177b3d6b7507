source "$here/environments.sh"
start_app
deploy app--staging evil:1
commit alice "The name of another unit" clash
