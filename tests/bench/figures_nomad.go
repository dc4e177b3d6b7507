package main

import "github.com/jaco-sh/jaco/tests/bench/nomad"

// nomadFigures compare one node with Nomad's defaults, and with Nomad without log collection. One run of the
// benchmark yields all of them.
var nomadFigures = []figure{
	versusNomad("idle-cpu", "%node", 0.5, "%orchestrator-jaco", "%orchestrator-nomad", "%node-docker-checks"),
	versusNomad("deploy", "s/deploy", 0.95, "s-spread/deploy-jaco", "s-spread/deploy-nomad", "cpu-s/deploy-jaco", "cpu-s/deploy-nomad"),
	versusNomad("update", "s/update", 0.3, "s-spread/update-jaco", "s-spread/update-nomad", "cpu-s/update-jaco", "cpu-s/update-nomad"),
	versusNomad("memory", "MiB", 1, "processes-jaco", "processes-nomad"),
	versusNomadWithoutLogs("idle-cpu", "%node", "%orchestrator-nologs"),
	versusNomadWithoutLogs("deploy", "s/deploy", "s-spread/deploy-nologs", "cpu-s/deploy-nologs"),
	versusNomadWithoutLogs("update", "s/update", "s-spread/update-nologs", "cpu-s/update-nologs"),
	versusNomadWithoutLogs("memory", "MiB", "processes-nologs"),
}

func versusNomad(name, metric string, want float64, parts ...string) figure {
	return figure{
		name:      name + "-vs-nomad",
		directory: "tests/bench/nomad",
		ours:      "Nomad",
		unit:      metric + "-jaco",
		against:   metric + "-nomad",
		scale:     1,
		want:      want,
		suite:     true,
		times:     1,
		once:      true,
		parts:     parts,
		missing:   nomad.Missing,
	}
}

func versusNomadWithoutLogs(name, metric string, parts ...string) figure {
	f := versusNomad(name, metric, 1, parts...)
	f.name += "-nologs"
	f.against = metric + "-nologs"
	f.aim = true
	return f
}
