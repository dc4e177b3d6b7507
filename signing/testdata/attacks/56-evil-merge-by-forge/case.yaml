title: A merge of the git host's with content of its own
attack: The git host signs a merge in which a file differs from what merging gives.
why: A forge signs clean merges only.
steps:
  - push: clean
    accepted: clean
    runs: {blog: clean, shop: base}
  - push: tip
    accepted: clean
    refused: {commit: tip, reason: merge}
    runs: {blog: clean, shop: base}
    combined:
      accepted: tip
      pending: {blog: tip}
      runs: {blog: clean, shop: base}
