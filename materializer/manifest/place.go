package manifest

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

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

// FilesIn returns the files in s that manifests list.
func FilesIn(v *materializer.View, s *catalog.Storage) (found []File, err error) {
	tables, err := Tables(v)
	for _, t := range tables {
		files, err := Files(v, t)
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
