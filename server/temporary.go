package server

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/large"
)

// checkTemporaryRoom stops the temporary files of statements before they make the disk count as full.
// It asks the file system, because the log notices them only at its next refresh.
func (s *Server) checkTemporaryRoom() error {
	if err := s.core.log.Room(); err != nil {
		return err
	}
	margin := max(large.DiskMargin, s.core.materializer.UnfinishedLarge().Reserved()+large.DiskMargin/2)
	usage, err := vfs.Default.GetDiskUsage(s.config.Server.Data)
	if err == nil && usage.TotalBytes > 0 && usage.AvailBytes < uint64(s.config.Limits.MinFree)+uint64(margin) {
		return problem.New(problem.DiskFull, "not enough disk space for the temporary data of the statement").NothingWritten().
			WithHint("free some space beyond limits.min_free, or process fewer rows at a time")
	}
	return nil
}
