package manifest

import (
	"regexp"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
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
	`/\w*\.\w*-\d+/\d+-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}(\.\w+-\w*)?/[^/]+\.(parquet|segment)(\.tmp)?$`)

// IsDataFile reports whether path has the name of a file that a flush or an upload writes, complete or
// not. Other files below DataFolder are the operator's, and must not be removed.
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

// Place names the folder that one cluster owns in a storage: <storage ID>-<start of cluster ID>. The
// empty Place is the data directory. A file's place is part of its path, so files never move.
type Place string

// PlaceIn returns the place of a cluster in s.
func PlaceIn(s *catalog.Storage, cluster string) Place {
	start, _, _ := strings.Cut(cluster, "-")
	return Place(s.ID + "-" + start)
}

// Mark appends the place to a result of Folder.
func (p Place) Mark(folder string) string {
	if p == "" {
		return folder
	}
	return folder + "." + string(p)
}

// PlaceOf returns the place for which a data file was written.
func PlaceOf(path string) Place {
	parts := strings.SplitN(path, "/", 4)
	if len(parts) < 4 || parts[0] != DataFolder {
		return ""
	}
	_, place, _ := strings.Cut(parts[2], ".")
	return Place(place)
}

// StorageOf returns the storage that holds a data file, or nil if the file is local. Files that were
// restored from a backup are local, because the storage IDs in their paths no longer exist.
func StorageOf(c *catalog.Catalog, path string) *catalog.Storage {
	if len(c.Storages()) == 0 {
		return nil
	}
	id, _, _ := strings.Cut(string(PlaceOf(path)), "-")
	return c.StorageByID(id)
}

// Checksum returns the SHA-256 of a data file, or nil if no manifest lists it.
func Checksum(v *materializer.View, path string) ([]byte, error) {
	table, _ := ParsePath(path)
	r, err := current(v, catalog.SystemDataFiles, bigint(int64(table)), datum.TextOf(path))
	if err != nil || r == nil {
		return nil, err
	}
	return []byte(r.Row.Column(fileChecksum).Str()), nil
}

// FilesIn returns the files in s that the manifests in the served Raft groups list.
func FilesIn(v *materializer.View, s *catalog.Storage) (found []File, err error) {
	tables, err := ServedTables(v)
	for _, t := range tables {
		files, err := Objects(v, t)
		if err != nil {
			return nil, err
		}
		for i := range files {
			if strings.HasPrefix(string(PlaceOf(files[i].Path)), s.ID+"-") {
				found = append(found, files[i])
			}
		}
	}
	return found, err
}
