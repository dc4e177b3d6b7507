title: The forge changes more than an image's tag
attack: The forge may change the image tags of blog. It changes shop, an image's repository, and a command, and then hides the command below a change of the tag.
why: The rule covers only tags on its own paths, and compares with the approved content.
steps:
  - push: updated
    accepted: updated
    pending: {shop: updated}
    runs: {blog: updated, shop: base}
  - push: repository
    accepted: repository
    pending: {blog: repository, shop: updated}
    runs: {blog: updated, shop: base}
  - push: tip
    accepted: tip
    pending: {blog: tip, shop: updated}
    runs: {blog: updated, shop: base}
