package timekeeper

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/materializer/storage/synccount"
)

// recordFile has the time of the node's last run: one line with the time in RFC 3339 and its
// CRC-32 in hexadecimal.
const recordFile = "CLOCK"

func recordOf(t time.Time) string {
	text := t.UTC().Format(time.RFC3339)
	return fmt.Sprintf("%s %08x\n", text, crc32.ChecksumIEEE([]byte(text)))
}

// readRecord returns the zero time if the file is missing or damaged.
func readRecord(dir, name string) time.Time {
	raw, _ := os.ReadFile(filepath.Join(dir, name)) // an error fails the check below
	text, _, _ := strings.Cut(string(raw), " ")
	if t, err := time.Parse(time.RFC3339, text); err == nil && recordOf(t) == string(raw) {
		return t
	}
	return time.Time{}
}

// Record stores t as the time of the last run of the node in the data directory dir.
func Record(dir string, t time.Time) error { return writeRecord(dir, recordFile, t) }

func writeRecord(dir, name string, t time.Time) error {
	return synccount.WriteFile(vfs.Default, dir, name, []byte(recordOf(t)))
}
