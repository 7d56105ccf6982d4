package cluster

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// localFiles omits the files in storages, which all nodes share.
func localFiles(c *catalog.Catalog, files []manifest.File) []manifest.File {
	return slices.DeleteFunc(slices.Clone(files), func(f manifest.File) bool { return manifest.StorageOf(c, f.Path) != nil })
}

// BackupElsewhere reports whether another node that answers is making a backup.
func (c *Cluster) BackupElsewhere(ctx context.Context) bool {
	nodes, err := c.Nodes()
	return err != nil || slices.ContainsFunc(nodes, func(n Node) bool {
		var st State
		return n.ID != c.o.Identity.Node && c.ask(ctx, n, &st) == nil && st.BackingUp
	})
}
