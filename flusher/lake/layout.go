package lake

import (
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

// layout determines the locations of a table's files.
type layout struct {
	// folder is below Folder: the ID of the cluster and a slash. Readers select credentials and cache
	// files by location, so it must differ between clusters. It is empty before feature.Safeguards.
	// Those files are still served, with the same bytes.
	folder string

	// storage is the URL of the storage from which readers get the files, or "" if they ask the server.
	storage string
	place   manifest.Place
}

func (l layout) uri(t log.TableID, name string) string {
	if l.storage != "" {
		return l.storage + "/" + l.place.IcebergFolder(t) + "/" + name
	}
	return "s3:/" + Folder(t) + l.folder + name
}

func (l layout) dataURI(t log.TableID, f *manifest.SnapshotFile) string {
	if l.storage != "" {
		return l.storage + "/" + string(manifest.PlaceOf(f.Path)) + "/" + f.Path
	}
	return l.uri(t, dataName(f))
}

// currentLayout returns the layout of the metadata that Load returns.
func (p *Publisher) currentLayout() layout {
	if p.options.Upgraded() {
		return layout{folder: p.options.Cluster + "/"}
	}
	return layout{}
}

// splitName returns the layout of a name below Folder, and the rest of the name.
func (p *Publisher) splitName(name string) (layout, string) {
	if rest, ok := strings.CutPrefix(name, p.options.Cluster+"/"); ok {
		return layout{folder: p.options.Cluster + "/"}, rest
	}
	return layout{}, name
}

// columnSizes is an optional field of a manifest entry, without which PyIceberg cannot list entries.
const columnSizes = `{"name": "column_sizes", "field-id": 108, "default": null, "type": ["null", {"type": "array", "logicalType": "map",
      "items": {"type": "record", "name": "k117_v118", "fields": [
        {"name": "key", "field-id": 117, "type": "int"}, {"name": "value", "field-id": 118, "type": "long"}]}}]},
    `

func (l layout) entrySchema() string {
	if l == (layout{}) {
		return entrySchema
	}
	const next = `{"name": "lower_bounds"`
	return strings.Replace(entrySchema, next, columnSizes+next, 1)
}
