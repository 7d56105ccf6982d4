package connector

import (
	"os"
	"path/filepath"
	"strconv"

	"kalamlog.dev/kalam/query/define/connectordef"
)

// Dir returns a directory for the files of this connector on this node, which may not exist yet. It is removed
// once the connector has been dropped, or has run elsewhere.
func (w *Worker) Dir() string { return filepath.Join(w.FilesDir, strconv.FormatUint(uint64(w.ID), 10)) }

// tidy removes the directories that are no longer needed, and reports whether any remain.
func (s *Service) tidy() (remain bool) {
	entries, _ := os.ReadDir(s.FilesDir) // it may not exist
	for _, e := range entries {
		id, _ := strconv.ParseUint(e.Name(), 10, 32) // no connector has the ID 0
		var status connectordef.Status
		if s.workers[uint32(id)] != nil || s.Read(connectordef.Item{Connector: uint32(id), Name: connectordef.StatusName}, &status) != nil ||
			s.Materializer.Catalog().Objects().ByID(uint32(id)) != nil && status.Node == uint64(s.Log.Node()) {
			remain = true
		} else if err := os.RemoveAll(filepath.Join(s.FilesDir, e.Name())); err != nil {
			s.Logger.Warn("cannot remove the files of a connector", "error", err)
		}
	}
	return remain
}
