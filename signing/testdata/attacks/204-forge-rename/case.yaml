title: A person renames a folder with a proposal
attack: The forge changes an image, and waits until a person moves the file to another deployment.
why: A commit's signature does not count if it moves files out of a deployment where someone else's change waits.
steps:
  - push: proposed
    accepted: proposed
    pending: {blog: proposed}
    runs: {blog: first, shop: base}
  - push: tip
    accepted: tip
    pending: {blog: tip, news: tip}
    runs: {blog: first, shop: base}
