title: The forge deletes every deployment
attack: The forge removes all folders, so that they stop or the mass-deletion guard stops the sync.
why: An unapproved removal removes nothing, so the guard does not apply.
steps:
  - push: removed
    accepted: removed
    pending: {blog: removed, shop: removed}
    runs: {blog: first, shop: base}
  - push: tip
    accepted: tip
    pending: {blog: removed, shop: removed}
    runs: {blog: first, shop: base, wiki: tip}
