title: A person copies and renames a folder with a proposal
attack: The forge changes an image, and waits until a person moves the file to another deployment.
why: A proposal follows copies and renames.
steps:
  - push: copied
    accepted: copied
    pending: {blog: proposed, copy: copied}
    runs: {blog: first, shop: base}
  - push: tip
    accepted: tip
    pending: {blog: tip, copy: copied, news: tip}
    runs: {blog: first, shop: base}
