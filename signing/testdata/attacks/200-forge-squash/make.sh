source "$here/forge.sh"
start
branch topic
deploy shop shop:2
commit nobody "Change of shop" head
tag alice approve/shop/pr-1-alice head tag-alice
tag bob approve/shop/pr-1-bob head tag-bob
back main
deploy blog blog:2
commit alice "Meanwhile" meanwhile
squash topic "Change of shop (#1)" squashed
deploy blog evil:1
commit hub "Update compose.yaml" edit
deploy wiki wiki:1
commit alice "Add wiki" tip
