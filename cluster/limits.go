package cluster

import (
	"fmt"
	"time"

	"github.com/jaco-sh/jaco/desired/limit"
)

// MaxWorkerTokens is the number of tokens in the cluster from which only voters may issue tokens.
const MaxWorkerTokens = 10_000

const (
	removeRoutes   = "Remove unused routes, or cover their domains with a wildcard route."
	discardVolumes = "Discard unused volumes; `jaco status volumes` lists them."
)

// The limits that the cluster state can grow into.
var (
	nodeTokensLimit      = limit.Limit{Of: "active tokens", Max: MaxTokensPerNode, Remedy: "Revoke unused tokens, or issue new tokens on another node."}
	tokensLimit          = limit.Limit{Of: "tokens", Max: MaxWorkerTokens, Remedy: "Past the limit, issue tokens on a voter."}
	nodeVolumesLimit     = limit.Limit{Of: "volumes", Max: MaxVolumeReports, Remedy: discardVolumes}
	volumeRecordsLimit   = limit.Limit{Of: "volume records", Max: maxNodeVolumes, Remedy: discardVolumes}
	certificatesLimit    = limit.Limit{Of: "values in the certificate storage", Max: MaxCertificates, Remedy: removeRoutes}
	certificateSizeLimit = limit.Limit{Of: "the size of the certificate storage", Max: MaxCertificateTotal, Bytes: true, Remedy: removeRoutes}
)

// wholeCluster is the subject of warnings that concern no single node.
const wholeCluster = "the cluster"

// NearLimits returns a warning for each limit that the state has almost reached at the given time.
// The order is unspecified.
func (s *Snapshot) NearLimits(now time.Time) limit.Warnings {
	var ws limit.Warnings
	totals := readCertificateTotals(s.tables)
	ws.Check(certificatesLimit, wholeCluster, int64(totals.Values))
	ws.Check(certificateSizeLimit, wholeCluster, totals.Bytes)
	s.checkTokenLimits(&ws, now)
	s.checkVolumeLimits(&ws)
	s.checkPoolLimit(&ws)
	return ws
}

func (s *Snapshot) checkTokenLimits(ws *limit.Warnings, now time.Time) {
	all, active := int64(0), map[string]int64{}
	tokens().walk(s.tables, func(k *Token) bool {
		all++
		if k.Node != "" && k.State(now) == TokenActive {
			active[k.Node]++
		}
		return true
	}, allRecords())
	ws.Check(tokensLimit, wholeCluster, all)
	for node, count := range active {
		ws.Check(nodeTokensLimit, "node "+node, count)
	}
}

func (s *Snapshot) checkVolumeLimits(ws *limit.Warnings) {
	records, existing := map[string]int64{}, map[string]int64{}
	volumes().walk(s.tables, func(v *Volume) bool {
		records[v.Node]++
		if v.State != VolumeMissing {
			existing[v.Node]++
		}
		return true
	}, allRecords())
	for node, count := range records {
		ws.Check(volumeRecordsLimit, "node "+node, count)
		ws.Check(nodeVolumesLimit, "node "+node, existing[node])
	}
}

func (s *Snapshot) checkPoolLimit(ws *limit.Warnings) {
	meta := s.Meta()
	if meta == nil {
		return
	}
	var blocks int64
	meshNodes().walk(s.tables, func(n *MeshNode) bool {
		blocks += int64(len(n.Blocks))
		return true
	}, allRecords())
	plan := NewAddressPlan(meta.Pool, nil, nil)
	ws.Check(limit.Limit{
		Of: "address blocks", Max: int64(plan.blocks()),
		Remedy: "Each node needs a block, and another for about every 250 networks. The pool cannot grow, so remove unused nodes and networks.",
	}, "the address pool "+plan.pool.String(), blocks)
}

// Limits on the volume records of one node. The leader enforces them before it appends a report.
const (
	maxNodeVolumes     = 2 * MaxVolumeReports // leaves room for the records of missing volumes
	maxNodeVolumeBytes = 16 << 20             // total size of names and paths
)

// CheckVolumeRoom returns an error that wraps ErrInvalid if a report adds volume records beyond
// the limits for one node. A report that adds no record always passes.
func (s *Snapshot) CheckVolumeRoom(c *ReportVolumes) error {
	if err := s.checkPathRoom(c); err != nil {
		return err
	}
	count, size := 0, 0
	for i := range c.Volumes {
		if r := &c.Volumes[i]; volumes().get(s.tables, VolumeKey(c.Node, r.DockerName)) == nil {
			count++
			size += len(r.DockerName) + len(r.Deployment) + len(r.Name) + len(r.Service) + len(r.Target)
		}
	}
	if count == 0 {
		return nil
	}
	volumes().walk(s.tables, func(v *Volume) bool {
		count++
		size += len(v.DockerName) + len(v.Deployment) + len(v.Name) + len(v.Service) + len(v.Target)
		return true
	}, indexed("node", c.Node))
	if count > maxNodeVolumes || size > maxNodeVolumeBytes {
		return fmt.Errorf("%w: node %s would have %d volume records with %d bytes of names; the limits are %d and %d: discard unused volumes (jaco status volumes)",
			ErrInvalid, c.Node, count, size, maxNodeVolumes, maxNodeVolumeBytes)
	}
	return nil
}
