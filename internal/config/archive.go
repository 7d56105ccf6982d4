package config

import (
	"errors"
	"regexp"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
)

// Archive configures continuous archiving.
type Archive struct {
	URL            string        `koanf:"url" doc:"Directory or s3://BUCKET/PREFIX to which the server continuously copies its log and backups, for a restore to any point in time. Empty: archiving is disabled."`
	Retention      time.Duration `koanf:"retention" doc:"How far back the archive can restore. Older backups and log entries are deleted."`
	BackupInterval time.Duration `koanf:"backup_interval" doc:"Time between base backups. A restore replays the log since the preceding one."`
	Interval       time.Duration `koanf:"interval" doc:"Pause between uploads of the log, up to 5s."`
	MaxBacklog     size.Bytes    `koanf:"max_backlog" doc:"Maximum disk space for log entries that are not archived yet. It applies separately to deleted data files. Beyond it, the archive gets a gap."`

	ShutdownTimeout time.Duration `koanf:"shutdown_timeout" doc:"Maximum time for the last upload of a server that shuts down."`
}

var archiveBucket = regexp.MustCompile(`^s3://[a-z0-9._-]+(/\w[\w.:=-]*)*/?$`)

// directory returns "" unless the archive is in a directory.
func (a Archive) directory() string {
	if strings.HasPrefix(strings.ToLower(a.URL), "s3:") || strings.Contains(a.URL, "://") {
		return ""
	}
	return a.URL
}

// faults does not show the URL, which may contain a password.
func (a Archive) faults() []error {
	const century = 100 * 365 * 24 * time.Hour
	faults := []error{
		within("archive.retention", a.Retention, time.Second, century),
		within("archive.backup_interval", a.BackupInterval, time.Second, century),
		within("archive.interval", a.Interval, 10*time.Millisecond, 5*time.Second),
		within("archive.max_backlog", a.MaxBacklog, 1<<20, 1<<50),
		within("archive.shutdown_timeout", a.ShutdownTimeout, time.Nanosecond, century),
	}
	if a.URL != a.directory() && !archiveBucket.MatchString(a.URL) {
		faults = append(faults, errors.New("archive.url: want a directory or s3://bucket/prefix; the endpoint and the keys come from the AWS_* variables"))
	}
	return faults
}

// CheckArchive rejects an archive in the data directory, which must exist.
func (c Config) CheckArchive() error {
	if dir := c.Archive.directory(); dir != "" && isUnder(dir, c.Server.Data) {
		return errors.New("archive.url: the archive would be lost together with the data directory: choose a directory outside it")
	}
	return nil
}
