package process

import (
	"io"
	"os"
	"path/filepath"
	"slices"
)

// RecyclesRaftLog reports whether the newest Raft log file of any group in a data directory is a
// recycled file, which overwrites an older one.
func RecyclesRaftLog(data string) bool {
	groups, _ := filepath.Glob(filepath.Join(data, "raft", "*", "*", "tandb", "node-*")) // the pattern is valid
	return slices.ContainsFunc(groups, func(group string) bool {
		logs, _ := filepath.Glob(filepath.Join(group, "*.log"))
		return len(logs) > 0 && isRecycled(slices.Max(logs))
	})
}

func isRecycled(log string) bool {
	const magic = "KalamRL1"
	f, err := os.Open(log)
	if err != nil {
		return false
	}
	defer f.Close()
	first, err := io.ReadAll(io.LimitReader(f, int64(len(magic))))
	return err == nil && string(first) == magic
}
