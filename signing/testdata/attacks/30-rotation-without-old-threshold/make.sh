threshold=2
start
cp "$keys/mallory.pub" keys/bob.pub
policy 2 >trust.yaml
commit alice "Bob has a new key" change
deploy shop evil:1
commit alice "And now" tip
tag mallory approve/shop/1 HEAD tag
