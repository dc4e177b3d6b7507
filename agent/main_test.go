package agent_test

import (
	"testing"

	"github.com/jaco-sh/jaco/agent"
	"github.com/jaco-sh/jaco/agent/agenttest"
)

// TestMain passes agenttest.Deps to the tests inside package agent, which cannot import agenttest.
func TestMain(m *testing.M) {
	agent.MemoryDeps = agenttest.Deps
	m.Run()
}
