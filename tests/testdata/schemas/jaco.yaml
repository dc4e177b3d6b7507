# Fields that no other valid example in the repository uses; see TestSchemasAgreeWithParsers.
preview: false
routes:
  - {domain: unifi.example.com, service: unifi, port: 8443, scheme: https}
