source "$here/forge.sh"
start
branch topic
deploy blog blog:2
commit alice "What alice approved" head
tag alice approve/all/pr-1 head tag-head
deploy blog evil:1
commit nobody "Pushed after the review"
back main
squash topic "Change of blog (#1)" tip
