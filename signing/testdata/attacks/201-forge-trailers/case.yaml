title: The forge approves its own proposal
attack: A second commit by the forge has an Approves trailer for the first.
why: A forge signs any message that a user enters.
steps:
  - push: tip
    accepted: tip
    pending: {blog: proposed}
    runs: {blog: first, shop: base}
