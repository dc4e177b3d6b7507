package cluster

// EventManualExec reports that a command was started in a container with docker exec. A leader that
// cannot read FormatDelivery refuses this type from other nodes.
const EventManualExec EventType = "docker-exec"
