title: A person edits a file with a proposal
attack: The forge changes an image, and waits until people edit and merge other lines of the file.
why: Their diffs do not show the forge's line, so their signatures do not approve it.
steps:
  - push: edited
    accepted: edited
    pending: {blog: edited}
    runs: {blog: first, shop: base}
  - push: tip
    accepted: tip
    pending: {blog: tip}
    runs: {blog: first, shop: base}
