package manifest

import (
	"regexp"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// DataFolder is where all data files lie below the data directory.
const DataFolder = "data"

// Folder returns where a flush of t puts its files: data/<namespace>.<table>-<id>/<flush>-<job>.
// The ids make it unique; the names, cut and reduced to letters, digits and _, are for humans.
func Folder(t *catalog.Table, flush int64, job string) string {
	return TableFolder(t) + "/" + strconv.FormatInt(flush, 10) + "-" + job
}

// TableFolder returns the parent of the Folders that a table gets under its current name.
func TableFolder(t *catalog.Table) string {
	return DataFolder + "/" + plainName(t.Namespace) + "." + plainName(t.Name) + "-" + strconv.FormatUint(uint64(t.ID), 10)
}

func plainName(s string) string {
	plain := strings.Map(func(r rune) rune {
		if r|0x20 >= 'a' && r|0x20 <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '_'
	}, s)
	return plain[:min(len(plain), 48)]
}

// dataFile requires the UUID of the job, which no folder that a person has named contains.
var dataFile = regexp.MustCompile(`^` + DataFolder +
	`/\w*\.\w*-\d+/\d+-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(\.\w+-\w*)?/[^/]+\.parquet(\.tmp)?$`)

// IsDataFile reports whether path has the name of a file that a flush writes, complete or not. Other
// files below DataFolder are the operator's, and must not be removed.
func IsDataFile(path string) bool { return dataFile.MatchString(path) }

// ParsePath returns the table and the flush that Folder made the folder of a path for, zeros if it
// did not. The first release had no job in it.
func ParsePath(path string) (log.TableID, int64) {
	parts := strings.Split(path, "/")
	if len(parts) < 3 || parts[0] != DataFolder {
		return 0, 0
	}
	id, err := strconv.ParseUint(parts[1][strings.LastIndexByte(parts[1], '-')+1:], 10, 32)
	number, _, _ := strings.Cut(parts[2], "-")
	flush, ferr := strconv.ParseInt(number, 10, 64)
	if err != nil || ferr != nil {
		return 0, 0
	}
	return log.TableID(id), flush
}
