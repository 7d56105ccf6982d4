package raftstore

import (
	"os"
	"path/filepath"

	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/raftpb"
)

const (
	leastWorkers      = 4  // of each kind; earlier releases have exactly so many
	mostStepWorkers   = 16 // tan has buffers for so many
	leastApplyWorkers = 16 // leaves some for the groups that are added while the host runs
)

// engineConfig gives each group a worker of its own, so that a slow apply delays no other group.
// dragonboat assigns a group to the worker with its ID modulo their number.
func engineConfig(dir string, groups int) config.EngineConfig {
	n := uint64(max(groups, leastWorkers))
	return config.EngineConfig{
		ExecShards: stepWorkers(dir, n), ApplyShards: max(n, leastApplyWorkers), SnapshotShards: max(n, leastApplyWorkers),
		CommitShards: leastWorkers, CloseShards: leastWorkers,
	}
}

// stepWorkers returns the number of workers that write and sync the Raft logs. dragonboat records it in
// flagFile, and rejects any other number afterward.
func stepWorkers(dir string, wanted uint64) uint64 {
	const checksumSize = 8
	var recorded raftpb.RaftDataStatus
	data, err := os.ReadFile(filepath.Join(dir, flagFile))
	if err == nil && len(data) > checksumSize && recorded.Unmarshal(data[checksumSize:]) == nil && recorded.StepWorkerCount > 0 {
		return min(recorded.StepWorkerCount, mostStepWorkers)
	}
	if logs, _ := filepath.Glob(filepath.Join(dir, "*", "*", "tandb")); len(logs) > 0 {
		return leastWorkers // adoptHost has removed the file, and an earlier release may open dir again
	}
	return min(wanted, mostStepWorkers)
}
