// Package desired compiles the files of a fleet repository into desired state. Compose files, their
// jaco.yaml overlays and cluster.yaml become plain values that the scheduler, the agent and the
// mesh read.
//
// The package follows four rules:
//
//   - It is deterministic. It reads only an fs.FS, and uses no clock, randomness or host
//     environment. Nodes that read the same bytes get the same values, hashes and problems, in the
//     same order.
//   - The schema is closed. Every field is honoured, ignored with a note, or refused with its name
//     and line. The table in compose_field_table.go drives both this check and docs/reference/compose.md.
//   - Refused fields never reach compose-go. Each file is parsed once, and compose-go receives the
//     checked tree, so a second parser cannot interpret the file differently.
//   - Input is untrusted. Each limit in limits.go is checked before the work that it bounds, and
//     has its own message.
//
// The yaml_*.go files parse YAML into a tree with line numbers, and the env_*.go files handle
// variables. The compose*.go files check and merge compose files, and the service_*.go, volume*.go
// and route*.go files build a Deployment from the result. The clusterfile*.go files parse
// cluster.yaml. Start reading at [Compile].
package desired
