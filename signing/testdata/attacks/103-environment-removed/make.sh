source "$here/environments.sh"
start
branch side
deploy app evil:1
variables app staging A=1
commit alice "Only for staging"
git rm -rq deployments/app/env
commit carol "For every cluster"
back main
merge carol "Merge" side -- merged
