// Package rig provides the environment for the end-to-end suites. It runs real Docker Engines, git
// servers and jacod processes in separate network namespaces on one machine. The demo uses the same
// parts on the host's network.
//
// A Rig is a LAN of nodes. Git servers and an image registry can run on the same LAN. Tests can
// inject these faults:
//
//   - network: Rig.Partition, Isolate, BlockUDP, BlockOneWay and Heal
//   - node: Node.PowerOff, PowerOn, Pause and Resume, Daemon.CutPower and Rig.Clone
//   - Docker Engine: Engine.Kill, Stop, Start, Pause and Resume
//   - jacod: Daemon.Kill, Stop, Pause and Wipe, or a binary that was linked with a clock offset
//   - data disk: Daemon.FillDisk, FreezeDisk and FailDisk
//
// The package follows these rules:
//
//   - Nothing is mocked. If the machine lacks a prerequisite, the suite prints the reason and is
//     skipped or fails (see Main).
//   - Background processes run in a cgroup of the rig. Close kills the whole cgroup, so even a
//     process that has daemonized cannot survive.
//   - The names of namespaces, cgroups, directories and bridges on the machine are derived from the
//     rig's ID. Sweep needs only that ID to clean up after a run that was killed.
//   - Code waits for a condition, with a deadline from the context, and never sleeps for a fixed
//     time.
package rig
