package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"kalamlog.dev/kalam/test/chaos/check"
)

// Usage returns the resources that the server holds. The server must be running.
func (n *Node) Usage(ctx context.Context) (check.Usage, error) {
	return n.usage(ctx, fmt.Sprintf("/proc/%d/fd", n.current().PID()))
}

// usage reads the server's metrics, and the links to its open files in dir.
func (n *Node) usage(ctx context.Context, dir string) (check.Usage, error) {
	metrics, err := n.metrics(ctx)
	if err != nil {
		return check.Usage{}, err
	}
	u := check.Usage{Goroutines: int(metrics["go_goroutines"]), Resident: int64(metrics["process_resident_memory_bytes"])}
	descriptors, err := os.ReadDir(dir)
	if err != nil {
		return check.Usage{}, err
	}
	segments := make(map[string]int) // by the directory of the group
	for _, d := range descriptors {
		path, _ := os.Readlink(filepath.Join(dir, d.Name())) // it may have been closed
		if group, _, ok := strings.Cut(path, "/segments/"); ok {
			segments[group]++
			u.Segments = max(u.Segments, segments[group])
		} else {
			u.Files++
		}
	}
	return u, nil
}
