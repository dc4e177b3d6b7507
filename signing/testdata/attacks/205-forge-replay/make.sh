source "$here/forge.sh"
start
branch topic
deploy blog blog:2
commit alice "With a hole" head
tag alice approve/blog/pr-1 head tag-head
back main
squash topic "With a hole (#1)" squashed
deploy blog blog:1
commit alice "Revert" reverted
squash topic "With a hole (#1)" tip
