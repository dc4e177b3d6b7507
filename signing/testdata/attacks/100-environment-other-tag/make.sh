source "$here/environments.sh"
start_app
deploy app app:2
commit carol "Shared file" change
tag carol approve/app@prod/2 change by-carol
tag alice approve/app@staging/2 change for-staging
tag alice approve/app/2 change bare
tag alice approve/all/2 change bare-all
tag alice approve/app@prod/3 change promote
