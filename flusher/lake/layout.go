package lake

import (
	"strings"

	"kalamlog.dev/kalam/log"
)

// layout is the folder below Folder in which a table's files are published: the ID of the cluster and
// a slash. Readers select credentials and cache files by location, so it must differ between clusters.
type layout string

// flat is the layout before feature.Safeguards. Its files are still served, with the same bytes.
const flat layout = ""

func (l layout) uri(t log.TableID, name string) string { return "s3:/" + Folder(t) + string(l) + name }

// currentLayout returns the layout of the metadata that Load returns.
func (p *Publisher) currentLayout() layout {
	if p.options.Upgraded() {
		return layout(p.options.Cluster + "/")
	}
	return flat
}

// splitName returns the layout of a name below Folder, and the rest of the name.
func (p *Publisher) splitName(name string) (layout, string) {
	if rest, ok := strings.CutPrefix(name, p.options.Cluster+"/"); ok {
		return layout(p.options.Cluster + "/"), rest
	}
	return flat, name
}

// columnSizes is an optional field of a manifest entry, without which PyIceberg cannot list entries.
const columnSizes = `{"name": "column_sizes", "field-id": 108, "default": null, "type": ["null", {"type": "array", "logicalType": "map",
      "items": {"type": "record", "name": "k117_v118", "fields": [
        {"name": "key", "field-id": 117, "type": "int"}, {"name": "value", "field-id": 118, "type": "long"}]}}]},
    `

func (l layout) entrySchema() string {
	if l == flat {
		return entrySchema
	}
	const next = `{"name": "lower_bounds"`
	return strings.Replace(entrySchema, next, columnSizes+next, 1)
}
